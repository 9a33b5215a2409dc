package admin

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// newQueueAdmin returns an Admin without consumers. Its Queue has only the connection of the returned database.
func newQueueAdmin(t *testing.T) (*Admin, pg.DB) {
	t.Helper()
	ctx := t.Context()
	database := postgres.Config{URL: pgtest.URL(t)}
	require.NoError(t, postgres.Migrate(ctx, database))
	store, err := postgres.Open(ctx, database)
	require.NoError(t, err)
	t.Cleanup(store.Close)

	db := store.Pool()
	config := db.Config()
	config.MinConns, config.MaxConns = 0, 1
	db.Pool, err = pgxpool.NewWithConfig(ctx, config)
	require.NoError(t, err)
	t.Cleanup(db.Close)

	log := logtest.New(t, 1, "order")
	_, err = kadm.NewClient(log.Admin).CreateTopics(ctx, 1, 1, nil,
		topology.OperationsTopic("shop"), topology.ConsumersTopic("shop"))
	require.NoError(t, err)
	admin := &Admin{
		Store:      store,
		Operations: operations.New(log.Admin, log.Client(), "shop"),
		States:     consumerstate.New(log.Admin, log.Client(), "shop"),
	}
	admin.Queue = jobqueue.New(db, admin.Operations, func(at time.Time) time.Time { return at })
	t.Cleanup(admin.Queue.Close)
	return admin, db
}

// namedSubscriber is a subscriber of which only the jobs are used.
type namedSubscriber struct {
	Consumer
	name string
}

func (s namedSubscriber) Name() string          { return s.name }
func (namedSubscriber) Kind() consumerinfo.Kind { return consumerinfo.Subscriber }

func TestLaterPagesOfJobsReadOnlyTheirOwnRows(t *testing.T) {
	const each = 10_000
	ctx := t.Context()
	admin, db := newQueueAdmin(t)
	for _, name := range []string{"payouts", "mails"} {
		admin.Consumers = append(admin.Consumers, namedSubscriber{name: name})
		rows := make([]jobs.Row, each)
		for i := range rows {
			stream := event.StreamKey(fmt.Sprintf("%c-%d", "oO"[i%2], i%3000))
			subject := jobs.Subject{Input: fmt.Sprint(i), Source: jobs.SourceEvents, Log: "order", Stream: stream}
			subject.Offset = int64(i)
			rows[i] = jobs.EventRow(name, subject, time.Now())
			rows[i].State = jobs.Dead
		}

		var statements pgx.Batch
		jobqueue.PartitionShard(db.Names, name, "order", 0).Add(&statements, rows)
		require.NoError(t, jobqueue.Send(ctx, jobqueue.WithIndexScans(db), &statements))
	}

	rowsRead := func() (rows int) {
		pgtest.Exec(t, db, `SELECT pg_stat_force_next_flush()`)
		require.NoError(t, db.QueryRow(ctx,
			`SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'job_queue'`).Scan(&rows))
		return rows
	}

	isVisible := func(subject jobs.Subject) bool { return subject.Offset%4 < 2 }
	request := jobs.ListRequest{Limit: 700, Filter: jobs.Filter{States: []jobs.State{jobs.Dead}, IsVisible: isVisible}}
	whole, err := admin.Jobs(ctx, jobs.ListRequest{Limit: jobs.MaxLimit, Filter: request.Filter})
	require.NoError(t, err)
	require.Len(t, whole.Items, each)

	var listed []jobs.Job
	before := rowsRead()
	for isFirst := true; isFirst || request.Cursor != ""; isFirst = false {
		page, err := admin.Jobs(ctx, request)
		require.NoError(t, err)
		require.Equal(t, each, page.Total)
		listed = append(listed, page.Items...)
		request.Cursor = page.Cursor
	}

	require.True(t, slices.Equal(whole.Items, listed), "the pages must contain each job once, in order")
	assert.Less(t, rowsRead()-before, 3*2*each, "the first page reads all jobs, and the others together once more")

	before = rowsRead()
	ofStream, err := admin.Jobs(ctx, jobs.ListRequest{Filter: jobs.Filter{Stream: "order/o-0"}})
	require.NoError(t, err)
	assert.Equal(t, 8, ofStream.Total)
	assert.Equal(t, 8, rowsRead()-before, "the rows read for the jobs of one stream")
}

// The list of finished jobs includes forgotten subscribers, and the console links each row to its job.
func TestAFinishedJobOutlivesItsSubscriber(t *testing.T) {
	ctx := t.Context()
	admin, db := newQueueAdmin(t)
	id := jobs.NewID("mails", "order-0-3")
	_, err := db.Exec(ctx, `INSERT INTO {meta}.finished_jobs VALUES (1, $1, 'mails', 'order-0-3', 'order',
		'o-1', '', 'order/o-1', 'Placed', 0, 3, false, false, 1, '', now())`, string(id))
	require.NoError(t, err)

	details, err := admin.Job(ctx, id)
	require.NoError(t, err)
	require.Len(t, details.Finished, 1)
	assert.Equal(t, id, details.Finished[0].ID)

	_, err = admin.Job(ctx, jobs.NewID("misspelled", "order-0-3"))
	assert.ErrorIs(t, err, event.ErrNotFound)
	assert.ErrorContains(t, err, `there is no consumer "misspelled"`)

	// A redo may have queued the job again, so its history alone could be misleading.
	admin.Names = []string{"mails"}
	_, err = admin.Job(ctx, id)
	assert.ErrorContains(t, err, "this process cannot manage the consumer mails")
}
