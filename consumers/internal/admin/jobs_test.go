package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The list of finished jobs includes forgotten subscribers, and the console links each row to its job.
func TestAFinishedJobOutlivesItsSubscriber(t *testing.T) {
	ctx := t.Context()
	database := postgres.Config{URL: pgtest.URL(t)}
	require.NoError(t, postgres.Migrate(ctx, database))
	store, err := postgres.Open(ctx, database)
	require.NoError(t, err)
	defer store.Close()

	log := logtest.New(t, 1, "order")
	_, err = kadm.NewClient(log.Admin).CreateTopics(ctx, 1, 1, nil,
		topology.OperationsTopic("shop"), topology.ConsumersTopic("shop"))
	require.NoError(t, err)
	admin := &Admin{
		Store:      store,
		Operations: operations.New(log.Admin, log.Client(), "shop"),
		States:     consumerstate.New(log.Admin, log.Client(), "shop"),
	}
	admin.Queue = jobqueue.New(store.Pool(), admin.Operations, func(at time.Time) time.Time { return at })
	defer admin.Queue.Close()

	id := jobs.NewID("mails", "order-0-3")
	_, err = store.Pool().Exec(ctx, `INSERT INTO {meta}.finished_jobs VALUES (1, $1, 'mails', 'order-0-3', 'order',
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
