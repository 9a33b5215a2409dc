package service

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheScopeMustRestrictAStatement(t *testing.T) {
	const scope = `((id IN (SELECT parcel FROM watchers WHERE who = 'x')) OR (driver = 'x'))`
	check := func(sql string) error {
		return restriction{scope: scope}.check(strings.ReplaceAll(sql, "SCOPE", scope))
	}

	for _, sql := range []string{
		`SELECT extract(year FROM now()), 'FROM parcels' -- FROM parcels`,
		`SET LOCAL statement_timeout = 100`,
		`SELECT n FROM generate_series(1, 3) n, (VALUES (1), (2)) v`,
		`select id from parcels where (a or b) and SCOPE order by a or b`,
		`SELECT id FROM parcels WHERE a AND SCOPE OR (b AND SCOPE)`,
		`SELECT id FROM parcels WHERE CASE WHEN a OR b THEN 1 END = 1 AND a IS DISTINCT FROM b AND SCOPE`,
		`SELECT id FROM depots d JOIN parcels p ON SCOPE LEFT JOIN users ON a OR b`,
		`SELECT (SELECT name FROM users WHERE id = a), (SELECT name FROM users WHERE id = b) FROM parcels WHERE SCOPE`,
		`SELECT name FROM depots WHERE id IN (SELECT depot FROM parcels WHERE SCOPE)`,
		`WITH mine AS (SELECT * FROM parcels WHERE SCOPE) SELECT a FROM mine UNION SELECT b FROM mine`,
		`SELECT id FROM (SELECT * FROM parcels) p WHERE SCOPE`,
		`SELECT a FROM parcels WHERE SCOPE UNION SELECT b FROM parcels WHERE SCOPE`,
	} {
		assert.NoError(t, check(sql), sql)
	}

	for _, sql := range []string{
		`SELECT id FROM parcels`,
		`TABLE parcels`,
		`SELECT E'\'', $$'$$ FROM ONLY shop_views."parcels" WHERE a = ''`,
		`SELECT id FROM parcels -- WHERE SCOPE`,
		`SELECT id, SCOPE FROM parcels ORDER BY SCOPE`,
		`SELECT id FROM parcels WHERE a OR b AND SCOPE`,
		`SELECT id FROM parcels WHERE a AND (SCOPE OR b)`,
		`SELECT a FROM parcels WHERE SCOPE UNION SELECT b FROM parcels`,
		`SELECT id, (SELECT sum(cents) FROM parcels) FROM parcels WHERE SCOPE`,
		`SELECT id, (SELECT count(*) FROM parcels WHERE SCOPE) FROM parcels`,
		`SELECT id FROM unnest($1) id, (parcels JOIN depots USING (depot))`,
		`DECLARE c CURSOR FOR SELECT id FROM parcels`,
	} {
		assert.ErrorContains(t, check(sql), "reads parcels without Request.Scope", sql)
	}
}

func TestATenantCannotReadTheViewsOfAllTenants(t *testing.T) {
	views := map[string]View{"seats": {Table: "seat"}, "report": {Table: "all_seat"}}
	tenant := restriction{hasTenant: true, views: views}
	assert.NoError(t, tenant.check(`SELECT all_day, 'all_seats' AS all_seats FROM seats ORDER BY id, all_day`))

	for _, sql := range []string{
		`SELECT id FROM all_seats`,
		`SELECT id FROM report`,
		`SELECT id FROM seats s JOIN courses c ON s.a = c.a, shop_views.ALL_SEATS`,
		`SELECT id FROM seats WHERE EXISTS (SELECT FROM courses LEFT JOIN "all_seats" USING (id))`,
	} {
		assert.ErrorContains(t, tenant.check(sql), "the rows of all tenants", sql)
		assert.NoError(t, restriction{}.check(sql), sql)
	}
}
