package enginetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue/jobtest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/subscribers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

type (
	// Reactor runs one reactor as a consumer group.
	Reactor = reactors.Reactor
	// ReactorConfig configures a Reactor.
	ReactorConfig = reactors.Config
	// Queue is the queue of a subscriber's jobs.
	Queue = jobtest.Queue
)

// NewReactor returns a reactor without the rest of the role react.
func NewReactor(cfg ReactorConfig) (*Reactor, error) { return reactors.New(cfg) }

// NewSubscriber returns a runner for the first version of a subscriber, and the queue of its jobs. The store must have
// the projection's model.
func NewSubscriber(
	t *testing.T,
	store *Store,
	projection readmodel.Projection,
	spec subscriber.Spec,
	base RunnerConfig,
) (*runner.Runner, Queue) {
	t.Helper()
	client, err := kafkaclient.New(base.Client...)
	require.NoError(t, err)
	t.Cleanup(client.Close)

	versions, err := store.Versions(projection.Model)
	require.NoError(t, err)

	base.Once = true
	cfg, err := runner.ConfigOf(projection, base)
	require.NoError(t, err)

	queue := jobtest.New(t, store.Pool(), base.Client, func(at time.Time) time.Time { return at })
	cfg.Sink, err = subscribers.NewVersions(versions, subscribers.Subscriber{
		Spec:           spec,
		HandlerContext: func(ctx context.Context) context.Context { return ctx },
		Aggregates:     base.Aggregates,
		Queue:          queue.Queue,
		Client:         client,
		Log:            base.Logger,
	}).Prepare(t.Context(), 1)
	require.NoError(t, err)

	r, err := runner.New(cfg)
	require.NoError(t, err)
	return r, queue
}

// Merge returns the events of several partitions in the order in which an ordered projection applies them. The events
// of each partition must be sorted by offset.
func Merge(events []event.Envelope, partitions int) []event.Recorded {
	steps := make([]runner.Step, partitions)
	for i := range steps {
		steps[i].Batch = &readmodel.Batch{}
	}

	for _, e := range events {
		batch := steps[e.Partition].Batch
		batch.Events = append(batch.Events, event.Recorded{Envelope: e})
	}

	return runner.Merge(steps).Events
}
