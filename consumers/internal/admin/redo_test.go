package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestARedoNeedsTheRevisionsOfAPlan(t *testing.T) {
	planned := jobs.Target{Ref: jobs.Ref{ID: "a", Revision: newRedoRevision()}}
	ofJob := jobs.Target{Ref: jobs.Ref{ID: "a", Revision: "1"}}

	assert.NoError(t, checkRedoTargets([]jobs.Target{planned}))
	assert.ErrorIs(t, checkRedoTargets([]jobs.Target{planned, planned}), event.ErrInvalid)
	assert.ErrorIs(t, checkRedoTargets([]jobs.Target{ofJob}), event.ErrInvalid)
}

func TestARedoTakesItsEventsFromTheLog(t *testing.T) {
	const paid = "order.v1.OrderPaid"
	log := logtest.New(t, 1, "order")
	events := log.Append(t, "order", logtest.Raw("own", paid, []byte{}), logtest.Raw("hidden", paid, []byte{}),
		logtest.Raw("unwanted", "order.v1.OrderPlaced", []byte{}), logtest.Raw("replaced", paid, []byte{}))
	admin := &Admin{
		Logs:       []string{"order"},
		Client:     log.Admin,
		Kafka:      kadm.NewClient(log.Admin),
		Operations: operations.New(log.Admin, log.Client(), "redo"),
	}
	_, err := admin.Kafka.CreateTopic(t.Context(), 1, 1, nil, topology.OperationsTopic("redo"))
	require.NoError(t, err)
	cfg := runner.Config{Aggregates: logtest.Types(t, "order"), Wants: map[string][]string{"order": {paid}}}
	c := confirmation{revisions: map[jobs.ID]string{}, skipped: map[jobs.ID]string{}}
	c.redo = redo{
		admin:     admin,
		name:      "mails",
		engine:    subscriberRedo{Versioned: admin.NewVersioned(consumerinfo.Subscriber, nil, cfg)},
		isVisible: func(subject jobs.Subject) bool { return subject.Stream != "hidden" },
	}

	events[3].Version++
	var targets []jobs.Target
	for _, e := range events {
		forged := c.targetOf(&e, newRedoRevision())
		forged.Stream = "own"
		forged.Type = paid
		targets = append(targets, forged)
	}

	found, err := c.readRequested(t.Context(), targets)

	require.NoError(t, err)
	require.Len(t, found, 1)
	assert.EqualValues(t, "own", found[0].Stream)
	assert.Len(t, c.skipped, 3)
}
