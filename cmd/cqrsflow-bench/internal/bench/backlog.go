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
	"github.com/cqrsflow/cqrsflow/internal/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
	"github.com/cqrsflow/cqrsflow/topology"
)

// backlog is a commands topic in which each order is placed and paid.
type backlog struct {
	*sandbox
	names  pg.Names
	orders int
	// paymentDelay is the number of orders that are placed between an order and its payment.
	paymentDelay int
	// lastOrders contains the last order of each partition.
	lastOrders []string
	// processes are the running processes, by name.
	processes map[string]*process
}

// resultTables are the tables in which a backlog ends.
type resultTables struct {
	// list and history are quoted names.
	list, history string
}

func publishBacklog(ctx context.Context, s *sandbox, orders, paymentDelay int) (*backlog, error) {
	s.env.topics = topology.TopicsOf(s.env.prefix, orderType.Name)
	counts, err := s.env.partitionCounts(ctx)
	if err != nil {
		return nil, err
	}

	partitions := counts[s.env.topics.Commands]
	b := &backlog{
		sandbox:      s,
		names:        pg.Names{Prefix: s.env.prefix},
		orders:       orders,
		paymentDelay: paymentDelay,
		lastOrders:   make([]string, partitions),
		processes:    map[string]*process{},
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
		if placed == b.orders || placed > paid+b.paymentDelay {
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

func (b *backlog) models() []readmodel.Indexed {
	return []readmodel.Indexed{b.db.listModel(), consumerserver.HistoryProjection().Model.(readmodel.Indexed)}
}

func (b *backlog) tablesOf(version int) resultTables {
	return resultTables{
		list:    pgx.Identifier{b.names.Version("orders", version), "states"}.Sanitize(),
		history: pgx.Identifier{b.names.Version("history", version), "events"}.Sanitize(),
	}
}

// measureLive starts the processor when the empty read models have all their indexes.
func (b *backlog) measureLive(ctx context.Context, hasSearch bool) (PipelineRun, error) {
	if err := b.runRole(ctx, "project"); err != nil {
		return PipelineRun{}, err
	}

	for _, model := range b.models() {
		const exists = `SELECT EXISTS (SELECT FROM pg_indexes WHERE schemaname = $1 AND indexname = $2)`
		for index := range model.Indexes() {
			if err := b.await(ctx, exists, b.names.Version(model.Name(), 1), index); err != nil {
				return PipelineRun{}, err
			}
		}
	}

	return b.measure(ctx, liveRun, b.tablesOf(1), func() error {
		if err := b.runRole(ctx, "command"); err != nil || !hasSearch {
			return err
		}

		const isIndexed = `SELECT coalesce(sum(command_offset + 1), 0) = $1 FROM {meta}.checkpoints
			WHERE consumer = 'orders_search'`
		return b.await(ctx, isIndexed, b.commands())
	})
}

// measureRebuild rebuilds all read models after measureLive. A version becomes active only when it has its indexes.
func (b *backlog) measureRebuild(ctx context.Context) (PipelineRun, error) {
	b.processes["command"].close()
	delete(b.processes, "command")
	store, err := consumerserver.OpenStore(ctx, b.db.settings(b.env.prefix), b.Logger)
	if err != nil {
		return PipelineRun{}, err
	}
	defer store.Close()

	b.db.checkpoint(ctx)
	return b.measure(ctx, rebuildRun, b.tablesOf(2), func() error {
		for _, model := range b.models() {
			versions, err := store.Versions(model)
			if err != nil {
				return err
			}

			if _, _, err := versions.Begin(ctx); err != nil {
				return err
			}
		}

		return b.await(ctx, `SELECT bool_and(active_version = 2) FROM {meta}.consumers`)
	})
}

// measure times work, and the wait until the last rows of all partitions can be read. Then it checks the tables.
func (b *backlog) measure(
	ctx context.Context, name string, tables resultTables, work func() error,
) (PipelineRun, error) {
	b.Progress(name, 0, 1)
	before := readUsage(b.processes)
	began := time.Now()
	if err := work(); err != nil {
		return PipelineRun{}, err
	}

	for _, lastRows := range []string{
		tables.list + ` WHERE id = ANY ($1)`,
		tables.history + ` WHERE stream = ANY ($1) AND aggregate = 'order'`,
	} {
		query := `SELECT count(*) = cardinality($1::text[]) FROM ` + lastRows + ` AND version = 2`
		if err := b.await(ctx, query, b.lastOrders); err != nil {
			return PipelineRun{}, err
		}
	}

	run := PipelineRun{Name: name, Rate: rate(b.commands(), time.Since(began))}
	run.CPU = readUsage(b.processes).perCommand(before, b.commands())
	b.Progress(name, 1, 1)

	var paid, events int
	err := b.db.Store.Pool().QueryRow(ctx, `SELECT
		(SELECT count(*) FROM `+tables.list+` WHERE version = 2), (SELECT count(*) FROM `+tables.history+`),
		pg_total_relation_size($1::text::regclass) / $3, pg_total_relation_size($2::text::regclass) / $3`,
		tables.list, tables.history, b.commands()).Scan(&paid, &events, &run.ListBytes, &run.HistoryBytes)
	if err == nil && (paid != b.orders || events != b.commands()) {
		err = fmt.Errorf("%s: there are %d paid orders and %d events, but there should be %d and %d",
			name, paid, events, b.orders, b.commands())
	}

	return run, err
}

// await waits until a query returns true. The query is planned each time, because the tables grow.
func (b *backlog) await(ctx context.Context, query string, args ...any) error {
	const interval = 100 * time.Millisecond // rarely enough not to add to PostgreSQL's CPU time
	args = slices.Concat([]any{pgx.QueryExecModeDescribeExec}, args)
	for {
		var isTrue bool
		if err := b.db.Store.Pool().QueryRow(ctx, b.names.SQL(query), args...).Scan(&isTrue); err != nil || isTrue {
			return err
		}

		if err := backoff.Sleep(ctx, interval); err != nil {
			return err
		}
	}
}
