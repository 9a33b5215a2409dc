package sqlviews_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

func specOf(name, tables string) projection.Spec {
	migrations := fstest.MapFS{"00001_tables.sql": {Data: []byte("-- +goose Up\n" + tables)}}
	return projection.Spec{Name: name, SchemaVersion: 1, Migrations: migrations}
}

// ledger has three relations. Its view totals has none, and its views report and all_accounts are for all tenants.
func ledger() projection.Spec {
	spec := specOf("ledger", `
		CREATE TABLE account (id text PRIMARY KEY, owner text, advisor text, watchers text[], branch text,
			cents int, note text);
		CREATE TABLE entry (account text, amount int, booked timestamptz DEFAULT '2026-05-01');
		CREATE VIEW total AS SELECT sum(cents) FROM account;
		CREATE VIEW all_account AS TABLE account;`)
	spec.SQLViews = map[string]string{
		"accounts": "account", "entries": "entry", "totals": "total",
		"report": "all_account", "all_accounts": "account",
	}
	own := map[string]string{
		"owner": "owner = $user", "advisor": "advisor = $user -- may be null", "watchers": "watchers @> ARRAY[$user]",
	}
	spec.Relations = sqlviews.Relations{"accounts": own, "report": own, "entries": {}}
	for name, condition := range own {
		spec.Relations["entries"][name] = "entries.account IN (SELECT id FROM account WHERE " + condition + "\n)"
	}

	return spec
}

// branches has one relation. The application has no other read model.
func branches() projection.Spec {
	spec := specOf("branches", `CREATE TABLE branches (code text, city text, owner text);`)
	spec.Relations = sqlviews.Relations{"branches": {"owner": "owner = $user"}}
	return spec
}

// bank is a database with both read models. Each value that only Bea may see contains "bea" or 777.
type bank struct {
	t     *testing.T
	url   string
	store *enginetest.Store
	db    pg.DB
}

// newBank connects as a user who may create schemas, but no roles.
func newBank(t *testing.T) *bank {
	t.Helper()
	address, err := url.Parse(pgtest.URL(t))
	require.NoError(t, err)
	admin, err := pgx.Connect(t.Context(), address.String())
	require.NoError(t, err)
	defer admin.Close(t.Context())

	database := admin.Config().Database
	pgtest.Exec(t, admin, fmt.Sprintf(`CREATE ROLE "%[1]s" LOGIN PASSWORD 'secret';
		GRANT CREATE ON DATABASE "%[1]s" TO "%[1]s"; GRANT CREATE ON SCHEMA public TO "%[1]s"`, database))
	address.User = url.UserPassword(database, "secret")

	b := &bank{t: t, url: address.String()}
	b.migrate(ledger(), branches())
	b.exec(`INSERT INTO cqrsflow_ledger_v1.account VALUES
			('a-1', 'ada', NULL, '{}', 'north', 1000, '7'), ('bea-1', 'bea', NULL, '{}', 'north', 777, 'bea');
		INSERT INTO cqrsflow_ledger_v1.entry VALUES ('a-1', 2000), ('bea-1', 777);
		INSERT INTO cqrsflow_branches_v1.branches VALUES ('north', 'Oslo', 'cleo');
		CREATE FUNCTION richest(n int) RETURNS TABLE (id text, cents int) LANGUAGE plpgsql AS
			'BEGIN RETURN QUERY SELECT a.id, a.cents FROM accounts a ORDER BY 2 DESC, 1 LIMIT n; END'`)
	return b
}

// migrate does what a release with these projections does at its start.
func (b *bank) migrate(specs ...projection.Spec) {
	var models []readmodel.ReadModel
	for _, spec := range specs {
		models = append(models, consumerserver.CustomModel(spec))
	}

	b.store = enginetest.OpenStore(b.t, b.url, models...)
	b.db = b.store.Pool()
}

func (b *bank) exec(sql string, args ...any) {
	b.t.Helper()
	pgtest.Exec(b.t, b.db, sql, args...)
}

func declare(spec projection.Spec, scope policy.Scope) sqlviews.Model {
	return sqlviews.Model{Name: spec.Name, Relations: spec.Relations, Scope: scope}
}

func callerOf(models ...sqlviews.Model) sqlviews.Caller { return sqlviews.Caller{Models: models} }

// owner may see the own accounts, and all branches.
func owner(user string) sqlviews.Caller {
	return callerOf(declare(ledger(), policy.Related(user, "owner")), declare(branches(), policy.All()))
}

func admin() sqlviews.Caller {
	return callerOf(declare(ledger(), policy.All()), declare(branches(), policy.All()))
}

// read runs a statement as a custom query.
func (b *bank) read(caller sqlviews.Caller, sql string) (rows []string, err error) {
	err = caller.Read(b.t.Context(), b.db, func(tx pgx.Tx) (err error) {
		rows, err = sortedRows(b.t.Context(), tx, sql)
		return err
	})
	return rows, err
}

func (b *bank) mustRead(caller sqlviews.Caller, sql string) []string {
	b.t.Helper()
	rows, err := b.read(caller, sql)
	require.NoError(b.t, err, sql)
	return rows
}

// readOnly runs a statement on copies of the tables that contain only some accounts, with their entries, and some
// branches.
func (b *bank) readOnly(accounts, branches []string, sql string) ([]string, error) {
	ctx := b.t.Context()
	tx, err := b.db.Begin(ctx)
	require.NoError(b.t, err)
	defer func() { _ = tx.Rollback(ctx) }()

	for statement, keys := range map[string][]string{
		`accounts AS SELECT * FROM cqrsflow_ledger_v1.account WHERE id = ANY ($1)`:      accounts,
		`entries AS SELECT * FROM cqrsflow_ledger_v1.entry WHERE account = ANY ($1)`:    accounts,
		`branches AS SELECT * FROM cqrsflow_branches_v1.branches WHERE code = ANY ($1)`: branches,
	} {
		pgtest.Exec(b.t, tx, "CREATE TEMP TABLE "+statement, keys)
	}

	return sortedRows(ctx, tx, sql)
}

func sortedRows(ctx context.Context, tx pgx.Tx, sql string) ([]string, error) {
	rows, _ := tx.Query(ctx, sql)
	texts, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		values, err := row.Values()
		return fmt.Sprint(values...), err
	})
	slices.Sort(texts)
	return texts, err
}
