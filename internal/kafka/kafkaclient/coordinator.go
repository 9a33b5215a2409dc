package kafkaclient

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	coordinatorTimeout       = 30 * time.Second
	coordinatorRetryInterval = 250 * time.Millisecond
)

// AwaitCoordinator calls request until it no longer fails for lack of a group coordinator, for at most 30 seconds, and
// returns its last error. A new cluster creates its coordinators only when a client first asks for one.
func AwaitCoordinator(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()

	for {
		err := request(ctx)
		isTemporary := errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress)
		if !isTemporary || backoff.Sleep(ctx, coordinatorRetryInterval) != nil {
			return err
		}
	}
}
