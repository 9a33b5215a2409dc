package service_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestAReadAfterAPositionFailsForADeadLetteredStream(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `@id("all") permit (principal, action in Action::"queries", resource);`)
	after := reads.Request{After: []event.Position{{Aggregate: "lab-test"}}}
	f.history.deadLettered = "a"

	_, err := f.CurrentState(f.ada, after, f.stream("a"))
	require.ErrorIs(t, err, query.ErrBehind, "the state")

	_, _, err = f.Events(f.ada, after, reads.EventsQuery{Stream: f.stream("a"), Limit: 1})
	require.ErrorIs(t, err, query.ErrBehind, "the events")

	_, err = f.CurrentState(f.ada, after, f.stream("b"))
	require.NoError(t, err, "another stream")

	_, err = f.CurrentState(f.ada, reads.Request{}, f.stream("a"))
	require.NoError(t, err, "without a position")

	_, err = f.StateAt(f.ada, after, f.stream("a"), readstore.At{Version: 1})
	require.NoError(t, err, "a version before the dead letter")

	f.history.deadLettered = "new"
	_, err = f.CurrentState(f.ada, after, f.stream("new"))
	require.ErrorIs(t, err, query.ErrBehind, "a stream whose first event is dead-lettered")
}
