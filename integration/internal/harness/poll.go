package harness

import (
	"fmt"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Timeout is how long a test waits for something that must happen. It is long enough for a busy machine.
const Timeout = 2 * time.Minute

// AwaitMore waits until a count has grown by n.
func AwaitMore(t testing.TB, description string, n int64, count func() int64) {
	t.Helper()
	target := count() + n
	poll.Eventually(t, Timeout, description, func() error {
		if now := count(); now < target {
			return fmt.Errorf("%d of %d", now, target)
		}

		return nil
	})
}
