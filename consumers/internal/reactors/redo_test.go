package reactors_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// decideAll commits the processor's offsets after all commands to customers.
func decideAll(t *testing.T, log *logtest.Log) {
	t.Helper()
	admin := kadm.NewClient(log.Admin)
	ends, err := admin.ListEndOffsets(t.Context(), topology.TopicsOf("", "customer").Commands)
	require.NoError(t, err)
	group := topology.ProcessorGroup(topology.DefaultPrefix)
	require.NoError(t, admin.CommitAllOffsets(t.Context(), group, ends.Offsets()))
}

func TestARedoRepeatsOnlyFinishedEvents(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	events := log.Append(t, "order", paid("o-0", "done"), paid("o-1", "dead"), paid("o-2", "dropped"),
		paid("o-3", "bad"), paid("o-4", "bad"))
	cfg := rejecting(config(t, log), func(customer string) error {
		if customer == "bad" {
			return errors.New("never")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "all have been read", func() bool { return r.Status().Jobs.Dead == 2 })
	decideAll(t, log)
	events = append(events, log.Append(t, "order", paid("o-5", "undecided"))...)
	poll.Until(t, "its command is sent", func() bool { return r.Status().Commands == 4 })
	stop()
	events = append(events, log.Append(t, "order", paid("o-6", "unread"))...)
	deadLetterCommand(t, log, commands(t, log)[1], false)
	deadLetterCommand(t, log, commands(t, log)[2], false)
	changeStream(t, r, jobs.Drop, "dropped")
	changeStream(t, r, jobs.Drop, "o-4")
	noEffects := func(context.Context, []string) (map[string][]event.Address, error) { return nil, nil }
	redo, err := r.NewRedo(t.Context(), noEffects)
	require.NoError(t, err)

	for i, reason := range []string{"^$", "unfinished", "dropped", "unfinished", "dropped", "unfinished", "not read"} {
		refusals, err := redo.Check(t.Context(), []*event.Envelope{&events[i]})
		require.NoError(t, err)
		assert.Regexp(t, reason, refusals[&events[i]], events[i].Stream)
	}

	require.NoError(t, redo.Send(t.Context(), []*event.Envelope{&events[0]}))
	sent := commands(t, log)
	require.Len(t, sent, 5)
	repeated, _, err := record.ParseCommand(sent[4], "customer", false, nil)
	require.NoError(t, err)
	assert.True(t, repeated.ReadAgain)
	assert.Equal(t, 2, countByID(sent)[repeated.ID])
}
