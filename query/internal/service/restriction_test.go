package service_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// ledger has tables in which each value that only Bea may see contains "bea" or 777.
func ledger(t *testing.T) pg.DB {
	pool := enginetest.New(t).Pool()
	_, err := pool.Exec(t.Context(), pool.SQL(`
		CREATE TABLE {views}.accounts AS SELECT * FROM (VALUES ('a-1', 'ada', 'north', 1000),
			('bea-1', 'bea', 'north', 777)) v (id, owner, branch, cents);
		CREATE TABLE {views}.entries AS SELECT * FROM (VALUES ('a-1', 2000), ('bea-1', 777)) v (account, amount);
		CREATE TABLE {views}.branches AS SELECT 'north' AS code, 'Oslo' AS city;
		CREATE VIEW {views}.all_accounts AS TABLE {views}.accounts;
		CREATE VIEW {views}.report AS TABLE {views}.accounts`))
	require.NoError(t, err)
	return pool
}

// runStatement runs a statement, in which SCOPE stands for Request.Scope, as a custom query of Ada. If condition is
// empty, she may see the rows of all users.
func runStatement(t *testing.T, pool pg.DB, tenant, condition, sql string) (any, error) {
	operation := service.OperationOf(query.Spec[string]{
		Model:     "ledger",
		Relations: map[string]string{"owner": condition},
		Handle: func(ctx context.Context, r *query.Request) (text string, err error) {
			rows, _ := r.Tx.Query(ctx, strings.ReplaceAll(sql, "SCOPE", r.Scope))
			for rows.Next() {
				values, err := rows.Values()
				require.NoError(t, err)
				text += fmt.Sprint(values)
			}

			require.NoError(t, rows.Err(), sql)
			return text, nil
		},
	})
	operation.Views = map[string]service.View{
		"accounts": {Model: "ledger"}, "entries": {Model: "ledger"}, "branches": {Model: "branches"},
		"report": {Model: "ledger", Table: "all_accounts"},
	}
	request := &query.Request{Tenant: tenant, Principal: principal.Principal{ID: "ada"}, Scope: "true"}
	if condition != "" {
		operation.Restrict(request, policy.Related("ada", "owner"))
	}

	return operation.Run(t.Context(), pool, request)
}

func TestStatementsThatTheScopeRestrictsAreServed(t *testing.T) {
	pool := ledger(t)
	for _, sql := range []string{
		`SELECT extract(year FROM now()) > 0, 'FROM accounts' -- FROM accounts`,
		`SET LOCAL statement_timeout = 10000`,
		`SELECT n FROM generate_series(1, 3) n, (VALUES (1), (2)) v`,
		`select id from accounts where (cents > 0 or id = '') and SCOPE order by true or false;`,
		`SELECT id FROM accounts WHERE cents < 0 AND SCOPE OR (cents > 0 AND SCOPE)`,
		`SELECT id FROM accounts WHERE CASE WHEN true OR false THEN 1 END = 1 AND id IS DISTINCT FROM '' AND SCOPE`,
		`SELECT id FROM accounts WHERE SCOPE AND cents BETWEEN 1 AND 5000 FETCH FIRST 1 ROW ONLY`,
		`SELECT owner, sum(cents)::int FROM accounts GROUP BY owner HAVING SCOPE`,
		`SELECT id, sum(cents) OVER () FROM accounts WHERE SCOPE`,
		`SELECT amount, city FROM entries e JOIN accounts a ON a.id = e.account AND SCOPE
			LEFT JOIN branches ON code = branch OR city = branch`,
		`SELECT amount FROM accounts, entries WHERE account = id AND SCOPE`,
		`SELECT amount FROM (accounts JOIN entries ON account = id) WHERE SCOPE`,
		`SELECT b.city, c.city FROM accounts JOIN branches b ON b.code = branch JOIN branches c USING (code)
			WHERE SCOPE`,
		`SELECT city, (SELECT city FROM branches WHERE code = branch) FROM accounts JOIN branches ON code = branch
			WHERE SCOPE`,
		`SELECT (SELECT json_agg(e) FROM (SELECT * FROM entries WHERE account = a.id) e) FROM accounts a WHERE SCOPE`,
		`SELECT amount FROM accounts a LEFT JOIN LATERAL (SELECT * FROM entries WHERE account = a.id) e ON true
			WHERE SCOPE`,
		`SELECT total FROM accounts JOIN (SELECT account AS id, sum(amount) total FROM entries GROUP BY 1) t USING (id)
			WHERE SCOPE`,
		`SELECT id FROM accounts WHERE SCOPE AND branch IN (SELECT code FROM branches WHERE city = 'Oslo')`,
		`SELECT amount FROM entries WHERE account IN (SELECT id FROM accounts WHERE SCOPE)`,
		`SELECT amount FROM entries WHERE account = ANY (SELECT id FROM accounts WHERE SCOPE)`,
		`SELECT amount FROM entries WHERE EXISTS (SELECT FROM accounts WHERE id = account AND SCOPE)`,
		`WITH mine AS (SELECT * FROM accounts WHERE SCOPE) SELECT id FROM mine UNION SELECT branch FROM mine`,
		`WITH accounts (n) AS MATERIALIZED (SELECT id FROM accounts WHERE SCOPE)
			SELECT amount FROM entries JOIN accounts ON n = account`,
		`WITH totals AS (SELECT owner, sum(cents) FROM accounts GROUP BY 1) SELECT * FROM totals WHERE SCOPE`,
		`WITH total AS (SELECT sum(cents) FROM accounts WHERE SCOPE) SELECT * FROM accounts, total WHERE SCOPE`,
		`WITH RECURSIVE n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 3)
			SELECT i, id FROM n CROSS JOIN accounts WHERE SCOPE`,
		`SELECT n, id FROM generate_series(1, 2) n LEFT JOIN accounts ON cents > n AND SCOPE`,
		`SELECT id FROM (SELECT * FROM accounts) a WHERE SCOPE`,
		`SELECT array(SELECT id FROM accounts WHERE SCOPE), EXISTS (SELECT FROM accounts WHERE SCOPE)`,
		`(SELECT id FROM accounts WHERE SCOPE) UNION ALL (SELECT branch FROM accounts WHERE SCOPE) ORDER BY 1`,
		`SELECT id FROM accounts WHERE SCOPE EXCEPT SELECT account FROM entries`,
	} {
		got, err := runStatement(t, pool, "", "owner = $user", sql)
		assert.NoError(t, err, sql)
		assert.NotRegexp(t, "bea|777", got, sql)
	}
}

func TestStatementsThatReturnOtherUsersRowsFail(t *testing.T) {
	pool := ledger(t)
	for view, statements := range map[string][]string{
		"accounts": {
			`SELECT id FROM accounts`,
			`TABLE accounts`,
			`SELECT E'\'', $$'$$, id FROM ONLY cqrsflow_views . "accounts" WHERE id <> ''`,
			`SELECT ID FROM ACCOUNTS -- WHERE SCOPE`,
			`SELECT id, SCOPE FROM accounts ORDER BY SCOPE`,
			`SELECT sum(cents), count(*) FILTER (WHERE SCOPE) FROM accounts`,
			`SELECT id FROM accounts WHERE cents > 0 OR cents < 0 AND SCOPE`,
			`SELECT id FROM accounts WHERE 't' OR SCOPE`,
			`SELECT id FROM accounts WHERE cents > 0 AND (SCOPE OR cents > 0)`,
			`SELECT id FROM accounts WHERE NOT SCOPE`,
			`SELECT id FROM accounts WHERE SCOPE IS NOT NULL`,
			`SELECT id FROM accounts WHERE CASE WHEN cents > 999 THEN SCOPE ELSE true END`,
			`SELECT id FROM accounts LEFT JOIN branches ON code = branch AND SCOPE`,
			`SELECT id FROM accounts WHERE SCOPE UNION SELECT id FROM accounts`,
			`SELECT id, (SELECT sum(cents) FROM accounts) FROM accounts WHERE SCOPE`,
			`SELECT (SELECT sum(cents) FROM accounts o WHERE o.branch = a.branch) FROM accounts a WHERE SCOPE`,
			`SELECT (SELECT sum(cents) FROM accounts WHERE branch = code) FROM branches JOIN accounts ON code = branch
				WHERE SCOPE`,
			`SELECT id, (SELECT count(*) FROM accounts WHERE SCOPE) FROM accounts`,
			`SELECT total FROM (SELECT *, sum(cents) OVER () total FROM accounts) a WHERE SCOPE`,
			`SELECT total FROM accounts JOIN (SELECT branch, sum(cents) total FROM accounts GROUP BY 1) t USING (branch)
				WHERE SCOPE`,
			`WITH a AS (SELECT * FROM accounts) SELECT (SELECT sum(cents) FROM a) FROM a WHERE SCOPE`,
			`WITH mine AS (SELECT * FROM accounts WHERE SCOPE) SELECT id FROM accounts`,
			`SELECT id FROM unnest(ARRAY(SELECT id FROM accounts)) id`,
			`SELECT 777 WHERE EXISTS (SELECT FROM accounts WHERE id = 'bea-1')`,
			`VALUES ((SELECT sum(cents) FROM accounts))`,
		},
		"branches": {`SELECT id FROM branches RIGHT OUTER JOIN accounts ON code = branch AND SCOPE`},
		"entries": {
			`SELECT id FROM accounts WHERE SCOPE UNION SELECT account FROM entries`,
			`SELECT id, (SELECT sum(amount) FROM entries) FROM accounts WHERE SCOPE`,
			`SELECT (SELECT sum(amount) FROM entries WHERE account IS NOT NULL) FROM accounts WHERE SCOPE`,
			`SELECT amount FROM accounts, entries WHERE SCOPE`,
			`SELECT amount FROM accounts JOIN entries ON account = 'bea-1'::text WHERE SCOPE`,
			`SELECT amount FROM accounts JOIN entries e ON e.account = e.account WHERE SCOPE`,
			`SELECT amount FROM accounts JOIN entries ON account = id OR amount > 0 WHERE SCOPE`,
			`SELECT amount FROM entries LEFT JOIN accounts ON account = id AND SCOPE`,
			`SELECT amount, (SELECT owner FROM accounts WHERE id = account AND SCOPE) FROM entries`,
			`SELECT amount FROM entries WHERE account NOT IN (SELECT id FROM accounts WHERE SCOPE)`,
			`SELECT amount FROM entries WHERE amount < (SELECT sum(cents) FROM accounts WHERE SCOPE)`,
			`SELECT amount FROM entries WHERE EXISTS (SELECT FROM accounts WHERE SCOPE)`,
			`WITH mine AS (SELECT * FROM accounts WHERE SCOPE) SELECT amount FROM entries`,
			`WITH mine AS (SELECT * FROM accounts WHERE SCOPE) SELECT amount FROM entries, mine`,
			`WITH a AS (SELECT * FROM accounts WHERE SCOPE) SELECT amount FROM entries LEFT JOIN a ON account = id`,
			`WITH RECURSIVE e (n) AS (SELECT 1 UNION SELECT amount FROM entries JOIN e ON amount > n) TABLE e`,
		},
	} {
		for _, sql := range statements {
			unchecked := strings.ReplaceAll(sql, "SCOPE", "(owner = 'ada')")
			leaked, err := runStatement(t, pool, "", "", unchecked)
			require.NoError(t, err, sql)
			assert.Regexp(t, "bea|777", leaked, "the statement is harmless: %s", sql)

			_, err = runStatement(t, pool, "", "owner = $user", sql)
			assert.ErrorContains(t, err, "reads "+view+" without Request.Scope", sql)
		}
	}

	const selfJoin = `SELECT other.id FROM accounts other JOIN accounts a USING (branch) WHERE SCOPE`
	_, err := runStatement(t, pool, "", "a.owner = $user", selfJoin)
	assert.ErrorContains(t, err, "reads accounts without Request.Scope")
}

func TestATenantCannotReadTheRowsOfAllTenants(t *testing.T) {
	pool := ledger(t)
	for _, sql := range []string{
		`SELECT id AS all_day, 'all_accounts' AS all_accounts FROM accounts ORDER BY id, all_day`,
		`WITH all_rows AS (SELECT * FROM accounts) SELECT current_setting('cqrsflow.tenant') FROM all_rows`,
	} {
		_, err := runStatement(t, pool, "acme", "", sql)
		assert.NoError(t, err, sql)
	}

	const allTenants, behindViews, otherTenant = "the rows of all tenants", "instead of a view", "changes the tenant"
	for sql, want := range map[string]string{
		`SELECT id FROM report`: allTenants,
		`SELECT 1 FROM entries JOIN branches ON true, cqrsflow_views.ALL_ACCOUNTS`:             allTenants,
		`SELECT 1 WHERE EXISTS (SELECT FROM entries LEFT JOIN "all_accounts" ON id = account)`: allTenants,
		`WITH a AS (SELECT 1), b AS (TABLE all_accounts) SELECT * FROM a, b`:                   allTenants,
		`DECLARE c CURSOR FOR SELECT stream FROM all_history_events`:                           allTenants,
		`SELECT stream FROM cqrsflow_history_v1.events`:                                        behindViews,
		`SELECT stream FROM cqrsflow_meta.jobs`:                                                behindViews,
		`SET LOCAL cqrsflow.tenant = 'other'`:                                                  otherTenant,
		`SELECT set_config('cqrsflow.tenant', 'other', true)`:                                  otherTenant,
	} {
		_, err := runStatement(t, pool, "acme", "", sql)
		assert.ErrorContains(t, err, want, sql)

		_, err = runStatement(t, pool, "", "", sql)
		assert.NoError(t, err, "without a tenant: %s", sql)
	}
}
