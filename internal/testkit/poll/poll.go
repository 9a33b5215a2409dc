// Package poll waits in tests for conditions that nothing signals.
package poll

import (
	"errors"
	"testing"
	"time"
)

// Try repeats check until it returns nil. After the timeout, Try returns the last error of check. Use it in goroutines,
// which must not end the test.
func Try(timeout time.Duration, check func() error) error {
	began := time.Now()
	for {
		checkBegan := time.Now()
		err := check()
		if err == nil || time.Since(began) >= timeout {
			return err
		}

		time.Sleep(pause(time.Since(began), time.Since(checkBegan)))
	}
}

// pause returns the time between two checks. It grows with the time waited so far, and with the duration of the last
// check. Otherwise, the checks would take CPU time from the work that they wait for.
func pause(waited, lastCheck time.Duration) time.Duration {
	const (
		shortest = 5 * time.Millisecond
		usual    = 50 * time.Millisecond
		longest  = time.Second
	)
	early := min(waited/5, usual)
	late := waited / 100
	return min(max(shortest, early, late, lastCheck), longest)
}

// Eventually is like Try, but fails the test. The description names the awaited condition in that failure.
func Eventually(t testing.TB, timeout time.Duration, description string, check func() error) {
	t.Helper()
	if err := Try(timeout, check); err != nil {
		t.Fatalf("%s: not within %v: %v", description, timeout, err)
	}
}

// Until waits until the condition is true, and fails the test after 30 s.
func Until(t testing.TB, description string, condition func() bool) {
	t.Helper()
	Within(t, 30*time.Second, description, condition)
}

// Within is like Until, with another timeout.
func Within(t testing.TB, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	Eventually(t, timeout, description, func() error {
		if !condition() {
			return errors.New("the condition is false")
		}

		return nil
	})
}
