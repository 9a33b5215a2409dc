// Package jobtest gives the tests of engines a queue of jobs, and the verbs of an operator.
package jobtest

import (
	"cmp"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Queue is a jobqueue.Queue with its operations.
type Queue struct {
	*jobqueue.Queue
	t   *testing.T
	log *operations.Log
}

// New creates the operations topic for the default prefix, and returns a Queue that is closed with the test.
func New(t *testing.T, db pg.DB, kafka []kgo.Opt, timeAt func(time.Time) time.Time) Queue {
	t.Helper()
	client, err := kafkaclient.New(kafka...)
	require.NoError(t, err)
	t.Cleanup(client.Close)

	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, topology.OperationsTopic(""))
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		require.NoError(t, err)
	}

	log := operations.New(client, kafka, "")
	queue := jobqueue.New(db, log, timeAt)
	t.Cleanup(queue.Close)
	return Queue{Queue: queue, t: t, log: log}
}

// List returns the jobs of a consumer that have one of some states, in the order of these states and of their offsets.
func (q Queue) List(consumer string, states ...jobs.State) (found []jobs.Job) {
	q.t.Helper()
	err := q.Of(consumer).EachJob(q.t.Context(), jobs.Filter{}, func(job jobs.Job) {
		if slices.Contains(states, job.State) {
			found = append(found, job)
		}
	})
	require.NoError(q.t, err)

	slices.SortFunc(found, func(a, b jobs.Job) int {
		return cmp.Or(slices.Index(states, a.State)-slices.Index(states, b.State), cmp.Compare(a.Offset, b.Offset))
	})
	return found
}

// Append records a verb for some jobs of one consumer, whatever their states. It does not apply the verb.
func (q Queue) Append(verb jobs.Verb, selected ...jobs.Job) {
	q.t.Helper()
	require.NotEmpty(q.t, selected)
	ctx := jobs.WithAuthor(q.t.Context(), jobs.Author{Claimed: "test"})
	database, err := q.Database(ctx)
	require.NoError(q.t, err)

	action := jobs.Action{Verb: verb, Consumer: selected[0].Consumer, Reason: "a test"}
	op := jobs.Operation{Action: action, Queued: true, Database: database}
	for _, job := range selected {
		op.Targets = append(op.Targets, jobs.Target{Ref: job.Ref, Subject: job.Subject})
	}

	_, err = q.log.Append(ctx, op)
	require.NoError(q.t, err)
}

// Apply is like Append, but also applies the verb.
func (q Queue) Apply(verb jobs.Verb, selected ...jobs.Job) {
	q.t.Helper()
	q.Append(verb, selected...)
	require.NoError(q.t, q.Sync(q.t.Context()))
}
