//go:build integration || full

package lists_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestConditionsOnTheViewUseIndexes(t *testing.T) {
	t.Parallel()
	fields := []string{"customer", "status", "total", "paid_at", "lines.sku"}
	s := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{List: fields})
	var long strings.Builder // too large for a B-tree, even with compression
	for range 1000 {
		long.WriteString(rand.Text())
	}

	s.Put("a", searchtest.Sale("ada", "1.00", "USD", "", ""))
	s.Put("b", searchtest.Sale(long.String(), "2.00", "USD", "", ""))
	tx, err := s.Store.Pool().Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	pgtest.Exec(t, tx, "SET LOCAL enable_seqscan = off; SET LOCAL TimeZone = 'Asia/Tokyo'")

	for condition, want := range map[string]int{
		"customer = 'ada'":                   1,
		"customer IN ('ada', 'bea')":         1,
		"customer LIKE 'ad%'":                1,
		"customer = '" + long.String() + "'": 1,
		"customer >= 'ada'":                  1,
		"status = 'paid'":                    2,
		"status IN ('paid', 'placed')":       2,
		"status > 'paid'":                    0,
		"total > 1":                          1,
		"paid_at = '2026-01-01T00:00:00Z'":   2,
		"paid_at > now() - interval '1 day'": 0,
		"paid_at IS NULL":                    0,
		`lines_sku @> '["x"]'`:               2,
	} {
		var plan string
		var count int
		query := "SELECT count(*) FROM cqrsflow_views.lab_tests WHERE " + condition
		require.NoError(t, tx.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+query).Scan(&plan))
		require.NoError(t, tx.QueryRow(t.Context(), query).Scan(&count))
		assert.Contains(t, plan, "Index Cond", "%.40s", condition)
		assert.Equal(t, want, count, "%.40s", condition)
	}
}

func TestObjectsOnTheViewSurviveChangesOfTheList(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	typ := sampleType(t)
	db := searchtest.New(t, url, typ, listing.Options{List: []string{"number", "flag"}}).Store.Pool()
	deploy := func(fields ...string) error {
		list, err := listing.New(typ, listing.Options{List: fields})
		require.NoError(t, err)
		return postgres.Migrate(t.Context(), postgres.Config{URL: url}, lists.Model{List: list})
	}
	pgtest.Exec(t, db, `GRANT SELECT ON {views}.lab_tests TO pg_monitor;
		GRANT SELECT (number, flag) ON {views}.lab_tests TO PUBLIC;
		ALTER VIEW {views}.lab_tests SET (security_barrier);
		CREATE VIEW report AS SELECT id, flag FROM {views}.lab_tests`)

	require.NoError(t, deploy("number", "value", "flag"), "a field in the middle")
	pgtest.Exec(t, db, `SELECT value FROM report JOIN {views}.lab_tests USING (id)`)

	err := deploy("note", "number")
	require.ErrorIs(t, err, event.ErrConfig)
	require.ErrorContains(t, err, "view report")

	pgtest.Exec(t, db, `DROP VIEW report; CREATE RULE keep AS ON DELETE TO {views}.lab_tests DO INSTEAD NOTHING`)
	require.ErrorContains(t, deploy("note", "number"), "rule keep")

	pgtest.Exec(t, db, `DROP RULE keep ON {views}.lab_tests`)
	require.NoError(t, deploy("note", "number"))
	var kept []bool
	require.NoError(t, db.QueryRow(t.Context(), `SELECT ARRAY[has_table_privilege('pg_monitor', oid, 'SELECT'),
		has_column_privilege('public', oid, 'number', 'SELECT'), reloptions IS NOT NULL]
		FROM pg_class WHERE oid = '{views}.lab_tests'::regclass`).Scan(&kept))
	assert.Equal(t, []bool{true, true, true}, kept)
}
