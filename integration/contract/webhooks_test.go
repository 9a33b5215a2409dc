//go:build integration || full

package contract_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The subscriber "webhooks" calls the endpoint of each booking's guest.
var webhooks = consumer{"webhooks", "subscriber"}

const (
	brokenEndpoint  = "webhooks/broken"
	healthyEndpoint = "webhooks/healthy"
	eventsPerStream = 10
)

// webhookSystem has no consumer of the contract, and records the deliveries.
type webhookSystem struct {
	*system
	// healthy receives a value for each delivery to the healthy endpoint.
	healthy chan struct{}

	mu sync.Mutex
	// delivered contains the IDs of the events that the broken endpoint has got, in order.
	delivered []string
}

func newWebhookSystem(t testing.TB) *webhookSystem {
	s := &webhookSystem{system: newStoppedSystem(t), healthy: make(chan struct{}, 1000)}
	for _, c := range allConsumers {
		s.without = append(s.without, c.name)
	}

	s.functions.observe(func(c call) {
		if c.consumer == healthyEndpoint {
			s.healthy <- struct{}{}
			return
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		s.delivered = append(s.delivered, c.input)
	})
	s.start()
	return s
}

// deliverOne returns the time from a command to the call of the healthy endpoint.
func (s *webhookSystem) deliverOne() time.Duration {
	for len(s.healthy) > 0 { // a crash repeats calls
		<-s.healthy
	}

	began := time.Now()
	s.post(s.t, "/v1/bookings/healthy/book", `{"guestId": "healthy"}`)
	select {
	case <-s.healthy:
	case <-time.After(harness.Timeout):
		require.Fail(s.t, "the healthy endpoint is not called")
	}

	return time.Since(began)
}

// book appends eventsPerStream events to each of the streams from first up to end.
func (s *webhookSystem) book(guest string, first, end int) error {
	var callers errgroup.Group
	callers.SetLimit(16)
	for stream := first; stream < end; stream++ {
		callers.Go(func() (err error) {
			for i := 0; i < eventsPerStream && err == nil; i++ {
				err = s.tryPost(fmt.Sprintf("/v1/bookings/%s%d/book", guest, stream), `{"guestId": "`+guest+`"}`)
			}

			return err
		})
	}

	return callers.Wait()
}

func (s *webhookSystem) awaitWaiting(events int) {
	s.awaitStatus(s.t, webhooks.name, fmt.Sprint(events, " events wait"), func(got status) bool {
		return got.Waiting == events && got.Lag == 0 && got.DeadLetters == 0
	})
}

// liveHeap returns the bytes that the process uses after a garbage collection.
func (s *webhookSystem) liveHeap() float64 {
	_, err := harness.Request(s.t.Context(), "GET", s.Ops+"/debug/pprof/heap?gc=1", "")
	require.NoError(s.t, err)
	bytes, err := s.readMetric("go_memstats_heap_alloc_bytes")
	require.NoError(s.t, err)
	return bytes
}

func TestOneEndpointHangs(t *testing.T) {
	testmode.RequireFull(t)
	t.Parallel()
	const streams = 1000

	s := newWebhookSystem(t)
	s.functions.behave(brokenEndpoint, hang)
	require.NoError(t, s.book("broken", 0, streams))
	s.deliverOne()
	s.awaitWaiting(streams * eventsPerStream)
	assert.Contains(t, s.Do(t, "GET", "/v1/pipeline/jobs?stream=booking/broken49", "").String(),
		`"key":"broken"`, "an operator sees why one stream waits")

	require.NoError(t, s.process.Kill9())
	s.start()
	s.deliverOne()
	s.awaitWaiting(streams * eventsPerStream)

	s.restoreBackup()
	s.deliverOne()
	s.awaitWaiting(streams * eventsPerStream)

	s.functions.behave(brokenEndpoint, succeed)
	s.awaitWaiting(0)

	s.mu.Lock()
	defer s.mu.Unlock()
	byStream := map[string][]string{}
	for _, id := range s.delivered {
		stream, version, _ := strings.Cut(id, "/")
		byStream[stream] = append(byStream[stream], version)
	}

	require.Len(t, byStream, streams)
	for stream, versions := range byStream {
		require.Equal(t, strings.Fields("1 2 3 4 5 6 7 8 9 10"), versions, stream)
	}
}

// BenchmarkOneEndpointHangs compares the median time of a healthy endpoint's deliveries while 10,000 events arrive for
// another endpoint, which either works or hangs. It also reports how the heap grows with the waiting events. Run it
// with
// -benchtime=1x.
func BenchmarkOneEndpointHangs(b *testing.B) {
	const rounds, streamsPerRound = 10, 100
	working, hanging := newWebhookSystem(b), newWebhookSystem(b)
	hanging.functions.behave(brokenEndpoint, hang)

	times := map[*webhookSystem][]time.Duration{}
	firstHeap := map[*webhookSystem]float64{}
	for round := range rounds {
		for _, s := range []*webhookSystem{working, hanging} {
			booked := make(chan error, 1)
			go func() { booked <- s.book("broken", round*streamsPerRound, (round+1)*streamsPerRound) }()
			for len(booked) == 0 {
				times[s] = append(times[s], s.deliverOne())
			}

			require.NoError(b, <-booked)
			if round == 0 {
				firstHeap[s] = s.liveHeap()
			}
		}
	}

	hanging.awaitWaiting(rounds * streamsPerRound * eventsPerStream)
	for name, s := range map[string]*webhookSystem{"working": working, "hanging": hanging} {
		slices.Sort(times[s])
		b.ReportMetric(times[s][len(times[s])/2].Seconds()*1000, name+"-p50-ms")
		b.ReportMetric(times[s][len(times[s])*99/100].Seconds()*1000, name+"-p99-ms")
		b.ReportMetric((s.liveHeap()-firstHeap[s])/1e6, name+"-heap-growth-MB")
	}
}

func TestAnOperatorSeesAFailingKey(t *testing.T) {
	t.Parallel()
	const series = `cqrsflow_consumer_key_failing_since_seconds` +
		`{consumer="webhooks",key="broken",kind="subscriber",stream="booking/broken0"}`

	s := newWebhookSystem(t)
	s.functions.behave(brokenEndpoint, unavailable)
	require.NoError(t, s.book("broken", 0, 1))
	require.NoError(t, s.book("broken", 1, 3))
	poll.Eventually(t, harness.Timeout, "the metric names the key and the stream", func() error {
		_, err := s.readMetric(series)
		return err
	})
	assert.Contains(t, s.must(t, "consumer", "list"), "the key broken is failing; the call for booking/broken0")
	assert.Regexp(t, `FAILING KEY.*\nbroken .*booking/broken0 .*is down`, s.must(t, "consumer", "list", webhooks.name))

	s.functions.behave(brokenEndpoint, succeed)
	s.awaitWaiting(0)
	poll.Eventually(t, harness.Timeout, "the series ends", func() error {
		if since, err := s.readMetric(series); err == nil {
			return fmt.Errorf("the key has been failing since %v", since)
		}

		return nil
	})
}

// BenchmarkOneEventFails compares the time of an endpoint's deliveries with and without an event of the same key that
// always fails. The system with that event also has an endpoint that is down, whose calls are reported.
// Run it with -benchtime=1x.
func BenchmarkOneEventFails(b *testing.B) {
	const deliveries, brokenStreams = 1000, 100
	usual, failing := newWebhookSystem(b), newWebhookSystem(b)
	failing.functions.behave("refused/1", unavailable)
	failing.post(b, "/v1/bookings/refused/book", `{"guestId": "healthy"}`)
	failing.awaitWaiting(1)

	failing.functions.behave(brokenEndpoint, unavailable)
	began := time.Now()
	require.NoError(b, failing.book("broken", 0, brokenStreams))

	var usualTimes, failingTimes []time.Duration
	for range deliveries {
		usualTimes = append(usualTimes, usual.deliverOne())
		failingTimes = append(failingTimes, failing.deliverOne())
	}

	slices.Sort(usualTimes)
	slices.Sort(failingTimes)
	for name, rank := range map[string]int{"p50": deliveries / 2, "p99": deliveries * 99 / 100} {
		b.ReportMetric(usualTimes[rank].Seconds()*1000, "usual-"+name+"-ms")
		b.ReportMetric(failingTimes[rank].Seconds()/usualTimes[rank].Seconds(), name+"-ratio")
	}

	var outageCalls int
	for stream := range brokenStreams {
		calls := failing.functions.count(call{brokenEndpoint, fmt.Sprintf("broken%d/1", stream)})
		outageCalls += calls
	}

	b.ReportMetric(float64(outageCalls), "outage-calls")
	b.ReportMetric(time.Since(began).Seconds(), "outage-s")
}
