package sqlviews_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestAUserWithFewRowsUsesTheIndexesOfAList(t *testing.T) {
	t.Parallel()
	const rows = 50_000
	typ := searchtest.Trials(t, decider.Relation("lead", (*samplev1.Sample).GetNote))
	side := searchtest.New(t, pgtest.URL(t), typ, listing.Options{List: []string{}})
	db := side.Store.Pool()

	// Bea is in all relations of a third of the rows. Ada is in each relation of three of the last rows.
	pgtest.Exec(t, db, fmt.Sprintf(`INSERT INTO cqrsflow_lab_tests_v1.states
			(id, version, owner, lead, testers, state, created_at, updated_at, snapshot, bytes, words)
		SELECT i, 1, names[1], names[2], ARRAY[names[3], 'group-' || i %% 7], '{}', now(), now(), '', 2, ''
		FROM generate_series(1, %d) i, LATERAL (SELECT ARRAY(
			SELECT CASE WHEN (%[1]d - i) / 3 = r THEN 'ada' WHEN i %% 3 = 0 THEN 'bea' ELSE 'user-' || i / 10 END
			FROM generate_series(1, 3) r)) AS drawn (names);
		ANALYZE cqrsflow_lab_tests_v1.states`, rows))

	model := enginetest.ListProjection(side.List).Model
	const counters = `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'states'`
	rowsRead := func(scope policy.Scope, sql string) int {
		var before, after int
		caller := callerOf(sqlviews.Model{Name: model.Name(), Relations: readmodel.RelationsOf(model), Scope: scope})
		require.NoError(t, caller.Read(t.Context(), db, func(tx pgx.Tx) error {
			require.NoError(t, tx.QueryRow(t.Context(), counters).Scan(&before))
			if _, err := sortedRows(t.Context(), tx, sql); err != nil {
				return err
			}

			return tx.QueryRow(t.Context(), counters).Scan(&after)
		}))
		return after - before
	}

	for _, relations := range [][]string{{"owner"}, {"testers"}, {"owner", "lead", "testers"}} {
		for _, sql := range []string{
			`SELECT count(*) FROM lab_tests`,
			`SELECT id FROM lab_tests LIMIT 1`,
			`SELECT id FROM lab_tests ORDER BY created_at, id LIMIT 20`,
			`SELECT EXISTS (SELECT FROM lab_tests WHERE state ? 'note')`,
		} {
			rowsRead(policy.Related("bea", relations...), sql) // The prepared statement keeps this plan.
			read := rowsRead(policy.Related("ada", relations...), sql)
			assert.True(t, 1 <= read && read <= 10, "%s with %v has read %d rows", sql, relations, read)
		}

		assert.LessOrEqual(t, rowsRead(policy.Related("bea", relations...), `SELECT FROM lab_tests WHERE id = '3'`), 1)
	}
}
