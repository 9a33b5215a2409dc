package throttle_test

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"
	"github.com/cqrsflow/cqrsflow/event"
)

var policy = throttle.Policy{
	DelayAfter:   4,
	InitialDelay: time.Second,
	MaxDelay:     15 * time.Minute,
	Ceiling:      100,
	Reserved:     20,
}

func TestDelaysGrowFromTheFourthFailure(t *testing.T) {
	for failures, want := range map[int]time.Duration{
		0:       0,
		3:       0,
		4:       time.Second,
		5:       2 * time.Second,
		6:       4 * time.Second,
		13:      512 * time.Second,
		14:      15 * time.Minute,
		99:      15 * time.Minute,
		1 << 30: 15 * time.Minute,
	} {
		if got := policy.Delay(failures); got != want {
			t.Errorf("after %d failures: %v, want %v", failures, got, want)
		}
	}

	if got := (throttle.Policy{
		DelayAfter:   1,
		InitialDelay: time.Hour,
		MaxDelay:     time.Minute,
	}).Delay(1); got != time.Minute {
		t.Errorf("a first delay that is longer than the longest: %v", got)
	}
}

// Check rejects attempts during a delay and at the ceiling. Exempt callers skip the delays and may use the reserved
// attempts.
func TestCheck(t *testing.T) {
	now := time.Date(1997, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		name     string
		failures int
		ago      time.Duration
		exempt   bool
		want     string // the message; "" if the attempt is allowed
	}{
		{"none", 0, 0, false, ""},
		{"three at once", 3, 0, false, ""},
		{"the fourth a moment ago", 4, 0, false, "too many attempts; try again in 1 s"},
		{"part of a second is a second", 5, 900 * time.Millisecond, false, "too many attempts; try again in 2 s"},
		{"the delay is over", 5, 2 * time.Second, false, ""},
		{"exempt", 50, 0, true, ""},
		{"just below the part for strangers", 79, 1000 * time.Hour, false, ""},
		{"the part for strangers, long ago", 80, 1000 * time.Hour, false, "too many attempts; try again in 900 s"},
		{"the rest", 99, 0, true, ""},
		{"the ceiling, long ago", 100, 1000 * time.Hour, false, "too many attempts; try again in 900 s"},
		{"the ceiling, exempt", 100, 1000 * time.Hour, true, "too many attempts; try again in 900 s"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := policy.Check(tc.failures, now.Add(-tc.ago), now, tc.exempt)
			r, rejected := errors.AsType[*event.Rejection](err)
			switch {
			case tc.want == "" && err != nil:
				t.Error(err)
			case tc.want != "" && (!rejected || r.Code != throttle.CodeTooManyAttempts || r.Message != tc.want):
				t.Errorf("%v, want %q", err, tc.want)
			}
		})
	}
}

// Further failures never shorten the delay, and it never exceeds the longest one.
func TestDelaysNeverShrink(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := throttle.Policy{
			DelayAfter:   rapid.IntRange(0, 30).Draw(t, "from"),
			InitialDelay: time.Duration(rapid.Int64Range(1, int64(time.Hour)).Draw(t, "first")),
			MaxDelay:     time.Duration(rapid.Int64Range(1, int64(24*time.Hour)).Draw(t, "longest")),
		}
		n := rapid.IntRange(0, 200).Draw(t, "failures")
		if a, b := p.Delay(n), p.Delay(n+1); a < 0 || a > b || b > p.MaxDelay {
			t.Fatalf("%+v: %v after %d failures, %v after one more", p, a, n, b)
		}
	})
}
