// Command watermill is the pipeline on Watermill's cqrs component and watermill-kafka. Watermill keeps no state, so
// PostgreSQL does: a handler loads the order, commits the event and the order's row together, and then publishes the
// event and the outcome. Each partition has one message in flight at a time, so SQL cannot be batched, and only more
// partitions add concurrency.
//
// It delivers events at least once. See benchmarks/README.md.
package main

import (
	"context"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
)

func main() {
	ctx := context.Background()
	s := setup.Parse()
	logger := watermill.NewStdLogger(false, false)

	// Commits wait for the disk, because the decisions are made against these tables.
	config := setup.Must(pgxpool.ParseConfig(s.Postgres))
	config.MaxConns = int32(s.Partitions)
	db := setup.Must(pgxpool.NewWithConfig(ctx, config))

	publisher := setup.Must(kafka.NewPublisher(kafka.PublisherConfig{
		Brokers: s.Brokers, OverwriteSaramaConfig: setup.Sarama("producer"),
		Marshaler: kafka.NewWithPartitioningMarshaler(func(_ string, m *message.Message) (string, error) {
			return orderID(m.Context()), nil
		}),
	}, logger))
	h := &handler{Settings: s, db: db, publisher: publisher}

	// A cqrs.CommandProcessor would give each type of command a subscriber of its own, so a payment could overtake its
	// order. A group of handlers has one subscriber, and keeps the order of a partition.
	router := setup.Must(message.NewRouter(message.RouterConfig{}, logger))
	processor := setup.Must(cqrs.NewEventGroupProcessorWithConfig(router, cqrs.EventGroupProcessorConfig{
		Marshaler: cloudEvents{}, AckOnUnknownEvent: true,
		GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) {
			return s.Name("commands"), nil
		},
		SubscriberConstructor: func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return kafka.NewSubscriber(kafka.SubscriberConfig{
				Brokers: s.Brokers, OverwriteSaramaConfig: setup.Sarama("decide"),
				ConsumerGroup: s.Name("decide"), Unmarshaler: kafka.DefaultMarshaler{},
			}, logger)
		},
	}))
	setup.Check(processor.AddHandlersGroup("orders",
		cqrs.NewGroupEventHandler(func(ctx context.Context, c *orderv1.PlaceOrder) error { return h.handle(ctx, c) }),
		cqrs.NewGroupEventHandler(func(ctx context.Context, c *orderv1.PayOrder) error { return h.handle(ctx, c) })))
	setup.Check(router.Run(ctx))
}

// cloudEvents finds the type of a message in the header that cqrsflow's commands have.
type cloudEvents struct{ cqrs.ProtoMarshaler }

func (cloudEvents) Name(v any) string                         { return shop.TypeOf(v.(proto.Message)) }
func (cloudEvents) NameFromMessage(m *message.Message) string { return m.Metadata.Get("ce_type") }

// orderID returns the key of the command that is being handled.
func orderID(ctx context.Context) string {
	key, _ := kafka.MessageKeyFromCtx(ctx)

	return string(key)
}
