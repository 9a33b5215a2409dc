//go:build integration || full

package rebuild

import (
	"testing"
	"time"
)

func TestSwitchBackoff(t *testing.T) {
	var r switchBackoff
	now := time.Unix(0, 0)
	failures := func(version int, held time.Duration) (pause time.Duration) {
		if !r.allows(version, now) {
			t.Fatal("the backoff does not allow the attempt yet")
		}

		began := now
		now = now.Add(held)
		r.recordFailure(began, now)
		for ended := now; !r.allows(version, now); pause = now.Sub(ended) {
			now = now.Add(time.Second)
		}

		return pause
	}
	for i, c := range []struct {
		version     int
		held, pause time.Duration
	}{
		{2, 10 * time.Millisecond, 0},
		{2, 2 * time.Second, 2 * time.Second},
		{2, 2 * time.Second, 4 * time.Second},
		{2, 0, 0},
		{2, 2 * time.Second, 8 * time.Second},
		{3, 2 * time.Second, 2 * time.Second},
	} {
		if got := failures(c.version, c.held); got != c.pause {
			t.Errorf("attempt %d: a pause of %v, want %v", i, got, c.pause)
		}
	}

	for range 20 {
		failures(3, 2*time.Second)
	}

	if got := failures(3, 2*time.Second); got != 128*time.Second {
		t.Errorf("the longest pause is %v, want 128s", got)
	}
}
