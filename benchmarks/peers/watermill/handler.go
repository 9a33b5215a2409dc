package main

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
)

// handler decides commands against the tables.
type handler struct {
	setup.Settings
	db        *pgxpool.Pool
	publisher message.Publisher
}

// handle decides a command. It is delivered again after an error or a crash, and its records are then published again.
// So the topic of the commands does the work of an outbox.
func (h *handler) handle(ctx context.Context, command proto.Message) error {
	order, err := h.load(ctx, orderID(ctx))
	if err != nil {
		return err
	}

	id := cqrs.OriginalMessageFromCtx(ctx).Metadata.Get("ce_id")
	d, known := order.Known(id)
	if !known {
		at, _ := kafka.MessageTimestampFromCtx(ctx)
		d = order.Decide(id, at, command)
		order.Apply(d)
		if err := h.save(ctx, order, d, at); err != nil {
			return err
		}
	}

	// Publish waits for the brokers, so the two records are sent at the same time.
	outcome := make(chan error)
	go func() { outcome <- h.publish(ctx, "outcomes", []byte(d.Code), d.OutcomeHeaders()) }()
	if d.Event != nil {
		err = h.publish(ctx, "events", setup.Must(proto.Marshal(d.Event)), d.EventHeaders())
	}

	return errors.Join(err, <-outcome)
}

func (h *handler) load(ctx context.Context, id string) (*shop.Order, error) {
	rows, _ := h.db.Query(ctx, `SELECT version, command, '', type, data FROM peer.events WHERE stream = $1
		UNION ALL SELECT version, command, code, '', NULL FROM peer.rejections WHERE stream = $1 ORDER BY 1`, id)

	var (
		d         shop.Decision
		eventType string
		data      []byte
	)
	order := &shop.Order{ID: id}
	_, err := pgx.ForEachRow(rows, []any{&d.Version, &d.Command, &d.Code, &eventType, &data}, func() (err error) {
		d.Event, err = shop.Decode(eventType, data)
		order.Apply(d)

		return err
	})

	return order, err
}

// save writes a decision in one transaction and one round trip. The key of peer.events stops a second writer.
func (h *handler) save(ctx context.Context, order *shop.Order, d shop.Decision, at time.Time) error {
	var b pgx.Batch
	if d.Event != nil {
		var history shop.History
		history.Add(order.ID, d.Version, shop.TypeOf(d.Event), at, setup.Must(proto.Marshal(d.Event)), d.Command)
		history.Queue(&b)

		var list shop.List
		if err := list.Add(order); err != nil {
			return err
		}
		list.Queue(&b)
	} else {
		b.Queue(`INSERT INTO peer.rejections VALUES ($1, $2, $3, $4)`, order.ID, d.Command, d.Version, d.Code)
	}

	return h.db.SendBatch(ctx, &b).Close()
}

func (h *handler) publish(ctx context.Context, kind string, value []byte, headers map[string]string) error {
	m := message.NewMessageWithContext(ctx, orderID(ctx)+"/"+headers["ce_causationid"], value)
	m.Metadata = headers

	return h.publisher.Publish(h.Name(kind), m)
}
