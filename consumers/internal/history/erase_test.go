//go:build integration || full

package history_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// These statements store rows of the stream acme/guest/g-1.
const (
	insertErasure = `INSERT INTO cqrsflow_history_v1.events (aggregate, stream, tenant, version, type, recorded_time,
			data, command_offset, last_of_command, partition, event_offset)
		VALUES ('guest', 'g-1', 'acme', 2, 'cqrsflow.v1.Forgotten', '2020-01-02', '', 2, true, 0, 2)`
	insertRejection = `INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, tenant, command_id, kind, message,
			fields, version, replayed, recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		VALUES ('guest', 'g-1', 'acme', 'c-1', 2, 'Lovelace', '["Lovelace"]', 1, false, '2020-01-01', 0, 1, 1, false)`
	insertFinishedJob = `INSERT INTO cqrsflow_meta.finished_jobs VALUES (1, 'id', 'mails', 'guest-0-1', 'guest', 'g-1',
		'acme', 'acme/guest/g-1', 'Registered', 0, 1, false, false, 2, 'Lovelace', now())`
)

func countTexts(t *testing.T, store *postgres.Store) int {
	t.Helper()
	return count(t, store, `SELECT count(*) FROM (SELECT o::text FROM cqrsflow_views.all_history_refusals o
		UNION ALL SELECT error FROM cqrsflow_meta.finished_jobs) AS texts (text) WHERE text LIKE '%Lovelace%'`)
}

func TestAnErasureRemovesATextThatIsStoredAtTheSameTime(t *testing.T) {
	for name, statements := range map[string][2]string{
		"rejection first":          {insertRejection, insertErasure},
		"erasure before rejection": {insertErasure, insertRejection},
		"job first":                {insertFinishedJob, insertErasure},
		"erasure before job":       {insertErasure, insertFinishedJob},
	} {
		t.Run(name, func(t *testing.T) {
			db := &oldDatabase{store: openMigratedStore(t)}
			first := db.lock(t, statements[0])
			ended := make(chan error, 1)
			go func() {
				_, err := db.store.Pool().Exec(t.Context(), statements[1])
				ended <- err
			}()
			poll.Until(t, "the second statement waits or has ended", func() bool {
				return len(ended) > 0 || count(t, db.store, `SELECT count(*) FROM pg_stat_activity
					WHERE datname = current_database() AND wait_event = 'advisory'`) > 0
			})

			require.NoError(t, first.Commit(t.Context()))
			require.NoError(t, <-ended)
			assert.Zero(t, countTexts(t, db.store))
		})
	}
}

func TestAnErasureKeepsLaterMessagesAndThoseOfOtherTenants(t *testing.T) {
	store := openMigratedStore(t)
	pgtest.Exec(t, store.Pool(), insertErasure+`;
		INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, tenant, command_id, kind, message, version,
			replayed, recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		VALUES ('guest', 'g-1', 'acme', 'later', 2, 'Lovelace', 2, false, '2020-01-03', 0, 3, 3, false),
			('guest', 'g-1', 'globex', 'other', 2, 'Lovelace', 2, false, '2020-01-01', 0, 4, 4, false)`)
	assert.Equal(t, 2, countTexts(t, store))
}

func TestAnUpgradeRemovesTheTextsOfEarlierErasures(t *testing.T) {
	store := storeWithExpiredOutcome(t, history.Model{}.SchemaVersion()-1)
	pgtest.Exec(t, store.Pool(), "TRUNCATE cqrsflow_history_v1.eventless;"+insertRejection+";"+insertFinishedJob)
	require.Equal(t, 2, countTexts(t, store))

	require.NoError(t, rebuildWith(t, store, strings.Replace(insertErasure, "_v1.events", "_v2.events", 1)))

	assert.Equal(t, 1, count(t, store, `SELECT count(*) FROM cqrsflow_views.all_history_refusals`))
	assert.Zero(t, countTexts(t, store))
}

// The statistics are from the time when the tables were empty, so all their indexes seem equally good.
func TestAnErasureReadsOnlyTheRowsOfItsStream(t *testing.T) {
	store := openMigratedStore(t)
	versions, err := store.Versions(history.Model{})
	require.NoError(t, err)
	require.NoError(t, versions.Index(t.Context(), 1))
	pgtest.Exec(t, store.Pool(), "VACUUM ANALYZE")

	write(t, store, func(tx pgx.Tx) error {
		for version := range 10 { // PostgreSQL keeps a plan after five executions.
			pgtest.Exec(t, tx, strings.Replace(insertErasure, "'g-1'", fmt.Sprintf("'early-%d'", version), 1))
		}

		pgtest.Exec(t, tx, `INSERT INTO eventless (aggregate, stream, tenant, command_id, kind, version, replayed,
				recorded_time, partition, command_offset, outcome_offset, dead_lettered)
			SELECT 'guest', 'other-' || n, 'acme', 'c', 1, 1, false, now(), 0, n, n, false FROM generate_series(2, 2000) n`)
		rowsRead := func() (n int) {
			require.NoError(t, tx.QueryRow(t.Context(), `SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class
				WHERE relname LIKE 'eventless%'`).Scan(&n))
			return n
		}
		before := rowsRead()
		pgtest.Exec(t, tx, insertErasure)
		assert.Less(t, rowsRead()-before, 10)

		var scans int
		require.NoError(t, tx.QueryRow(t.Context(),
			`SELECT pg_stat_get_xact_numscans('cqrsflow_meta.job_queue_dropped_errors'::regclass)`).Scan(&scans))
		assert.GreaterOrEqual(t, scans, 11, "each erasure finds the dropped jobs of its stream in their index")
		return nil
	})
}
