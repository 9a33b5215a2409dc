package integration_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/containers"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// BenchmarkVisible measures how long it takes until a command's effect is visible in SQL, from when the command is sent, at
// a constant number of commands per second, whether or not earlier ones have been answered.
func BenchmarkVisible(b *testing.B) {
	containers.Require(b)
	s := harness.NewSystem(b, harness.Servers{Brokers: containers.Kafka(b).Brokers[0], Postgres: containers.Postgres(b).URL})
	for _, role := range []string{"command", "project"} {
		r := s.Serve(b, role)
		r.AwaitReady(b)
	}
	pool, err := pgxpool.New(b.Context(), s.Postgres)
	if err != nil {
		b.Fatal(err)
	}
	defer pool.Close()
	waiter, err := reads.NewWaiter(reads.WaiterConfig{Pool: pgschema.DB{Pool: pool, Names: pgschema.Names{Prefix: s.Prefix}}})
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	var running, waiting sync.WaitGroup
	running.Go(func() { _ = waiter.Run(ctx) }) // its error is that of ctx
	defer running.Wait()
	defer stop()
	publisher, err := producer.NewPublisher(ctx, producer.PublisherConfig{Kafka: []kgo.Opt{kgo.SeedBrokers(s.Brokers)}, Prefix: s.Prefix, Aggregates: []string{"order"}})
	if err != nil {
		b.Fatal(err)
	}
	defer publisher.Close()
	orders := reads.Model{Name: "orders", Aggregates: []string{"order"}}
	n := 0
	// run sends commands at a constant rate until more returns false. It returns how long each took until its answer, and until
	// its effect was visible.
	run := func(b *testing.B, rate int, more func() bool) (answered, visible []time.Duration) {
		var mu sync.Mutex
		began := time.Now()
		for i := 0; more(); i, n = i+1, n+1 {
			due := began.Add(time.Duration(i) * time.Second / time.Duration(rate))
			time.Sleep(time.Until(due)) // the rate is the subject
			waiting.Add(1)
			err := publisher.Enqueue(ctx, event.Command{Stream: event.StreamID(fmt.Sprint("o-", n)), Type: "order.v1.PlaceOrder"}, "order", record.JSON,
				[]byte(`{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`), func(o event.Outcome, err error) {
					answer := time.Since(due)
					go func() {
						defer waiting.Done()
						if err == nil {
							_, err = waiter.Wait(ctx, orders, []event.Position{o.Position})
						}
						if err != nil {
							b.Error(err)
						}
						mu.Lock()
						defer mu.Unlock()
						answered, visible = append(answered, answer), append(visible, time.Since(due))
					}()
				})
			if err != nil {
				b.Fatal(err)
			}
		}
		waiting.Wait()
		return answered, visible
	}
	run(b, 1000, func() bool { return n < 40_000 }) // new servers compile their code, and need both cores for it
	for _, rate := range []int{250, 1000} {
		b.Run(fmt.Sprint(rate), func(b *testing.B) {
			answered, visible := run(b, rate, b.Loop)
			report(b, "answered", answered)
			report(b, "visible", visible)
		})
	}
}

// report reports the median and the 99th percentile in place of the time of an iteration.
func report(b *testing.B, what string, took []time.Duration) {
	b.Helper()
	slices.Sort(took)
	for _, p := range []int{50, 99} {
		b.ReportMetric(float64(took[p*(len(took)-1)/100].Microseconds())/1000, fmt.Sprintf("%s-p%d-ms", what, p))
	}
	b.ReportMetric(0, "ns/op")
}
