package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// backlog is a commands topic in which each order is placed and paid.
type backlog struct {
	*sandbox
	names  pg.Names
	orders int
	// lastOrders contains the last order of each partition.
	lastOrders []string
	// processes are the running processes, by name.
	processes map[string]*child
}

// paymentDelay is the number of orders that are placed between an order and its payment.
const paymentDelay = 1000

func publishBacklog(ctx context.Context, s *sandbox, orders int) (*backlog, error) {
	s.env.topics = topology.TopicsOf(s.env.prefix, orderType.Name)
	counts, err := s.env.partitionCounts(ctx)
	if err != nil {
		return nil, err
	}

	partitions := counts[s.env.topics.Commands]
	b := &backlog{
		sandbox:    s,
		names:      pg.Names{Prefix: s.env.prefix},
		orders:     orders,
		lastOrders: make([]string, partitions),
		processes:  map[string]*child{},
	}
	load := &traffic{environment: s.env, Commands: Commands{Run: s.Run, Count: b.commands(), Partitions: partitions}}
	load.source = b.source()
	if err := load.publish(ctx, b.commands()); err != nil {
		return nil, err
	}
	if slices.Contains(b.lastOrders, "") {
		return nil, fmt.Errorf("%w: a partition has no order; raise --orders", event.ErrConfig)
	}

	s.db.checkpoint(ctx)
	return b, nil
}

func (b *backlog) commands() int { return 2 * b.orders }

// source returns a function that generates the commands. Each order has one line and no note.
func (b *backlog) source() func() (wire.Command, proto.Message) {
	generator := shoptest.OrderGenerator{Rand: rand.New(rand.NewPCG(1, 2))}
	commandFor := func(order int, body proto.Message) (wire.Command, proto.Message) {
		stream := event.StreamID("order-" + strconv.Itoa(order))
		b.lastOrders[topology.PartitionOf(stream, int32(len(b.lastOrders)))] = string(stream)
		return wire.Command{Type: codec.Name(body), Stream: stream}, body
	}

	var placed, paid int
	return func() (wire.Command, proto.Message) {
		if placed == b.orders || placed > paid+paymentDelay {
			paid++
			return commandFor(paid, &orderv1.PayOrder{})
		}

		placed++
		order := generator.Place()
		return commandFor(placed, &orderv1.PlaceOrder{Customer: order.Customer, Lines: order.Lines[:1]})
	}
}

func (b *backlog) runRole(ctx context.Context, role string) error {
	child, err := b.startRole(ctx, role)
	if err != nil {
		return err
	}

	b.processes[role] = child
	return nil
}

func (b *backlog) stopProcesses() {
	for _, p := range b.processes {
		p.close()
	}

	clear(b.processes)
}

// process fills the list and the history. It starts the processor when their empty tables have all their indexes.
func (b *backlog) process(ctx context.Context) error {
	if err := b.runRole(ctx, "project"); err != nil {
		return err
	}

	history := consumerserver.HistoryProjection().Model.(readmodel.Indexed)
	for _, model := range []readmodel.Indexed{b.db.listModel(), history} {
		const exists = `SELECT EXISTS (SELECT FROM pg_indexes WHERE schemaname = $1 AND indexname = $2)`
		for index := range model.Indexes() {
			if err := b.await(ctx, exists, b.names.Version(model.Name(), 1), index); err != nil {
				return err
			}
		}
	}

	if err := b.runRole(ctx, "command"); err != nil {
		return err
	}

	tableOf := func(model, table string) string { return pgx.Identifier{b.names.Version(model, 1), table}.Sanitize() }
	for _, lastRows := range []string{
		tableOf("orders", "states") + ` WHERE id = ANY ($1)`,
		tableOf("history", "events") + ` WHERE stream = ANY ($1) AND aggregate = 'order'`,
	} {
		query := `SELECT count(*) = cardinality($1::text[]) FROM ` + lastRows + ` AND version = 2`
		if err := b.await(ctx, query, b.lastOrders); err != nil {
			return err
		}
	}

	return nil
}

// await waits until a query returns true. The query is planned each time, because the tables grow.
func (b *backlog) await(ctx context.Context, query string, args ...any) error {
	const interval = 100 * time.Millisecond // rarely enough not to add to PostgreSQL's CPU time
	args = slices.Concat([]any{pgx.QueryExecModeDescribeExec}, args)
	return backoff.Poll(ctx, interval, func() (isTrue bool, err error) {
		err = b.db.Store.Pool().QueryRow(ctx, b.names.SQL(query), args...).Scan(&isTrue)
		return isTrue, err
	})
}
