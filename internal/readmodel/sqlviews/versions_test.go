package sqlviews_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

func (b *bank) countFilters() (count int) {
	row := b.db.QueryRow(b.t.Context(), `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'cqrsflow_rows_%'`)
	require.NoError(b.t, row.Scan(&count))
	return count
}

// replaceLedger makes a new version active, in which Ada has only the account a-2.
func (b *bank) replaceLedger() {
	_, err := b.store.Replace(b.t.Context(), consumerserver.CustomModel(ledger()))
	require.NoError(b.t, err)
	b.exec(`INSERT INTO cqrsflow_ledger_v2.account (id, owner) VALUES ('a-2', 'ada'), ('bea-2', 'bea')`)
}

func TestFiltersFollowTheActiveVersion(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.mustRead(owner("ada"), `TABLE accounts`)

	b.replaceLedger()
	assert.Equal(t, []string{"a-2"}, b.mustRead(owner("ada"), `SELECT id FROM accounts`))

	require.NoError(t, b.store.Withdraw(t.Context(), "ledger"))
	_, err := b.read(owner("ada"), `SELECT id FROM accounts`)
	assert.ErrorIs(t, err, event.ErrUnavailable)

	b.mustRead(callerOf(declare(branches(), policy.Related("ada", "owner"))), `TABLE branches`)
	require.NoError(t, b.store.Remove(t.Context(), "branches"))
	assert.Zero(t, b.countFilters())
}

func TestAQueryIsRepeatedIfItsFilterIsDroppedMeanwhile(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	var calls int
	var rows []string
	err := owner("ada").Read(t.Context(), b.db, func(tx pgx.Tx) (err error) {
		calls++
		if calls == 1 {
			b.replaceLedger()
		}

		rows, err = sortedRows(t.Context(), tx, `SELECT id FROM accounts`)
		return err
	})

	require.NoError(t, err)
	assert.Equal(t, []string{"a-2"}, rows)
}

func TestConcurrentQueriesCreateAFilterOnce(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	var queries errgroup.Group
	for range 8 {
		queries.Go(func() error {
			_, err := b.read(owner("ada"), `TABLE accounts`)
			return err
		})
	}

	require.NoError(t, queries.Wait())
	assert.Equal(t, 1, b.countFilters())
}

func TestEachReleaseUsesItsOwnConditions(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	next := ledger()
	next.Relations = sqlviews.Relations{"accounts": {"owner": "note = $user"}}
	b.exec(`UPDATE {views}.accounts SET note = 'ada' WHERE id = 'bea-1'`)
	b.migrate(next)

	for range 2 {
		assert.Equal(t, []string{"a-1"}, b.mustRead(owner("ada"), `SELECT id FROM accounts`))
		assert.Equal(t, []string{"bea-1"},
			b.mustRead(callerOf(declare(next, policy.Related("ada", "owner"))), `SELECT id FROM accounts`))
	}
}

// Release 0.2.0 creates views without guards, and leaves the filters alone.
func TestViewsOfTheFormerRelease(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.mustRead(owner("ada"), `TABLE accounts`)
	b.exec(`CREATE TABLE switched (LIKE cqrsflow_ledger_v1.account);
		INSERT INTO switched (id, owner) VALUES ('a-2', 'ada'), ('bea-2', 'bea')`)
	const replace = `CREATE OR REPLACE VIEW {views}.accounts AS TABLE switched;
		CREATE OR REPLACE VIEW {views}.all_accounts AS TABLE switched;`

	b.exec(replace + `UPDATE {meta}.consumers SET active_version = 1`)
	assert.Equal(t, []string{"a-2"}, b.mustRead(owner("ada"), `SELECT id FROM accounts`))

	b.exec(replace + `UPDATE {meta}.consumers SET filled_version = 1`)
	_, err := b.read(sqlviews.Caller{Tenant: "acme", Models: admin().Models}, `TABLE all_accounts`)
	assert.ErrorContains(t, err, "the rows of all tenants")

	b.exec(replace)
	next := ledger()
	next.SchemaVersion++
	b.migrate(next)
	_, err = b.read(callerOf(), `TABLE accounts`)
	assert.ErrorContains(t, err, "may not read all rows", "migrate also guards the views of another schema version")

	b.exec(replace + `UPDATE {meta}.consumers SET withdrawn = false; ALTER FUNCTION {meta}.guard RENAME TO later`)
	_, err = b.read(owner("ada"), `TABLE accounts`)
	assert.ErrorIs(t, err, event.ErrUnavailable, "before any migration")
	assert.Len(t, b.mustRead(admin(), `TABLE accounts`), 2)
}
