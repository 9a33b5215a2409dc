package record_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestAReplySaysThatARepetitionWasNotCompared(t *testing.T) {
	reply := record.Reply(&wire.Outcome{Kind: event.Accepted, Replayed: true, Uncompared: true}, "replies")
	assert.Contains(t, string(reply.Value), `"uncompared":true`)

	parsed, err := record.ParseReply(reply)
	require.NoError(t, err)
	assert.True(t, parsed.Uncompared)
}

func TestAReplyDoesNotCallAPanicARejection(t *testing.T) {
	reply := record.Reply(&wire.Outcome{Kind: event.Rejected, Code: wire.CodeInternal}, "replies")
	assert.Contains(t, string(reply.Value), `"outcome":"failed","code":"internal"`)

	parsed, err := record.ParseReply(reply)
	require.NoError(t, err)
	assert.Equal(t, event.Rejected, parsed.Kind)
	assert.True(t, parsed.IsFailure())
}
