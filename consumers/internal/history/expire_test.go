//go:build integration || full

package history_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
)

func TestOutcomesWithoutEventsExpire(t *testing.T) {
	t.Parallel()
	store := openMigratedStore(t)
	exec := func(sql string) {
		_, err := store.Pool().Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	// The outcomes are 1 to 12,000 hours old, which is more than two batches, and have all kinds.
	exec(`INSERT INTO cqrsflow_history_v1.eventless (tenant, aggregate, stream, command_id, kind, version, replayed,
			recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		SELECT 't' || n % 2, 'order', 'o-1', n, 1 + n % 5, 0, false, now() - n * interval '1 hour', 0, n, n, false
		FROM generate_series(1, 12000) n`)
	exec(`INSERT INTO cqrsflow_history_v1.events (aggregate, stream, version, type, time, recorded_time, content_type,
			data, causation_id, command_offset, last_of_command, partition, event_offset)
		VALUES ('order', 'o-1', 1, 'x', '2000-01-01', '2000-01-01', '', '', 'accepted', 0, true, 0, 0)`)
	const withoutEvents = `SELECT count(*) FROM cqrsflow_views.all_history_outcomes WHERE events IS NULL`

	t.Run("not without a limit", func(t *testing.T) {
		require.NoError(t, history.DeleteExpired(t.Context(), store, -time.Second))
		require.Equal(t, 12000, count(t, store, withoutEvents))
	})
	t.Run("beyond the limit", func(t *testing.T) {
		require.NoError(t, history.DeleteExpired(t.Context(), store, 48*time.Hour+30*time.Minute))
		require.Equal(t, 48, count(t, store, withoutEvents))
	})
	t.Run("also in a retired version", func(t *testing.T) {
		exec(`UPDATE cqrsflow_meta.versions SET state = 'retired'`)
		require.NoError(t, history.DeleteExpired(t.Context(), store, 24*time.Hour+30*time.Minute))
		require.Equal(t, 24, count(t, store, withoutEvents))
	})
	t.Run("an outcome with events stays", func(t *testing.T) {
		const accepted = `SELECT count(*) FROM cqrsflow_views.all_history_outcomes WHERE command_id = 'accepted'`
		require.Equal(t, 1, count(t, store, accepted))
	})
}
