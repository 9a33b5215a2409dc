//go:build full

// Package takeover_test measures how long callers wait while one of two command processors dies, freezes or restarts:
//
//	go test -tags full ./integration/takeover -v
//
// CQRSFLOW_EVENTS sets how many events the log has before that. Then the test waits until the processors have written
// snapshots, as they would have while the log grew.
package takeover_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka())
	harness.Clean()
}

const order = `{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`

// shop is a system with two command processors, and a publisher of orders.
type shop struct {
	*harness.System
	// t is the current subtest. Processes that must outlive it belong to parent.
	t, parent  *testing.T
	publisher  *producerserver.Publisher
	processors [2]*harness.Role
	orders     atomic.Int64
	// perSecond is how many commands each partition gets in a second.
	perSecond int64
}

// place places a new order in the partition, and calls done with the time that the outcome took.
func (s *shop) place(ctx context.Context, partition int32, done func(took time.Duration)) event.StreamID {
	id := event.StreamID(fmt.Sprint("o", s.orders.Add(1)))
	for topology.PartitionOf(id, harness.Partitions) != partition {
		id = event.StreamID(fmt.Sprint("o", s.orders.Add(1)))
	}

	began := time.Now()
	err := s.publisher.Enqueue(ctx, wire.Command{
		Stream: id,
		Type:   "order.v1.PlaceOrder",
	}, "order", record.JSON, []byte(order), func(o wire.Outcome, err error) {
		if err != nil || o.Kind != event.Accepted {
			s.t.Errorf("%s: got %+v, %v; want an accepted command", id, o, err)
		}

		done(time.Since(began))
	})
	if err != nil {
		s.t.Errorf("%s: %v", id, err)
	}

	return id
}

// traffic is a steady stream of orders to all partitions.
type traffic struct {
	*shop
	rounds atomic.Int64 // in each, every partition gets an order
	placed []event.StreamID
	stop   context.CancelFunc
	sender sync.WaitGroup

	mu   sync.Mutex
	took []time.Duration
}

func (s *shop) begin() *traffic {
	ctx, stop := context.WithCancel(s.t.Context())
	f := &traffic{shop: s, stop: stop}
	f.sender.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(s.perSecond))
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}

			for p := range int32(harness.Partitions) {
				f.placed = append(f.placed, s.place(s.t.Context(), p, func(took time.Duration) {
					f.mu.Lock()
					defer f.mu.Unlock()
					f.took = append(f.took, took)
				}))
			}

			f.rounds.Add(1)
		}
	})
	return f
}

// continueFor waits until the traffic has gone on for some more seconds.
func (f *traffic) continueFor(seconds int64) {
	f.t.Helper()
	until := f.rounds.Load() + seconds*f.perSecond
	poll.Eventually(f.t, harness.Timeout+time.Duration(seconds)*time.Second, "the traffic goes on", func() error {
		if n := f.rounds.Load(); n < until {
			return fmt.Errorf("%d of %d rounds", n, until)
		}

		return nil
	})
}

// end ends the traffic, waits for all outcomes, and checks that each order was placed once.
func (f *traffic) end() (took []time.Duration) {
	f.t.Helper()
	f.stop()
	f.sender.Wait()
	poll.Eventually(f.t, harness.Timeout, "every command has an outcome", func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		took = f.took
		if len(took) < len(f.placed) {
			return fmt.Errorf("%d of %d", len(took), len(f.placed))
		}

		return nil
	})
	events := map[event.StreamID]int{}
	client := f.Kafka(f.t)
	topic := f.Topic("order.events")
	ends, err := kafkaclient.Complete(kadm.NewClient(client).ListEndOffsets(f.t.Context(), topic))
	if err != nil {
		f.t.Fatal(err)
	}

	for p := range int32(harness.Partitions) {
		end, _ := ends.Lookup(topic, p)
		span := partitionlog.Span{Topic: topic, Partition: p, To: end.Offset}
		if err := partitionlog.Read(f.t.Context(), client, span, nil,
			func(r *kgo.Record) error {
				if !bytes.HasPrefix(r.Key, []byte("o-")) { // these are the orders of Fill
					events[event.StreamID(r.Key)]++
				}

				return nil
			}); err != nil {
			f.t.Fatal(err)
		}
	}

	for _, id := range f.placed {
		if events[id] != 1 {
			f.t.Errorf("order %s has %d events", id, events[id])
		}
	}

	return took
}

func (s *shop) signal(r *harness.Role, what syscall.Signal) {
	s.t.Helper()
	if err := syscall.Kill(r.PID(), what); err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) kill(r *harness.Role) {
	s.t.Helper()
	if err := r.Kill9(); err != nil {
		s.t.Fatal(err)
	}
}

// warmUp places some orders, because a new broker's first transactions take seconds.
func (s *shop) warmUp() {
	s.t.Helper()
	const orders = 1000
	var completed atomic.Int64
	for n := range orders {
		s.place(s.t.Context(), int32(n%harness.Partitions), func(time.Duration) { completed.Add(1) })
	}

	poll.Eventually(s.t, harness.Timeout, "the orders are placed", func() error {
		if n := completed.Load(); n < orders {
			return fmt.Errorf("%d of %d", n, orders)
		}

		return nil
	})
}

// open starts two processors with the given flags, and connects the publisher. It first fills the log with the given
// number of events.
func open(t *testing.T, events int, flags ...string) *shop {
	containers.Require(t)
	const memoryLimit = "GOMEMLIMIT=614MiB" // as in a container with the chart's limit
	system := harness.NewSystem(t, harness.Servers{Brokers: containers.Kafka(t).Brokers[0]}, memoryLimit)
	s := &shop{t: t, parent: t, System: system, perSecond: 10}
	if events > 0 {
		s.Fill(t, harness.Partitions, events/2)
	}

	for i := range s.processors {
		s.processors[i] = s.Serve(t, "command", flags...)
	}

	var err error
	if s.publisher, err = producerserver.NewPublisher(t.Context(), producerserver.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(s.Brokers)},
		Prefix:     s.Prefix,
		Aggregates: []string{"order"},
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.publisher.Close)
	s.awaitReady()
	if events >= 2*100_000*harness.Partitions { // then each has more than processor.snapshot_events
		began := time.Now()
		ctx, stop := context.WithTimeout(t.Context(), 4*harness.Timeout)
		defer stop()
		if err := s.AwaitSnapshots(ctx, t, harness.Partitions, context.Cause); err != nil {
			t.Fatal(err)
		}

		t.Logf("the snapshots took %.0f s", time.Since(began).Seconds())
	}

	return s
}

// awaitReady waits until both processors have read the log, and serve their shares of the partitions.
func (s *shop) awaitReady() {
	s.t.Helper()
	for _, r := range s.processors {
		poll.Eventually(s.t, 10*harness.Timeout, "the processor is ready", func() error {
			response, err := harness.Request(s.t.Context(), http.MethodGet, r.Ops+"/readyz", "")
			if err == nil && response.Status != http.StatusOK {
				err = errors.New(response.String())
			}

			return err
		})
	}

	harness.AwaitBalanced(s.t, s.processors[:]...)
}

// configuredEvents returns the value of CQRSFLOW_EVENTS, or 0.
func configuredEvents(t *testing.T) int {
	text := os.Getenv("CQRSFLOW_EVENTS")
	if text == "" {
		return 0
	}

	n, err := strconv.Atoi(text)
	if err != nil || n < 2 {
		t.Fatalf("CQRSFLOW_EVENTS is %q; it must be a number of events", text)
	}

	return n
}

// The processors are killed, frozen and restarted at random, for minutes. Nothing is lost, repeated or reordered.
func TestFaultsAtRandom(t *testing.T) {
	s := open(t, 0, "--data", t.TempDir())
	r, f := faults.Random(t), s.begin()
	for ended := time.After(10 * time.Minute); ; {
		select {
		case <-ended:
			harness.AwaitBalanced(s.t, s.processors[:]...)
			took := f.end()
			t.Logf("%d orders; the slowest response took %v", len(took), slices.Max(took))
			l, err := validate.ReadLog(t.Context(), s.Target)
			if err == nil {
				err = l.Check()
			}
			if err != nil {
				t.Error(err)
			}

			return
		default:
		}

		p, wait := s.processors[r.IntN(2)], r.Int64N(12)
		what := r.IntN(3)
		t.Logf("%s %s for %d s", p.Name, [...]string{"killed", "frozen", "stopped"}[what], wait)
		switch what {
		case 0:
			s.kill(p)
			f.continueFor(wait)
			p.Start(t)
		case 1:
			s.signal(p, syscall.SIGSTOP)
			f.continueFor(wait)
			s.signal(p, syscall.SIGCONT)
		default:
			// A process that is stopped before it has started ends with an error.
			poll.Eventually(t, harness.Timeout, p.Name+" has started", func() error {
				a, err := harness.Request(t.Context(), http.MethodGet, p.Ops+"/startupz", "")
				if err == nil && a.Status != http.StatusOK {
					err = errors.New(a.String())
				}

				return err
			})
			p.Terminate(t)
			f.continueFor(wait)
			p.Start(t)
		}

		f.continueFor(r.Int64N(8))
	}
}

// The processors share their data directory, as on one host.
func TestSlowestAnswer(t *testing.T) {
	events := configuredEvents(t)
	restart := 500 * time.Millisecond
	frozen := int64(15)
	if events > 0 {
		restart = 3 * time.Second
		frozen = 60
	}

	s := open(t, events, "--data", t.TempDir())
	s.warmUp()
	first, second := s.processors[0], s.processors[1]
	for _, c := range []struct {
		what string
		// goal is how long the slowest response may take on an idle machine. A response that takes longer than most
		// indicates a defect, even on a busy machine.
		goal, most time.Duration
		fault      func(*traffic)
	}{
		// If the processor's death were not detected, its partitions would wait for the session timeout of 10 s.
		{"one is killed", 3 * time.Second, 9 * time.Second, func(f *traffic) {
			s.kill(first)
			f.continueFor(15)
			first.Start(t)
		}},
		{"both are killed in turn, every 9 s", 8 * time.Second, 30 * time.Second, func(f *traffic) {
			for i := range 4 {
				s.kill(s.processors[i%2])
				s.processors[i%2].Start(t)
				f.continueFor(9)
			}
		}},
		{fmt.Sprintf("one is frozen for %d s", frozen), 12 * time.Second, 30 * time.Second, func(f *traffic) {
			s.signal(first, syscall.SIGSTOP)
			f.continueFor(frozen)
			s.signal(first, syscall.SIGCONT)
		}},
		{"both are restarted, one after the other", restart, 9 * time.Second, func(f *traffic) {
			for _, r := range []*harness.Role{first, second} {
				r.Terminate(t)
				r.Start(t)
				harness.AwaitBalanced(s.t, s.processors[:]...)
				f.continueFor(2) // a rolling update waits until the new process is ready
			}
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			s.t = t
			f := s.begin()
			f.continueFor(3)
			c.fault(f)
			harness.AwaitBalanced(s.t, s.processors[:]...)
			f.continueFor(3)
			took := f.end()
			slices.Sort(took)
			slowest := took[len(took)-1]
			t.Logf("the slowest of %d responses took %.2f s (goal: %v), half of them at most %.1f ms, %d more than 1 s",
				len(took), slowest.Seconds(), c.goal,
				took[len(took)/2].Seconds()*1000, len(took)-sortedUpTo(took, time.Second))
			if slowest > c.most {
				t.Errorf("a response took %v", slowest)
			}
		})
	}
}

// sortedUpTo returns how many of the sorted durations are at most d.
func sortedUpTo(sorted []time.Duration, d time.Duration) int {
	n, _ := slices.BinarySearch(sorted, d+1)
	return n
}
