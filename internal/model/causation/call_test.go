package causation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func newCall(subscriber, tenant string, version event.Version) *causation.Call {
	return &causation.Call{
		Subscriber: subscriber,
		Event:      &event.Envelope{Tenant: tenant, Aggregate: "booking", Stream: "b-1", Version: version},
	}
}

func commandTo(stream event.StreamID) *wire.Command {
	return &wire.Command{Aggregate: "payment", Stream: stream, Type: "payment.v1.Confirm"}
}

func mustClaim(t *testing.T, call *causation.Call, stream event.StreamID, body string) string {
	t.Helper()
	id, err := call.Claim(commandTo(stream), []byte(body))
	require.NoError(t, err)
	return id
}

func TestTheIDDependsOnTheEventAndTheStream(t *testing.T) {
	id := mustClaim(t, newCall("charge", "acme", 1), "p-1", "body")
	assert.Equal(t, id, mustClaim(t, newCall("charge", "acme", 1), "p-1", "another body"))

	assert.NotEqual(t, id, mustClaim(t, newCall("refund", "acme", 1), "p-1", "body"))
	assert.NotEqual(t, id, mustClaim(t, newCall("charge", "globex", 1), "p-1", "body"))
	assert.NotEqual(t, id, mustClaim(t, newCall("charge", "acme", 2), "p-1", "body"))
	assert.NotEqual(t, id, mustClaim(t, newCall("charge", "acme", 1), "p-2", "body"))
}

// After a recovery, the target stream can still have the command of a lost event whose version is used again.
func TestANewEventWithTheVersionOfALostEventHasAnotherID(t *testing.T) {
	t.Parallel()
	lost, replacement := newCall("charge", "acme", 1), newCall("charge", "acme", 1)
	replacement.Event.RecordedTime = lost.Event.RecordedTime.Add(time.Microsecond)
	assert.NotEqual(t, mustClaim(t, lost, "p-1", "body"), mustClaim(t, replacement, "p-1", "body"))
}

func TestACallSendsOneCommandToAStream(t *testing.T) {
	call := newCall("charge", "", 1)
	id := mustClaim(t, call, "p-1", "body")
	assert.Equal(t, id, mustClaim(t, call, "p-1", "body"), "a command without a known outcome can be repeated")

	_, err := call.Claim(commandTo("p-1"), []byte("another body"))
	require.ErrorIs(t, err, event.ErrInvalid)

	call.Accepted(commandTo("p-1").Address())
	_, err = call.Claim(commandTo("p-1"), []byte("body"))
	require.ErrorIs(t, err, event.ErrInvalid, "a second equal command would have no effect")

	mustClaim(t, call, "p-2", "body")
}
