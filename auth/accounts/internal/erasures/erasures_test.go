//go:build integration || full

package erasures_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/erasures"
	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// If restoring a backup has brought an erased user back, the user is erased again and all sessions end. The erasure of
// a user who has no row changes no accounts. Both are recorded in the table audit, where an import looks for them.
func TestErasuresAreRepeated(t *testing.T) {
	testmode.RequireServers(t)
	m := projectiontest.Given(t, erasures.Spec(pg.Names{}))
	if err := accountdb.Migrate(t.Context(), pg.Database{URL: m.Pool().Config().ConnString()}, ""); err != nil {
		t.Fatal(err)
	}

	insert(t, m.Pool(), "ada", "bob")
	m.When("eve", &userv1.UserRegistered{AccountVersion: 1}, &userv1.UserErased{AccountVersion: 2}).
		Then("SELECT count(*) FROM cqrsflow_accounts.users", "2").
		Then("SELECT count(*) FROM cqrsflow_accounts.sessions", "2")
	m.When("ada", &userv1.UserErased{AccountVersion: 9}).
		Then("SELECT id FROM cqrsflow_accounts.users", "bob").
		Then("SELECT count(*) FROM cqrsflow_accounts.sessions", "0").
		Then("SELECT user_id FROM cqrsflow_views.erasures ORDER BY user_id", "ada", "eve").
		Then("SELECT user_id FROM cqrsflow_accounts.audit WHERE event = 'UserErased' ORDER BY user_id", "ada", "eve")
}

// If only the accounts are restored from a dump, the projection has already passed the erasures that they lack.
func TestARestoredDumpIsRepaired(t *testing.T) {
	testmode.RequireServers(t)
	m := projectiontest.Given(t, erasures.Spec(pg.Names{}))
	require.NoError(t, accountdb.Migrate(t.Context(), pg.Database{URL: m.Pool().Config().ConnString()}, ""))
	store := accountdb.New(m.Pool(), "", nil)
	expectRepair := func(want bool, when string) {
		t.Helper()
		isRestored, err := store.RepairIfRestored(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, isRestored, when)
	}

	insert(t, m.Pool(), "bob")
	m.When("ada", &userv1.UserErased{AccountVersion: 9})
	expectRepair(false, "after the migration")
	m.Then("SELECT id FROM cqrsflow_accounts.sessions", "bob")

	insert(t, m.Pool(), "ada")
	_, err := m.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_accounts.audit;
		CREATE TEMPORARY TABLE dump ON COMMIT DROP AS TABLE cqrsflow_accounts.origin;
		DROP TABLE cqrsflow_accounts.origin;
		CREATE TABLE cqrsflow_accounts.origin AS TABLE dump`)
	require.NoError(t, err)

	expectRepair(true, "after the restore")
	m.Then("SELECT id FROM cqrsflow_accounts.users", "bob").
		Then("SELECT count(*) FROM cqrsflow_accounts.sessions", "0").
		Then("SELECT user_id FROM cqrsflow_accounts.audit WHERE event = 'UserErased'", "ada")
	expectRepair(false, "after the repair")
}

func insert(t *testing.T, pool *pgxpool.Pool, users ...string) {
	t.Helper()
	for _, id := range users {
		for _, sql := range []string{
			`INSERT INTO cqrsflow_accounts.users (id, version, changed_at, state) VALUES ($1, 1, now(), jsonb_build_object('email', $1::text))`,
			`INSERT INTO cqrsflow_accounts.sessions (id, version, changed_at, state) VALUES ($1, 1, now(), jsonb_build_object('user', $1::text))`,
		} {
			if _, err := pool.Exec(t.Context(), sql, id); err != nil {
				t.Fatal(err)
			}
		}
	}
}
