package cause_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func newCall(subscriber, tenant string, version event.Version) *cause.Cause {
	return &cause.Cause{
		Subscriber: subscriber,
		Event:      &event.Envelope{Tenant: tenant, Aggregate: "booking", Stream: "b-1", Version: version},
	}
}

func commandTo(stream event.StreamID) *wire.Command {
	return &wire.Command{Aggregate: "payment", Stream: stream, Type: "payment.v1.Confirm"}
}

func mustClaim(t *testing.T, call *cause.Cause, stream event.StreamID, body string) string {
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
