//go:build integration || full

package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// BenchmarkAwait measures how long a single caller waits for a reactor's follow-up command in another stream: from
// paying an order until the purchase is recorded in the customer's stream.
func BenchmarkAwait(b *testing.B) {
	containers.Require(b)
	s := harness.NewSystem(b, harness.Servers{
		Brokers:  containers.Kafka(b).Brokers[0],
		Postgres: containers.Postgres(b).URL,
	})
	for _, role := range []string{"command", "react"} {
		r := s.Serve(b, role)
		r.AwaitReady(b)
	}

	publisher, err := producerserver.NewPublisher(b.Context(), producerserver.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(s.Brokers)},
		Prefix:     s.Prefix,
		Aggregates: []string{"order", "customer"},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer publisher.Close()
	var took []time.Duration
	pay := func(n int) time.Duration {
		c := wire.Command{Stream: event.StreamID(fmt.Sprint("o-", n)), Type: "order.v1.PlaceOrder"}
		placed, err := publisher.Do(b.Context(), c, "order", record.JSON,
			[]byte(`{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`))
		if err != nil || placed.Kind != event.Accepted {
			b.Fatalf("place: %+v, %v", placed, err)
		}

		c.Type = "order.v1.PayOrder"
		began := time.Now()
		_, last, err := publisher.Await(b.Context(), c, "order", record.JSON, []byte("{}"), transport.Until{
			Events: []string{"customer.v1.PurchaseRecorded"},
		})
		if err != nil || last.Aggregate != "customer" {
			b.Fatalf("pay: %+v, %v", last, err)
		}

		return time.Since(began)
	}
	n := 0
	for ; n < 200; n++ { // new servers compile their code
		pay(n)
	}

	for b.Loop() {
		took = append(took, pay(n))
		n++
	}

	report(b, "await", took)
}
