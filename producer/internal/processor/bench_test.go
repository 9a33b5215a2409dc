package processor

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

// BenchmarkTransaction measures the processor's work per command of the sample shop, without Kafka: deciding, encoding,
// and moving batches into the local store. A tenth of the commands' orders are not paid yet.
func BenchmarkTransaction(b *testing.B) {
	const batch = 1000
	typ, err := aggregates.TypeOf(order.Aggregate)
	if err != nil {
		b.Fatal(err)
	}

	pool := store.NewPool(64<<20, 24*time.Hour, quiet)
	defer pool.Close()
	s, err := pool.Open(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}

	cfg, err := Config{Kafka: []kgo.Opt{}, Types: []*aggregates.Type{typ}, Dir: "x"}.withDefaults()
	_ = err // no brokers are needed
	topics := topology.TopicsOf("bench", typ.Name)
	p := &partition{
		typ: typ, topics: topics, count: 1, limits: cfg.limits(), store: s,
		cache: newCache(&budget{bytes: 8 << 20}), cp: store.Checkpoint{LastAppend: -1},
	}
	p.round.beganAt = time.Now()
	defer func() { _ = p.close() }()
	w := commandHandler{enc: &encoder{}}
	offset := int64(0)
	w.emit = func(r *kgo.Record) { r.Offset = offset; offset++ }
	r := rand.New(rand.NewPCG(1, 2))
	records := make([]*kgo.Record, 0, batch)
	placed, paid := 0, 0
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		if len(records) < batch {
			id, c := paid, proto.Message(&orderv1.PayOrder{})
			if 10*(placed-paid) > n {
				paid++
			} else {
				place := &orderv1.PlaceOrder{Customer: "ann"}
				for i := range 1 + r.IntN(3) {
					place.Lines = append(place.Lines, &orderv1.Line{
						Sku:      fmt.Sprintf("sku-%d-%d", i, r.IntN(10_000)),
						Name:     "maple harbor",
						Quantity: int32(1 + r.IntN(4)),
						Price:    &typev1.Money{Amount: fmt.Sprintf("%d.50", r.IntN(100)), Currency: "USD"},
					})
				}

				id, c = placed, place
				placed++
			}

			body, err := proto.Marshal(c)
			if err != nil {
				b.Fatal(err)
			}

			records = append(records, &kgo.Record{
				Topic:  topics.Commands,
				Offset: int64(n),
				Key:    fmt.Appendf(nil, "order-%d", id),
				Value:  body,
				Headers: []kgo.RecordHeader{
					{Key: "ce_id", Value: fmt.Appendf(nil, "%032d", n)},
					{Key: "ce_type", Value: []byte(codec.Name(c))},
					{Key: "content-type", Value: []byte(codec.ContentTypeProtobuf)},
				},
			})
			continue
		}

		p.begin()
		now := time.Now()
		if err := p.advanceRound(now, 500, w.emit); err != nil {
			b.Fatal(err)
		}

		err := p.store.WithRandomReads(func() error {
			for _, rec := range records {
				if o, err := w.handle(p, rec, now); err != nil || o.Kind != event.Accepted {
					b.Fatal(o, err)
				}
			}

			return nil
		})
		if err := errors.Join(err, p.commit()); err != nil {
			b.Fatal(err)
		}

		w.enc.Reset()
		records = records[:0]
	}
}
