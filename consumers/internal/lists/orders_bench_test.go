//go:build integration || full

package lists_test

import (
	"fmt"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// BenchmarkOrders projects orders of the sample shop, each placed and then paid in the same batch.
func BenchmarkOrders(b *testing.B) {
	url := pgtest.URL(b)
	p := lists.Projection(enginetest.List(b, "order"))
	if err := postgres.Migrate(b.Context(), postgres.Config{URL: url}, p.Model); err != nil {
		b.Fatal(err)
	}

	store, err := postgres.Open(b.Context(), postgres.Config{URL: url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	defer store.Close()
	sink, err := store.Sink(p.Model, 1)
	if err != nil {
		b.Fatal(err)
	}

	part := readmodel.Partition{Aggregate: "order", Source: readmodel.Events, TopicID: [16]byte{7}}
	session, err := sink.Open(b.Context(), part)
	if err != nil {
		b.Fatal(err)
	}

	const n = 2500
	orders := 0
	at := readmodel.Checkpoint{}
	b.ReportAllocs()
	for b.Loop() {
		batch := &readmodel.Batch{
			Partition: part,
			From:      at,
			To: readmodel.Checkpoint{
				TopicID: part.TopicID, Next: at.Next + 2*n,
				CommandOffset: at.Next + 2*n - 1,
			},
		}
		usd := &typev1.Money{Amount: "11.77", Currency: "USD"}
		for v := event.Version(1); v <= 2; v++ {
			for i := range n {
				e := event.Recorded{
					Envelope: event.Envelope{
						Aggregate:    "order",
						Stream:       event.StreamID(fmt.Sprintf("cdnow-%d", orders+i)),
						Version:      v,
						Offset:       at.Next + int64(len(batch.Events)),
						Time:         began,
						RecordedTime: began,
					},
				}
				customer := fmt.Sprintf("cdnow-%05d", (orders+i)%23570)
				if v == 1 {
					e.Body = &orderv1.OrderPlaced{
						Customer: customer,
						Total:    usd,
						PlacedAt: timestamppb.New(began),
						Lines:    []*orderv1.LineItem{{Sku: "cd", Name: "CD", Quantity: 1, Total: usd}},
					}
				} else {
					e.Body = &orderv1.OrderPaid{
						Customer: customer,
						Total:    usd,
						Units:    1,
						PaidAt:   timestamppb.New(began),
					}
				}

				batch.Events = append(batch.Events, e)
			}
		}

		if err := session.Apply(b.Context(), batch); err != nil {
			b.Fatal(err)
		}

		at, orders = batch.To, orders+n
	}

	b.ReportMetric(float64(orders)/b.Elapsed().Seconds(), "rows/s")
}
