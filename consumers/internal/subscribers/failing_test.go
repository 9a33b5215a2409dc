//go:build integration || full

package subscribers_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// provider is the system that a subscriber with one partition calls. It refuses the streams whose IDs begin with "bad".
// The subscriber's clock stands still, so a pause ends only when the test advances the clock.
type provider struct {
	*fixture
	recorder *recorder
	markers  int

	mu  sync.Mutex
	now time.Time
	// outage is the result of all calls. While isHanging is set, the calls for bad streams do not end.
	outage    error
	isHanging bool
	calls     []string
}

func newProvider(t *testing.T) *provider {
	t.Parallel()
	p := &provider{fixture: newPartitionedFixture(t, 1), now: time.Now().Truncate(time.Second)}
	p.recorder = &recorder{retryFor: time.Hour, timeout: time.Hour, hangs: p.call, now: p.readClock}
	p.recorder.retryKey = func(e *event.Recorded) string {
		if e.Stream == "marker" {
			return ""
		}

		return "provider"
	}
	return p
}

func (p *provider) call(ctx context.Context, id string) error {
	stream, _, _ := strings.Cut(id, "/")
	if stream == "marker" {
		return nil
	}

	p.mu.Lock()
	p.calls = append(p.calls, stream)
	outage := p.outage
	isHanging := p.isHanging
	p.mu.Unlock()
	if !strings.HasPrefix(stream, "bad") {
		return outage
	}

	if isHanging {
		<-ctx.Done()
	}

	return errPartner
}

func (p *provider) readClock() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now
}

func (p *provider) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *provider) advance(d time.Duration) { p.change(func() { p.now = p.now.Add(d) }) }

func (p *provider) awaitHandled(id string) {
	p.t.Helper()
	poll.Until(p.t, id+" is handled", func() bool {
		p.recorder.mu.Lock()
		defer p.recorder.mu.Unlock()
		return slices.Contains(p.recorder.handled, id)
	})
}

// takeCalls returns the streams that have been called since its last use. It first lets some events of another key
// pass, each of which makes the dispatcher store its results and start the calls that are due.
func (p *provider) takeCalls() []string {
	p.t.Helper()
	for range 3 {
		p.markers++
		p.ship("marker")
		p.awaitHandled(fmt.Sprint("marker/", p.markers))
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	calls := p.calls
	p.calls = nil
	return calls
}

func (p *provider) waiting() []jobs.Job { return p.queue.List("mails", jobs.Waiting) }

func (p *provider) failingKeys() []jobs.FailingKey {
	keys, err := p.queue.FailingKeys(p.t.Context(), "mails", 10)
	require.NoError(p.t, err)
	return keys
}

// failKey starts the subscriber, and makes its key fail with the events of three streams.
func (p *provider) failKey(streams ...string) (stop func()) {
	p.t.Helper()
	p.ship(streams...)
	stop = p.run(p.recorder, consumers.Start)
	poll.Until(p.t, "the key is failing", func() bool { return len(p.failingKeys()) == 1 })
	p.takeCalls()
	return stop
}

func TestTwoFailingStreamsDoNotBlockTheirKey(t *testing.T) {
	p := newProvider(t)
	p.ship("bad1", "bad1", "bad2")
	p.run(p.recorder, consumers.Start)
	for range 3 {
		require.ElementsMatch(t, []string{"bad1", "bad2"}, p.takeCalls(), "each has its own retries")
		p.advance(time.Minute)
	}

	p.takeCalls()
	assert.Empty(t, p.failingKeys())
	p.ship("a")
	p.awaitHandled("a/1")
}

func TestRefusedEventsWithSuccessesBetweenThemDoNotBlockTheirKey(t *testing.T) {
	p := newProvider(t)
	p.run(p.recorder, consumers.Start)
	for _, stream := range []string{"bad1", "bad2", "a", "bad3", "bad4", "b"} {
		p.ship(stream)
		require.Equal(t, []string{stream}, p.takeCalls())
	}

	p.advance(time.Minute)
	require.Len(t, p.takeCalls(), 4)
	assert.Empty(t, p.failingKeys(), "the retries of refused events say nothing new about the provider")
}

func TestAProviderThatIsDownGetsOnlyProbes(t *testing.T) {
	p := newProvider(t)
	p.outage = errPartner
	stop := p.failKey("a", "b", "c")
	p.ship("d", "e")
	require.Empty(t, p.takeCalls(), "before the first pause has ended")

	p.advance(time.Second)
	calls := p.takeCalls()
	require.Subset(t, calls, []string{"d", "e"}, "the first attempts")
	require.Len(t, calls, 3, "the first attempts and one retry")

	stop()
	p.run(p.recorder, consumers.Start)
	p.advance(time.Second)
	require.Empty(t, p.takeCalls(), "the pause has doubled, and survives a restart")

	var probed []string
	for range 5 {
		p.advance(time.Minute)
		probed = append(probed, p.takeCalls()...)
	}

	assert.ElementsMatch(t, []string{"a", "b", "c", "d", "e"}, probed, "all take turns")
	key := p.failingKeys()[0]
	assert.Equal(t, event.StreamKey("a"), key.Stream)
	assert.Equal(t, errPartner.Error(), key.Reason)
	assert.Equal(t, 6, key.Probes)

	p.change(func() { p.outage = nil })
	p.advance(time.Minute)
	p.awaitWaiting(0)
	assert.Empty(t, p.failingKeys())
}

func TestANewStreamDoesNotWaitForTheProbesOfRefusedEvents(t *testing.T) {
	for name, isHanging := range map[string]bool{"the probe has failed": false, "the probe hangs": true} {
		t.Run(name, func(t *testing.T) {
			p := newProvider(t)
			p.failKey("bad1", "bad2", "bad3")
			p.change(func() { p.isHanging = isHanging })
			p.advance(time.Minute)
			require.Len(t, p.takeCalls(), 1)

			p.ship("a", "b")
			p.takeCalls()
			p.advance(time.Second)
			p.awaitHandled("a/1")
			p.awaitHandled("b/1")
		})
	}
}

func TestAFailingKeyGetsALimitedNumberOfFirstAttempts(t *testing.T) {
	p := newProvider(t)
	p.outage = consumers.RetryAfter(time.Minute, errPartner)
	p.failKey("a", "b", "c")
	p.ship("d", "e", "f", "g", "h")
	require.Empty(t, p.takeCalls())

	for _, want := range [][]string{{"d", "e", "f", "g"}, {"h"}, nil} {
		p.advance(time.Second)
		require.ElementsMatch(t, want, p.takeCalls(), "the oldest come first, and no retry comes before its delay")
	}
}

func TestEventsThatKeepFailingDoNotStarveAHealthyOne(t *testing.T) {
	p := newProvider(t)
	p.failKey("bad1", "bad2", "bad3")
	for second := range 5 {
		healthy := fmt.Sprint("healthy", second)
		p.ship(fmt.Sprint("bad-before", second), healthy, fmt.Sprint("bad-after", second))
		p.takeCalls()
		p.advance(time.Second)
		p.awaitHandled(healthy + "/1")
	}
}

func TestRetriesThatHangLeaveRoomInTheirKey(t *testing.T) {
	p := newProvider(t)
	p.recorder.keyConcurrency = 2
	p.ship("bad1", "bad2")
	p.run(p.recorder, consumers.Start)
	require.Len(t, p.takeCalls(), 2)

	p.change(func() { p.isHanging = true })
	p.advance(time.Minute)
	require.Len(t, p.takeCalls(), 1)
	p.ship("a")
	p.awaitHandled("a/1")
}

func TestRetryForEndsWhileAKeyIsFailing(t *testing.T) {
	expire := func(t *testing.T, outage error) *provider {
		p := newProvider(t)
		p.outage = outage
		p.failKey("a", "b", "c")
		p.ship("d", "e")
		require.Empty(t, p.takeCalls())
		p.advance(2 * time.Hour)
		return p
	}

	t.Run("each stream gets a last attempt", func(t *testing.T) {
		p := expire(t, errPartner)
		p.awaitWaiting(0)
		assert.ElementsMatch(t, []string{"a", "b", "c", "d", "e"}, p.takeCalls())
		assert.Empty(t, p.failingKeys())

		letters := p.queue.List("mails", jobs.Dead)
		require.Len(t, letters, 5)
		for _, letter := range letters {
			assert.Contains(t, letter.Error, "gave up after")
			assert.Positive(t, letter.Attempts)
		}
	})

	t.Run("ErrUnavailable has no limit", func(t *testing.T) {
		p := expire(t, event.ErrUnavailable)
		assert.Len(t, p.takeCalls(), 5)
		p.awaitWaiting(5)
	})
}

func TestAnOperatorNeedNotWaitForAProbe(t *testing.T) {
	t.Run("retry", func(t *testing.T) {
		p := newProvider(t)
		p.outage = errPartner
		p.failKey("a", "b", "c")
		p.ship("d")
		p.change(func() { p.outage = nil })
		p.queue.Apply(jobs.Retry, p.waiting()[0])
		p.awaitHandled("d/1")
	})

	t.Run("retry of an untried stream", func(t *testing.T) {
		p := newProvider(t)
		p.failKey("bad1", "bad2", "bad3")
		p.ship("a")
		require.Empty(t, p.takeCalls())
		p.queue.Apply(jobs.Retry, p.waiting()[3])
		p.awaitHandled("a/1")
	})

	t.Run("drop", func(t *testing.T) {
		p := newProvider(t)
		p.failKey("bad1", "bad2", "bad3")
		p.ship("a")
		require.Empty(t, p.takeCalls())
		p.queue.Apply(jobs.Drop, p.waiting()[:3]...)
		p.awaitHandled("a/1")
	})
}

func TestConcurrency(t *testing.T) {
	oneKey := func(*event.Recorded) string { return "provider" }
	for name, tc := range map[string]struct {
		recorder *recorder
		want     int
	}{
		"without RetryFor":     {&recorder{concurrency: 20}, 20},
		"with RetryFor":        {&recorder{retryFor: time.Hour, concurrency: 20}, 20},
		"default of a key":     {&recorder{retryFor: time.Hour, retryKey: oneKey}, 4},
		"below that default":   {&recorder{retryFor: time.Hour, retryKey: oneKey, concurrency: 1}, 1},
		"large KeyConcurrency": {&recorder{retryFor: time.Hour, retryKey: oneKey, keyConcurrency: 70}, 70},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newPartitionedFixture(t, 1)
			events := tc.want + 5
			var shipped []logtest.Command
			for i := range events {
				shipped = append(shipped, logtest.One(fmt.Sprint("s", i), &orderv1.OrderShipped{}))
			}

			f.log.Append(t, "order", shipped...)

			begun := make(chan struct{}, events)
			tc.recorder.hangs = func(context.Context, string) error {
				begun <- struct{}{}
				<-t.Context().Done()
				return nil
			}
			f.start(tc.recorder, consumers.Start)
			poll.Until(t, "the calls begin", func() bool { return len(begun) >= tc.want })
			assert.Len(t, begun, tc.want)
		})
	}
}

func TestASkippedEventDoesNotReleaseItsKey(t *testing.T) {
	p := newProvider(t)
	p.failKey("bad1", "bad2", "bad3")
	p.change(func() { p.outage = consumers.ErrSkip })
	p.ship("expired")
	p.takeCalls()

	p.advance(time.Minute)
	require.Contains(t, p.takeCalls(), "expired")
	assert.Len(t, p.failingKeys(), 1)

	p.advance(time.Minute)
	assert.NotContains(t, p.takeCalls(), "expired", "the skipped event is done")
}

func TestAKeyFailsAgainIfOnlyOneProbeSucceeds(t *testing.T) {
	p := newProvider(t)
	p.failKey("bad1", "bad2", "bad3")
	p.ship("a")
	require.Empty(t, p.takeCalls())
	p.advance(time.Minute)
	p.awaitHandled("a/1")
	p.takeCalls()

	p.ship("bad4", "bad5", "bad6")
	poll.Until(t, "the key fails anew", func() bool {
		keys := p.failingKeys()
		return len(keys) == 1 && keys[0].Probes == 0
	})
}
