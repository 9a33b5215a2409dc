package sqlviews_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

func TestStatementsSeeOnlyTheCallersRows(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	statements, err := os.ReadFile("testdata/statements.sql")
	require.NoError(t, err)

	for sql := range strings.Lines(string(statements)) {
		want, err := b.readOnly([]string{"a-1"}, []string{"north"}, sql)
		require.NoError(t, err, sql)

		_, _ = b.read(admin(), sql) // The plan for another caller must not be used again.
		assert.Equal(t, want, b.mustRead(owner("ada"), sql), sql)
	}
}

func TestUsersShareAFilterButNotItsRows(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	for range 10 { // PostgreSQL settles on a plan after five runs.
		assert.Equal(t, []string{"a-1"}, b.mustRead(owner("ada"), `SELECT id FROM accounts`))
		assert.Equal(t, []string{"bea-1"}, b.mustRead(owner("bea"), `SELECT id FROM accounts`))
		assert.Equal(t, []string{"a-1", "bea-1"}, b.mustRead(admin(), `SELECT id FROM accounts`))
	}

	assert.Equal(t, 1, b.countFilters())
}

func TestAConditionNeverRunsOnTheRowOfAnotherUser(t *testing.T) {
	t.Parallel()
	b := newBank(t)

	// Without a barrier, PostgreSQL would test this cheap condition before the subquery of the relation.
	assert.Equal(t, []string{"2000"}, b.mustRead(owner("ada"), `SELECT amount FROM entries WHERE 1 / (amount - 777) = 0`))
}

func TestEveryOtherWayToAViewFails(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE VIEW own_view AS TABLE cqrsflow_views.accounts;
		CREATE FUNCTION bound() RETURNS int RETURN (SELECT max(cents) FROM cqrsflow_views.accounts);
		CREATE FUNCTION with_path() RETURNS int LANGUAGE sql SECURITY DEFINER SET search_path = cqrsflow_views
			AS 'SELECT max(cents) FROM accounts'`)

	for sql, view := range map[string]string{
		`SELECT id FROM cqrsflow_views.accounts`:                                     "accounts",
		`SELECT min(id) FROM cqrsflow_views.accounts`:                                "accounts",
		`SELECT city FROM branches LEFT JOIN cqrsflow_views.accounts ON code = note`: "accounts",
		`SELECT 1 WHERE NOT EXISTS (SELECT FROM cqrsflow_views.entries)`:             "entries",
		`SELECT id FROM accounts UNION ALL SELECT id FROM own_view`:                  "accounts",
		`SELECT bound()`:     "accounts",
		`SELECT with_path()`: "accounts",
		`TABLE totals`:       "totals",
	} {
		b.mustRead(admin(), sql)

		_, err := b.read(owner("ada"), sql)
		refusal, _ := sqlviews.RefusalIn(err)
		assert.Equal(t, sqlviews.Refusal{Model: "ledger", View: view}, refusal, "%s: %v", sql, err)
	}
}

func TestNoObjectOfTheApplicationGetsPastTheViews(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE MATERIALIZED VIEW "Copied Rows" AS TABLE cqrsflow_views.accounts;
		CREATE VIEW of_copy AS TABLE "Copied Rows";
		CREATE VIEW of_table AS TABLE cqrsflow_ledger_v1.account;
		CREATE MATERIALIZED VIEW copy_of_table AS TABLE of_table;
		CREATE FUNCTION direct() RETURNS int LANGUAGE sql AS 'SELECT min(cents) FROM cqrsflow_ledger_v1.account';
		CREATE FUNCTION bound() RETURNS int RETURN direct();
		CREATE FUNCTION by_path() RETURNS int LANGUAGE plpgsql SET search_path = cqrsflow_ledger_v1
			AS 'BEGIN RETURN (SELECT min(cents) FROM account); END';
		CREATE FUNCTION as_bea() RETURNS int LANGUAGE plpgsql
			AS 'BEGIN SET LOCAL "cqrsflow.user" = bea; RETURN (SELECT min(cents) FROM accounts); END';
		CREATE SCHEMA reports;
		CREATE MATERIALIZED VIEW reports.entries AS TABLE cqrsflow_views.entries;
		CREATE MATERIALIZED VIEW rates AS SELECT 19 AS percent;
		CREATE FUNCTION countdown(n int) RETURNS int LANGUAGE plpgsql
			AS 'BEGIN RETURN CASE WHEN n > 0 THEN countdown(n - 1) ELSE (SELECT min(cents) FROM accounts) END; END'`)

	ada := owner("ada")
	ada.Checked = sqlviews.NewChecked()
	for sql, want := range map[string]string{
		`SELECT id FROM "Copied Rows"`: "materialized view public.Copied Rows has a copy of all rows of cqrsflow_views.accounts",
		`SELECT id FROM of_copy`:       "materialized view public.Copied Rows",
		`TABLE reports.entries`:        "materialized view reports.entries",
		`SELECT id FROM OF_TABLE`:      "the view public.of_table names the schema cqrsflow_ledger_v1",
		`SELECT id FROM copy_of_table`: "the view public.of_table",
		`SELECT bound()`:               "the function public.direct",
		`SELECT by_path()`:             "the function public.by_path",
		`SELECT as_bea()`:              "the function public.as_bea changes the tenant, the user",
	} {
		b.mustRead(admin(), sql)
		for range 2 {
			_, err := b.read(ada, sql)
			assert.ErrorContains(t, err, want, sql)
		}
	}

	assert.Equal(t, []string{"2000 19 1000"}, b.mustRead(ada, `SELECT amount, percent, countdown(2) FROM entries, rates`))
}

func TestAnImmutableFunctionCannotKeepTheRowsOfACaller(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`SET LOCAL check_function_bodies = off;
		CREATE FUNCTION most() RETURNS int LANGUAGE plpgsql STABLE
			AS 'BEGIN RETURN (SELECT max(twice(cents)) FROM accounts); END';
		CREATE FUNCTION in_sql() RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT max(cents) FROM accounts';
		CREATE FUNCTION "Indirect"() RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN most(); END';
		CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN 2 * n`)

	for _, sql := range []string{`SELECT in_sql()`, `SELECT "Indirect"()`} {
		for _, caller := range []sqlviews.Caller{owner("bea"), admin()} {
			_, err := b.read(caller, sql)
			assert.ErrorContains(t, err, "must be STABLE instead of IMMUTABLE", sql)
		}
	}

	assert.Equal(t, []string{"1554"}, b.mustRead(owner("bea"), `SELECT most()`))
	assert.Equal(t, []string{"2000"}, b.mustRead(owner("ada"), `SELECT most()`))
}

func TestAWrongConditionFailsTheMigration(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	for condition, want := range map[string]string{
		"holder = $user": `column "holder" does not exist`,
		"entries.account IN (SELECT id FROM accounts WHERE owner = $user)":   `relation "accounts" does not exist`,
		"entries.account IN (SELECT account.id FROM account WHERE $user)":    "must be type boolean",
		"entries.amount IN (SELECT amount FROM account WHERE owner = $user)": "own columns as entries.COLUMN",
	} {
		wrong := ledger()
		wrong.Relations["entries"]["owner"] = condition
		versions, err := b.store.Versions(consumerserver.CustomModel(wrong))
		require.NoError(t, err)

		_, err = versions.Prepare(t.Context(), 1)
		assert.ErrorIs(t, err, event.ErrConfig, condition)
		assert.ErrorContains(t, err, want, condition)
	}
}

func TestAReadModelWithoutAPermissionIsNotEmpty(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	for name, caller := range map[string]sqlviews.Caller{
		"undeclared":    callerOf(declare(ledger(), policy.All())),
		"no permission": callerOf(declare(ledger(), policy.All()), declare(branches(), policy.Scope{})),
		"nothing":       callerOf(),
	} {
		_, err := b.read(caller, `SELECT 1 WHERE NOT EXISTS (SELECT FROM branches)`)
		refusal, _ := sqlviews.RefusalIn(err)
		assert.Equal(t, "branches", refusal.Model, "%s: %v", name, err)
	}

	var count int
	require.NoError(t, b.db.QueryRow(t.Context(), `SELECT count(*) FROM {views}.accounts`).Scan(&count))
	assert.Equal(t, 2, count, "outside a custom query, the same connection sees all rows")
}

func TestATenantCannotReadTheRowsOfAllTenants(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	b.exec(`CREATE VIEW own_view AS TABLE cqrsflow_views.all_accounts`)
	inTenant := func(caller sqlviews.Caller) sqlviews.Caller {
		caller.Tenant = "acme"
		return caller
	}

	b.mustRead(inTenant(admin()), `SELECT id AS all_day, 'all_accounts' AS all_accounts FROM accounts`)
	assert.Equal(t, []string{"acme"}, b.mustRead(inTenant(admin()),
		`WITH all_rows AS (SELECT * FROM branches) SELECT current_setting('cqrsflow.tenant') FROM all_rows`))

	const allTenants, behindViews, otherTenant = "the rows of all tenants", "instead of a view", "changes the tenant"
	for sql, want := range map[string]string{
		`SELECT id FROM report`:   allTenants,
		`SELECT id FROM own_view`: allTenants,
		`SELECT 1 FROM entries JOIN branches ON true, cqrsflow_views.ALL_ACCOUNTS`:               allTenants,
		`SELECT 1 WHERE EXISTS (SELECT FROM entries LEFT JOIN "all_accounts" ON note = account)`: allTenants,
		`WITH a AS (SELECT 1), b AS (TABLE all_accounts) SELECT * FROM a, b`:                     allTenants,
		`SELECT id FROM CQRSFLOW_LEDGER_V1.account`:                                              behindViews,
		`SELECT stream FROM "cqrsflow_meta".jobs`:                                                behindViews,
		`SET LOCAL cqrsflow.tenant = 'other'`:                                                    otherTenant,
		`RESET cqrsflow.readable`:                                                                otherTenant,
		`SELECT set_config('cqrsflow.tenant', 'other', true)`:                                    otherTenant,
	} {
		_, err := b.read(inTenant(admin()), sql)
		assert.ErrorContains(t, err, want, sql)

		b.mustRead(admin(), sql)
	}

	_, err := b.read(inTenant(owner("ada")), `SELECT id FROM report`)
	assert.ErrorContains(t, err, allTenants, "a filtered view keeps this guard")
}
