package replay_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/cleartext"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/topology"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

var topics = topology.TopicsOf("", order.Name)

// fixture is a Kafka cluster with the topics of orders.
type fixture struct {
	t     testing.TB
	kafka []kgo.Opt
	dir   string
	// at is the time of the processor's clock; nil means the real time.
	at atomic.Pointer[time.Time]
	// signer signs the published commands; nil means that they are not signed.
	signer *signature.Signer
	// experiments are those of the processor; nil means none.
	experiments producerserver.Experiments
}

func newFixture(t testing.TB, partitions int32) *fixture {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1),
		kfake.SeedTopics(partitions, append(topics.All(), topology.TopicsOf("", "school").All()...)...),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)
	return &fixture{
		t: t,
		kafka: []kgo.Opt{
			kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics(),
			kgo.MetadataMinAge(10 * time.Millisecond),
		},
		dir: t.TempDir(),
	}
}

func (f *fixture) context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	f.t.Cleanup(cancel)
	return ctx
}

func (f *fixture) clock() time.Time {
	if at := f.at.Load(); at != nil {
		return *at
	}

	return time.Now()
}

// orders returns the aggregate type order with more variants.
func orders(_ testing.TB, more map[string]decide) *aggregates.Type {
	typ := *shoptest.Order
	for name, d := range more {
		typ.Funcs.Variants = append(slices.Clip(typ.Funcs.Variants), variant(name, d))
	}

	return &typ
}

func variant(name string, d decide) aggregates.Variant {
	return aggregates.Variant{Name: name, Decide: func(c wire.Command, body, state any) (out []any, err error) {
		events, err := d(decidertest.Command{
			CommandInfo: decider.CommandInfo(aggregates.HandlerCommandOf(&c)),
			Body:        body.(proto.Message),
		}, state.(*orderv1.OrderState))
		for _, e := range events {
			out = append(out, e)
		}

		return out, err
	}}
}

// decideDefault decides with the shop's default variant.
func decideDefault(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
	return decidertest.Decide(order.Aggregate, c, s)
}

// ordersWithDefault returns the aggregate type order with another default variant.
func ordersWithDefault(_ testing.TB, d decide) *aggregates.Type {
	typ := *shoptest.Order
	typ.Funcs.Variants = append([]aggregates.Variant{variant(order.V1, d)}, typ.Funcs.Variants[1:]...)
	return &typ
}

type decide = func(decidertest.Command, *orderv1.OrderState) ([]proto.Message, error)

// liveSystem is a running processor with a publisher.
type liveSystem struct {
	*fixture
	pub *producerserver.Publisher
}

// serve runs a processor and a publisher while it calls use.
func (f *fixture) serve(typ *aggregates.Type, use func(liveSystem)) {
	f.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	cfg := producerserver.ProcessorConfig{
		Kafka: f.kafka, Types: []*aggregates.Type{typ}, Dir: f.dir, Workers: 1, Instance: "test",
		SessionTimeout: 6 * time.Second, Logger: quiet, Cipher: cleartext.Cipher{},
		Clock: clock.Clock{Local: f.clock}, Experiments: f.experiments,
	}
	if f.signer != nil {
		cfg.Principals = f.signer.Keys
	}

	p, err := producerserver.NewProcessor(cfg)
	if err != nil {
		f.t.Fatal(err)
	}

	pub, err := producerserver.NewPublisher(f.context(), producerserver.PublisherConfig{
		Kafka:      f.kafka,
		Aggregates: []string{typ.Name},
		Logger:     quiet,
		Sign:       f.signer.Sign,
	})
	if err != nil {
		f.t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() { _ = p.Run(ctx); close(ended) }()
	defer func() { pub.Close(); stop(); <-ended }()
	use(liveSystem{f, pub})
}

// do publishes a command and waits for its outcome.
func (f liveSystem) do(id, stream string, body proto.Message) wire.Outcome {
	f.t.Helper()
	data, err := proto.Marshal(body)
	if err != nil {
		f.t.Fatal(err)
	}

	c := wire.Command{
		ID:     id,
		Stream: event.StreamID(stream),
		Type:   string(body.ProtoReflect().Descriptor().FullName()),
	}
	o, err := f.pub.Do(f.context(), c, order.Name, record.Protobuf, data)
	if err != nil {
		f.t.Fatal(err)
	}

	return o
}

func place(amount string) *orderv1.PlaceOrder {
	return &orderv1.PlaceOrder{
		Customer: "ann",
		Lines:    []*orderv1.Line{{Sku: "cd", Quantity: 1, Total: &typev1.Money{Amount: amount, Currency: "USD"}}},
	}
}

// writeHistory places n orders of 10 to 39 dollars, pays them, and tries to pay them again, which is rejected.
func (f *fixture) writeHistory(typ *aggregates.Type, n int) {
	f.t.Helper()
	f.serve(typ, func(f liveSystem) {
		for i := range n {
			id := fmt.Sprint("o-", i)
			f.do(id+"-place", id, place(fmt.Sprintf("%d.00", 10+i%30)))
			f.do(id+"-pay", id, &orderv1.PayOrder{})
			if o := f.do(id+"-again", id, &orderv1.PayOrder{}); o.Kind != event.Rejected {
				f.t.Fatalf("second payment: got the outcome %+v, want a rejection", o)
			}
		}
	})
}

// run compares two variants and returns the report.
func (f *fixture) run(typ *aggregates.Type, change ...func(*replay.Config)) *replay.Report {
	f.t.Helper()
	r, err := replay.Run(f.context(), f.config(typ, change...))
	if err != nil {
		f.t.Fatal(err)
	}

	return r
}

func (f *fixture) config(typ *aggregates.Type, change ...func(*replay.Config)) replay.Config {
	cfg := replay.Config{
		Kafka: f.kafka,
		Type:  typ,
		Metrics: append(slices.Clone([]replay.Metric{
			replay.Sum("revenue", "Revenue (paid)", order.Revenue),
			replay.Sum("orders", "Orders placed", order.Placed),
		}), replay.RejectionRate),
	}
	for _, apply := range change {
		apply(&cfg)
	}

	return cfg
}

// withShipping decides with the shop's variant v2, which charges for shipping.
func withShipping(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
	return decidertest.Decide(order.Aggregate.With(decider.DefaultVariant(order.V2)), c, s)
}
