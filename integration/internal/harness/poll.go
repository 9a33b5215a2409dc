package harness

import (
	"fmt"
	"testing"
	"time"
)

// Timeout is how long a test waits for something that must happen. It is long enough for a busy machine.
const Timeout = 2 * time.Minute

// minPollInterval and maxPollInterval limit the pause between two checks of Eventually. Within these limits, the
// pause is a hundredth of the time waited so far, and at least as long as the last check. Otherwise, the checks would
// take CPU time from the work that they wait for.
const (
	minPollInterval = 50 * time.Millisecond
	maxPollInterval = time.Second
)

// Eventually repeats check until it returns nil, or fails the test with check's last error after the timeout. The
// description names the awaited condition in that failure.
func Eventually(t testing.TB, timeout time.Duration, description string, check func() error) {
	t.Helper()
	if err := Until(timeout, check); err != nil {
		t.Fatalf("%s: not within %v: %v", description, timeout, err)
	}
}

// Until is like Eventually, but returns check's last error. Use it in goroutines, which must not end the test.
func Until(timeout time.Duration, check func() error) error {
	began := time.Now()
	deadline := time.After(timeout)
	for {
		checkBegan := time.Now()
		err := check()
		if err == nil {
			return nil
		}

		pause := min(max(time.Since(began)/100, time.Since(checkBegan), minPollInterval), maxPollInterval)
		select {
		case <-deadline:
			return err
		case <-time.After(pause):
		}
	}
}

// AwaitMore waits until a count has grown by n.
func AwaitMore(t testing.TB, description string, n int64, count func() int64) {
	t.Helper()
	target := count() + n
	Eventually(t, Timeout, description, func() error {
		if now := count(); now < target {
			return fmt.Errorf("%d of %d", now, target)
		}

		return nil
	})
}
