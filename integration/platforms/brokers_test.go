//go:build full

package platforms_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// steadyLoad places 20 orders a second, without waiting for the responses to earlier orders.
type steadyLoad struct {
	mu sync.Mutex
	// waiting has the time at which each order without a response was sent.
	waiting map[string]time.Time
	placed  model.Shop
	slowest time.Duration
	slow    int
}

func (f *steadyLoad) run(ctx context.Context, t *testing.T, api string) {
	var placing sync.WaitGroup
	defer placing.Wait()
	for n, tick := 0, time.Tick(time.Second/20); ctx.Err() == nil; n++ {
		<-tick
		id, began := fmt.Sprint("o-", n), time.Now()
		f.mu.Lock()
		f.waiting[id] = began
		f.mu.Unlock()
		placing.Go(func() {
			const order = `{"customer":"ada","lines":[{"sku":"cd","quantity":1,"price":{"amount":"1.00","currency":"USD"}}]}`
			err := poll.Try(harness.Timeout, func() error {
				if t.Failed() {
					return nil
				}

				a, err := harness.Request(t.Context(), http.MethodPost, api+"/v1/orders/"+id+"/place",
					order, "Idempotency-Key: "+id, "Prefer: wait=10")
				if err == nil && a.Status != http.StatusOK {
					err = fmt.Errorf("%s: %s", id, a)
				}

				return err
			})
			if err != nil {
				t.Error(err)
			}

			f.mu.Lock()
			defer f.mu.Unlock()
			delete(f.waiting, id)
			f.placed[id] = model.Order{Customer: "ada", Status: "placed", Version: 1, Units: 1, Cents: 100}
			f.slowest = max(f.slowest, time.Since(began))
			if time.Since(began) > time.Second {
				f.slow++
			}
		})
	}
}

// awaitProgress waits until the given number of additional orders has been placed, and no order has been waiting for a
// second.
func (f *steadyLoad) awaitProgress(t *testing.T, orders int) {
	t.Helper()
	f.mu.Lock()
	orders += len(f.placed) + len(f.waiting)
	f.mu.Unlock()
	poll.Eventually(t, harness.Timeout, "orders flow", func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		for id, since := range f.waiting {
			if time.Since(since) > time.Second {
				return fmt.Errorf("%s has been waiting since %s", id, since.Format(time.TimeOnly))
			}
		}

		if len(f.placed) < orders {
			return fmt.Errorf("%d of %d", len(f.placed), orders)
		}

		return nil
	})
}

// report returns the slowest response, and how many took more than a second, since the last call.
func (f *steadyLoad) report() (slowest time.Duration, slow int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	slowest = f.slowest
	slow = f.slow
	f.slowest = 0
	f.slow = 0
	return slowest, slow
}

// watchCoordinators watches the transaction coordinators on some brokers until stop is called. stop returns the longest
// time that a coordinator spent writing the markers of one transaction. During that time, no client can read the
// transaction or begin the next one.
func watchCoordinators(t *testing.T, brokers []string) (stop func() time.Duration) {
	cl, err := kafkaclient.New(kgo.SeedBrokers(brokers...), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	longest := make(chan time.Duration, 1)
	go func() {
		defer cl.Close()
		var most time.Duration
		for since := map[string]time.Time{}; backoff.Sleep(ctx, 250*time.Millisecond) == nil; {
			now := map[string]time.Time{}
			for _, b := range cl.SeedBrokers() {
				resp, err := (&kmsg.ListTransactionsRequest{
					StateFilters:         []string{"PrepareCommit", "PrepareAbort"},
					DurationFilterMillis: -1,
				}).RequestWith(ctx, b)
				for i := 0; err == nil && i < len(resp.TransactionStates); i++ {
					id := resp.TransactionStates[i].TransactionalID
					now[id] = cmp.Or(since[id], time.Now())
					most = max(most, time.Since(now[id]))
				}
			}

			since = now
		}

		longest <- most
	}()
	return func() time.Duration { cancel(); return <-longest }
}

// Each of three brokers is killed, frozen and restarted, so that each fault hits every coordinator. Command processing
// resumes while the broker is still unavailable, all processes stay ready, and no command is lost or duplicated. The
// test logs a table of the delays.
func TestBrokersFail(t *testing.T) {
	kafka := containers.Kafka(t, containers.ThreeBrokers())
	s := harness.NewSystem(t, harness.Servers{
		Brokers:  strings.Join(kafka.Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	})
	roles := []*harness.Role{s.Serve(t, "command,react"), s.Serve(t, "project,api")}
	for _, r := range roles {
		r.AwaitReady(t)
	}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	f := &steadyLoad{waiting: map[string]time.Time{}, placed: model.Shop{}}
	running.Go(func() { f.run(ctx, t, s.API) })
	running.Go(func() {
		for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
			for _, r := range roles {
				if a, err := harness.Request(t.Context(), http.MethodGet, r.Ops+"/readyz",
					""); err != nil || a.Status != http.StatusOK {
					t.Errorf("not ready: %s, %v", a, err)
					return
				}
			}
		}
	})
	f.awaitProgress(t, 200) // until the brokers are warm
	f.report()
	f.awaitProgress(t, 400)
	slowest, slow := f.report()
	t.Logf("no fault: slowest response %.1f s, %d of 400 over a second", slowest.Seconds(), slow)
	for _, fault := range faults.BrokerFaults {
		ok := t.Run(fault.Name, func(t *testing.T) {
			for victim := range kafka.All {
				var duringFault, markers time.Duration
				began := time.Now()
				watched := sync.OnceValue(
					watchCoordinators(t, slices.Delete(slices.Clone(kafka.Brokers), victim, victim+1)))
				t.Cleanup(func() {
					if t.Failed() {
						t.Logf("broker %d: the markers of a transaction took %v", victim+1, watched())
					}
				})
				election, err := fault.Apply(ctx, kafka, victim, func() {
					f.awaitProgress(t, 40)
					duringFault, _ = f.report()
					markers = watched()
				})
				if err != nil {
					t.Fatal(err)
				}

				f.awaitProgress(t, 60)
				back, _ := f.report()
				t.Logf("%s: broker %d %s: new leaders after %.1f s, markers of a transaction %.1f s, slowest "+
					"response %.1f s; when it came back, %.1f s",
					began.Format(time.TimeOnly), victim+1, fault.Name, election.Seconds(), markers.Seconds(),
					duringFault.Seconds(), back.Seconds())
			}
		})
		if !ok {
			t.FailNow()
		}
	}

	stop()
	running.Wait()
	poll.Eventually(t, harness.Timeout, "everything is as ordered", func() error {
		return validate.Everything(t.Context(), s.Target, f.placed)
	})
}
