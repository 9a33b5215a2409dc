package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

// command is one transaction of two round trips. The first locks and reads the order's row, which is also its snapshot.
// The second appends the event, copies it to the outbox, writes the row, and commits.
type command struct {
	id, order string
	at        time.Time
	body      proto.Message
}

// A new order has no row to lock, so the primary key of the events rejects a concurrent first command. Their unique
// index rejects a repeated command.
const appendEvent = `WITH appended AS (INSERT INTO peer.events VALUES ($1, $2, $3, $4, $5, $6) RETURNING *)
	INSERT INTO peer.outbox SELECT * FROM appended`

// execute returns the state of the order after the command. A rejection is an error.
func (c command) execute(ctx context.Context, db *pgxpool.Pool) (*orderv1.OrderState, error) {
	conn, err := db.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()

	order, err := c.beginAndLock(ctx, conn)
	if err == nil {
		err = c.decideAndCommit(ctx, conn, order)
	}
	if err != nil {
		_, _ = conn.Exec(ctx, "ROLLBACK") // If this fails, the pool closes the connection.
		return nil, err
	}

	return &order.State, nil
}

func (c command) beginAndLock(ctx context.Context, conn *pgxpool.Conn) (*shop.Order, error) {
	order := &shop.Order{ID: c.order}
	var b pgx.Batch
	b.Queue("BEGIN")
	b.Queue(`SELECT version, state FROM peer.orders WHERE id = $1 FOR UPDATE`, c.order).QueryRow(func(r pgx.Row) error {
		var state []byte
		err := r.Scan(&order.Version, &state)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil // Any error would make pgx discard the prepared statements.
		}
		if err != nil {
			return err
		}

		return protojson.Unmarshal(state, &order.State)
	})

	return order, conn.SendBatch(ctx, &b).Close()
}

func (c command) decideAndCommit(ctx context.Context, conn *pgxpool.Conn, order *shop.Order) error {
	d := order.Decide(c.id, c.at, c.body)
	if d.Event == nil {
		return fmt.Errorf("rejected: %s", d.Code)
	}

	order.Apply(d)
	var list shop.List
	if err := list.Add(order); err != nil {
		return err
	}

	var b pgx.Batch
	b.Queue(appendEvent, c.order, d.Version, shop.TypeOf(d.Event), c.at, setup.Must(proto.Marshal(d.Event)), c.id)
	list.Queue(&b)
	b.Queue("COMMIT")

	return conn.SendBatch(ctx, &b).Close()
}
