package publisher

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestErrorType(t *testing.T) {
	require.Equal(t, "MESSAGE_TOO_LARGE", errorType(fmt.Errorf("send a command: %w", kerr.MessageTooLarge)))
	require.Equal(t, "_OTHER", errorType(context.DeadlineExceeded))
}

func TestAnOversizedCommandNamesItsLimits(t *testing.T) {
	err := produceError("order", &kgo.Record{Value: make([]byte, 2_000_000)}, kerr.MessageTooLarge)
	require.ErrorIs(t, err, event.ErrInvalid)
	require.ErrorContains(t, err, "has 2000000 bytes, which is more than processor.event_bytes")
}
