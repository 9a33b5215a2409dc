package kafkaclient_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

func TestAwaitCoordinatorRepeatsOnlyItsOwnErrors(t *testing.T) {
	results := []error{kerr.CoordinatorNotAvailable, kerr.GroupAuthorizationFailed, nil}
	calls := 0
	err := kafkaclient.AwaitCoordinator(t.Context(), func(context.Context) error {
		calls++
		return fmt.Errorf("read the group: %w", results[calls-1])
	})
	require.ErrorIs(t, err, kerr.GroupAuthorizationFailed)
	require.Equal(t, 2, calls)
}
