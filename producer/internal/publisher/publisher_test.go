package publisher

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestErrorType(t *testing.T) {
	require.Equal(t, "MESSAGE_TOO_LARGE", errorType(fmt.Errorf("send a command: %w", kerr.MessageTooLarge)))
	require.Equal(t, "_OTHER", errorType(context.DeadlineExceeded))
}
