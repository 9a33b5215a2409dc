package limit

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/event"
)

// clock is a clock that tests set.
type clock struct{ at atomic.Int64 }

func (c *clock) now() time.Time          { return time.Unix(0, c.at.Load()) }
func (c *clock) forward(d time.Duration) { c.at.Add(int64(d)) }
func (c *clock) elapsed() time.Duration  { return time.Duration(c.at.Load()) }
func requests(n int) Limit               { return Limit{Name: "x", Requests: n, Window: time.Minute} }

// exceeds returns a window with more than n allowed requests. times must be sorted.
func exceeds(times []time.Duration, n int, window time.Duration) (from, to time.Duration, bad bool) {
	for i := range times {
		if j := i + n; j < len(times) && times[j]-times[i] < window {
			return times[i], times[j], true
		}
	}

	return 0, 0, false
}

// No window has more requests than the limit, however they arrive. After waiting for Reset, a request is allowed.
func TestNoWindowHasMoreThanTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &clock{}
		l := New(c.now)
		limit := Limit{
			Requests: rapid.IntRange(1, 20).Draw(t, "requests"),
			Window:   time.Duration(rapid.Int64Range(1e6, 1e9).Draw(t, "window")),
		}
		var allowed []time.Duration
		for range rapid.IntRange(1, 200).Draw(t, "n") {
			c.forward(time.Duration(rapid.Int64Range(0, int64(limit.Window)/4).Draw(t, "wait")))
			d, err := l.Take("k", limit, 1)
			if err != nil {
				t.Fatal(err)
			}

			if d.Allowed {
				allowed = append(allowed, c.elapsed())
			} else if d.Remaining != 0 || d.Reset <= 0 || d.Reset > limit.Window+2*limit.Window/slots {
				t.Fatalf("rejected: %+v", d)
			}

			if from, to, bad := exceeds(allowed, limit.Requests, limit.Window); bad {
				t.Fatalf("more than %d from %v to %v, which is less than %v", limit.Requests, from, to, limit.Window)
			}

			if !d.Allowed && rapid.Bool().Draw(t, "come back") {
				c.forward(d.Reset)
				if d, err := l.Take("k", limit, 1); err != nil || !d.Allowed {
					t.Fatalf("after Reset: %+v, %v", d, err)
				}

				allowed = append(allowed, c.elapsed())
			}
		}
	})
}

// burst sends n requests at the same time, and returns how many were allowed.
func burst(t *testing.T, n int, take func(i int) (Decision, error)) int {
	t.Helper()
	var allowed atomic.Int64
	var wg sync.WaitGroup
	begin := make(chan struct{})
	for i := range n {
		wg.Go(func() {
			<-begin
			d, err := take(i)
			if err != nil {
				t.Error(err)
			}
			if d.Allowed {
				allowed.Add(1)
			}
		})
	}

	close(begin)
	wg.Wait()
	return int(allowed.Load())
}

func TestOneGatewayAllowsExactlyTheLimitAtOnce(t *testing.T) {
	c := &clock{}
	l := New(c.now)
	for _, key := range []string{"a", "b"} {
		if got := burst(t, 500, func(int) (Decision, error) { return l.Take(key, requests(100), 1) }); got != 100 {
			t.Errorf("%s: %d of 500 at once, want 100", key, got)
		}
	}

	c.forward(59 * time.Second)
	if d, err := l.Take("a", requests(100), 1); err != nil || d.Allowed {
		t.Errorf("before the window is over: %+v, %v", d, err)
	}

	c.forward(time.Second + time.Minute/slots)
	if got := burst(t, 300, func(int) (Decision, error) { return l.Take("a", requests(100), 1) }); got != 100 {
		t.Errorf("in the next window: %d, want 100", got)
	}
}

func TestKeysThatAreIdleAreForgotten(t *testing.T) {
	c := &clock{}
	l := New(c.now)
	for i := range 100_000 {
		if _, err := l.Take(fmt.Sprint("first ", i), requests(1), 1); err != nil {
			t.Fatal(err)
		}
	}

	c.forward(3 * time.Minute)
	for i := range 100_000 {
		if _, err := l.Take(fmt.Sprint("second ", i), requests(1), 1); err != nil {
			t.Fatal(err)
		}
	}

	n := 0
	for i := range l.shards {
		n += len(l.shards[i].entries)
	}

	if n > 110_000 {
		t.Errorf("%d keys are kept", n)
	}
}

func TestInvalidLimitsAreRejected(t *testing.T) {
	for _, bad := range []Limit{{}, {Requests: -1, Window: time.Second}, {Requests: 1, Window: time.Microsecond}} {
		if d, err := New(nil).Take("k", bad, 1); !errors.Is(err, event.ErrInvalid) || d.Allowed {
			t.Errorf("%+v: got %+v, %v; want ErrInvalid", bad, d, err)
		}
	}
}
