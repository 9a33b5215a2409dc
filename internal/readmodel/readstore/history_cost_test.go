package readstore_test

import (
	"math"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// These statements add commands with the numbers from 1 to $2, and the correlation ID $1 if they are long.
const (
	insertEvents = `INSERT INTO cqrsflow_history_v1.events (aggregate, type, data, partition, last_of_command,
			recorded_time, event_offset, command_offset, causation_id, stream, version, correlation_id,
			boundary, transaction, subject_aggregate, subject_stream)
		SELECT 'order', 'order.v1.OrderAnnotated', '', 0, true, to_timestamp(n), n, 2 * n, $1::text || n, `
	forEachCommand = ` FROM generate_series(1, $2::int) AS n`

	insertShortStreams = insertEvents + `$1 || n % 500, n / 500 + 1, $1 || n, '', NULL, NULL, NULL` + forEachCommand
	insertLongStream   = insertEvents + `$1, n, $1, '', NULL, NULL, NULL` + forEachCommand
	// insertTransactions sends transactions to the stream "target", which append events only to the stream $1.
	insertTransactions = insertEvents + `$1, n, NULL, 'shop', 'Move', 'order', 'target'` + forEachCommand
	insertRefusals     = `INSERT INTO cqrsflow_history_v1.eventless (aggregate, kind, version, replayed, dead_lettered,
			partition, recorded_time, outcome_offset, command_offset, command_id, stream, correlation_id)
		SELECT 'order', 2, n, false, false, length($1), to_timestamp(n), n, 2 * n + 1, 'refused-' || $1 || n,
			CASE $1 WHEN 'long' THEN $1 ELSE $1 || n % 500 END, CASE $1 WHEN 'long' THEN $1 ELSE $1 || n END` +
		forEachCommand
)

// historyWork returns the sum of the rows, index entries and buffers that have been read in the history's tables. It is
// exact if the pool has one connection, and nothing else uses these tables.
func historyWork(t *testing.T, db pg.DB) (work int64) {
	t.Helper()
	pgtest.Exec(t, db, `SELECT pg_stat_force_next_flush()`)
	require.NoError(t, db.QueryRow(t.Context(), `
		SELECT sum(pg_stat_get_tuples_returned(oid) + pg_stat_get_blocks_fetched(oid))
		FROM pg_class WHERE relnamespace = 'cqrsflow_history_v1'::regnamespace`).Scan(&work))
	return work
}

func TestAPageDoesNotReadTheRestOfALongHistory(t *testing.T) {
	const length, middle, limit = 20_000, 10_000, 10
	_, shared := side(t)
	cfg := shared.Config()
	cfg.MaxConns, cfg.MinConns = 1, 0
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	db := pg.DB{Pool: pool}

	pgtest.Exec(t, db, `ALTER TABLE cqrsflow_history_v1.events SET (autovacuum_enabled = false);
		ALTER TABLE cqrsflow_history_v1.eventless SET (autovacuum_enabled = false)`)
	pgtest.Exec(t, db, insertShortStreams, "short", length)
	pgtest.Exec(t, db, insertRefusals, "short", length)
	pgtest.Exec(t, db, `ANALYZE`)
	pgtest.Exec(t, db, insertLongStream, "long", length)
	pgtest.Exec(t, db, insertRefusals, "long", length)
	pgtest.Exec(t, db, insertTransactions, "member", length)
	pgtest.Exec(t, db, insertLongStream, "target", length)

	ctx := t.Context()
	orders := []string{"order"}
	// A new History has no cached states.
	history := func() *readstore.History { return readstore.NewHistory(db, nil, shoptest.Types()...) }
	commands := func(stream event.StreamID, before int64, kinds ...event.Kind) func() (int, error) {
		return func() (int, error) {
			outcomes, _, err := history().Outcomes(ctx, "order", stream, kinds, before, limit, "")
			return len(outcomes), err
		}
	}
	refusals := readstore.RefusalFilter{Aggregates: orders, Limit: middle}
	firstRefusals, err := history().Refusals(ctx, refusals)
	require.NoError(t, err)
	refusals.Cursor, refusals.Limit = firstRefusals.Cursor, limit
	oldest, err := history().Related(ctx, "long", orders, "", middle)
	require.NoError(t, err)
	newest, err := history().NewestRelated(ctx, "long", orders, "", middle)
	require.NoError(t, err)

	// Each function returns limit if its result is complete.
	pages := map[string]func() (int, error){
		"events": func() (int, error) {
			events, _, err := history().Events(ctx, "order", "long", middle, limit)
			return len(events), err
		},
		"after the last event": func() (int, error) {
			events, _, err := history().Events(ctx, "order", "long", length, limit)
			return limit - len(events), err
		},
		"last page": func() (int, error) {
			after, err := history().LastPage(ctx, "order", "long", 0, limit)
			return length - int(after), err
		},
		"earlier page": func() (int, error) {
			after, err := history().LastPage(ctx, "order", "long", middle+1, limit)
			return middle - int(after), err
		},
		"state at a version": func() (int, error) {
			snapshot, err := history().State(ctx, "order", "long", readstore.At{Version: limit})
			return int(snapshot.Version), err
		},
		"state at a time": func() (int, error) {
			snapshot, err := history().State(ctx, "order", "long", readstore.At{RecordedAt: time.Unix(limit, 0)})
			return int(snapshot.Version), err
		},
		"latest commands":          commands("long", math.MaxInt64),
		"earlier commands":         commands("long", middle),
		"refused commands":         commands("long", middle, event.Rejected),
		"commands of a target":     commands("target", middle),
		"transactions of a member": commands("member", middle),
		"one command": func() (int, error) {
			outcome, err := history().Outcome(ctx, "order", "long", attemptOf("long10"), "")
			return int(outcome.Version), err
		},
		"related events": func() (int, error) {
			page, err := history().Related(ctx, "long", orders, oldest.Cursor, limit)
			return len(page.Items), err
		},
		"newest related events": func() (int, error) {
			page, err := history().NewestRelated(ctx, "long", orders, newest.Cursor, limit)
			return len(page.Items), err
		},
		"related refusals": func() (int, error) {
			outcomes, err := history().RefusedCommands(ctx, "long", orders)
			return len(outcomes) * limit / 100, err
		},
		"one refusal": func() (int, error) {
			outcomes, err := history().RefusedCommands(ctx, "refused-long10", orders)
			return len(outcomes) * limit, err
		},
		"all refusals": func() (int, error) {
			page, err := history().Refusals(ctx, refusals)
			return len(page.Items), err
		},
	}

	for _, statistics := range []string{"stale", "current"} {
		for _, plan := range []string{"custom", "generic"} {
			pgtest.Exec(t, db, `SET plan_cache_mode = force_`+plan+`_plan`)
			for name, read := range pages {
				before := historyWork(t, db)
				found, err := read()
				require.NoError(t, err, name)
				assert.Equal(t, limit, found, name)
				work := historyWork(t, db) - before
				assert.Less(t, work, int64(length/20), "%s, with %s statistics and a %s plan", name, statistics, plan)
			}
		}

		pgtest.Exec(t, db, `ANALYZE`)
	}
}
