//go:build integration || full

package subscribers_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue/jobtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// measuredQueue is a queue with one connection, whose reads can be counted.
type measuredQueue struct {
	jobtest.Queue
	t     *testing.T
	db    pg.DB
	shard jobqueue.Shard
}

func newMeasuredQueue(t *testing.T) measuredQueue {
	t.Helper()
	f := newFixture(t)
	db := f.store.Pool()
	config := db.Config()
	config.MinConns, config.MaxConns = 0, 1

	var err error
	db.Pool, err = pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(db.Close)

	q := measuredQueue{t: t, db: db, shard: jobqueue.PartitionShard(db.Names, "mails", "order", 0)}
	q.Queue = jobtest.New(t, db, f.log.Client(), new(recorder).timeAt)
	q.exec(`ALTER TABLE {meta}.job_queue SET (autovacuum_enabled = false)`)
	return q
}

func (q measuredQueue) exec(sql string, args ...any) {
	q.t.Helper()
	_, err := q.db.Exec(q.t.Context(), sql, args...)
	require.NoError(q.t, err)
}

func jobAt(stream, offset int, state jobs.State) jobs.Row {
	row := jobs.EventRow("mails", jobs.Subject{
		Input:  fmt.Sprint(offset),
		Source: jobs.SourceEvents,
		Log:    "order",
		Stream: event.StreamKey(fmt.Sprint("o-", stream)),
		Offset: int64(offset),
	}, time.Now())
	row.State = state
	return row
}

func (q measuredQueue) add(rows ...jobs.Row) {
	q.t.Helper()
	var statements pgx.Batch
	q.shard.Add(&statements, rows)
	require.NoError(q.t, jobqueue.Send(q.t.Context(), jobqueue.WithIndexScans(q.db), &statements))
}

// addDeadStreams gives each of some streams a dead job and a blocked one.
func (q measuredQueue) addDeadStreams(from, to int) {
	q.t.Helper()
	var rows []jobs.Row
	for stream := from; stream < to; stream++ {
		rows = append(rows, jobAt(stream, 2*stream+1, jobs.Dead), jobAt(stream, 2*stream+2, jobs.Waiting))
	}

	q.add(rows...)
}

// buffersOf returns how many pages of the jobs and their indexes a function accesses.
func (q measuredQueue) buffersOf(read func()) int {
	q.t.Helper()
	total := func() (buffers int) {
		q.exec(`SELECT pg_stat_force_next_flush()`)
		require.NoError(q.t, q.db.QueryRow(q.t.Context(), `SELECT sum(heap_blks_hit + heap_blks_read + idx_blks_hit +
			idx_blks_read) FROM pg_statio_user_tables WHERE relname LIKE 'job\_%'`).Scan(&buffers))
		return buffers
	}

	before := total()
	read()
	return total() - before
}

// requireFlat checks that a read accesses at most twice as many pages when there are ten times as many jobs.
func (q measuredQueue) requireFlat(read func(streams int)) {
	q.t.Helper()
	const few, many = 4000, 40000
	q.addDeadStreams(0, few)
	withFew := q.buffersOf(func() { read(few) })
	q.addDeadStreams(few, many)
	withMany := q.buffersOf(func() { read(many) })

	require.Positive(q.t, withFew)
	require.LessOrEqual(q.t, withMany, 2*withFew)
}

func TestCountingJobsDoesNotReadThem(t *testing.T) {
	t.Parallel()
	q := newMeasuredQueue(t)
	q.requireFlat(func(streams int) {
		want := jobqueue.Summary{Counts: jobs.Counts{Dead: streams, Blocked: streams}, First: 1}
		ofShard, err := q.shard.Summary(t.Context(), q.db)
		require.NoError(t, err)
		assert.Equal(t, want, ofShard)

		ofConsumer, err := q.Summary(t.Context(), "mails")
		require.NoError(t, err)
		assert.Equal(t, want, ofConsumer)
	})
}

// The view "jobs" derives the states from the rows. The statements are plain SQL, as an earlier release can run them.
func TestTheCountsFollowEveryChangeOfJobs(t *testing.T) {
	t.Parallel()
	q := newMeasuredQueue(t)
	offsets := rapid.SliceOfN(rapid.IntRange(1, 12), 1, 6)
	states := rapid.SampledFrom([]jobs.State{jobs.Waiting, jobs.Waiting, jobs.Dead, jobs.Dropped})

	rapid.Check(t, func(r *rapid.T) {
		q.exec(`DELETE FROM {meta}.job_queue`)
		for range 8 {
			selected := offsets.Draw(r, "offsets")
			switch rapid.SampledFrom([]string{"add", "add", "update", "delete"}).Draw(r, "change") {
			case "add":
				var rows []jobs.Row
				for _, offset := range selected {
					row := jobAt(offset%2, offset, states.Draw(r, "state"))
					row.ReadAgain = true
					rows = append(rows, row)
				}

				q.add(rows...)
				q.exec(`UPDATE {meta}.job_queue SET is_next = false`)
			case "update":
				q.exec(`UPDATE {meta}.job_queue SET state = $2 WHERE "offset" = ANY ($1)`,
					selected, states.Draw(r, "state"))
			case "delete":
				q.exec(`DELETE FROM {meta}.job_queue WHERE "offset" = ANY ($1)`, selected)
			}

			var want jobqueue.Summary
			require.NoError(r, q.db.QueryRow(t.Context(), `SELECT count(*) FILTER (WHERE state = 'waiting'),
					count(*) FILTER (WHERE state = 'blocked'), count(*) FILTER (WHERE state = 'dead'),
					coalesce(min(input::bigint) FILTER (WHERE state <> 'dropped'), 0)
				FROM {meta}.jobs`).Scan(&want.Waiting, &want.Blocked, &want.Dead, &want.First))

			got, err := q.Summary(t.Context(), "mails")
			require.NoError(r, err)
			require.Equal(r, want, got)
		}
	})
}
