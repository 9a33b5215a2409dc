package bench

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	shoporder "github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// The two contenders that do equal work.
const (
	mainContender  = "cqrsflow"
	tableContender = "table"
)

// contenders contains the functions that start the programs of the benchmark "shop", by name.
var contenders = map[string]func(context.Context, *setup) (http.Handler, error){
	mainContender:  startOrders,
	tableContender: startTable,
	"policies":     startOrdersWithPolicies,
	"shop":         startShop,
	"large":        startLarge,
	"pipeline":     startPipeline,
}

func orderPart() cqrsflow.Part {
	return cqrsflow.Aggregate(orderAggregate, cqrsflow.List(shoporder.Fields...), cqrsflow.Search(shoporder.Texts...))
}

// shopParts returns the sample shop with the benchmark's order.
func shopParts() []cqrsflow.Part {
	parts := shop.Parts()
	parts[0] = orderPart() // If the shop's order moves, the program has two orders and fails to start.
	return parts
}

func startOrders(ctx context.Context, s *setup) (http.Handler, error) {
	cfg := s.cfg.applicationConfig(s.db, s.env)
	cfg.PolicyMode = "off"
	cfg.PrincipalKeys = "" // Signatures are part of the cost of policies.
	return s.startParts(ctx, cfg, orderPart())
}

func startOrdersWithPolicies(ctx context.Context, s *setup) (http.Handler, error) {
	return s.startParts(ctx, s.cfg.applicationConfig(s.db, s.env), orderPart(), cqrsflow.Policies(shoporder.Policies))
}

func startShop(ctx context.Context, s *setup) (http.Handler, error) {
	var features []cqrsflow.Part
	for _, feature := range s.cfg.Features {
		features = append(features, program.FeaturePart(*feature))
	}

	return s.startShopWith(ctx, features)
}

// startLarge extends the shop to 20 aggregate types and 10 reactors. The additions get no commands.
func startLarge(ctx context.Context, s *setup) (http.Handler, error) {
	// Each aggregate type needs a command that no other type has. Any messages will do, because they are never sent.
	return s.startShopWith(ctx, slices.Concat(
		idleParts[*orderv1.OrderPlaced, *wrapperspb.BoolValue]("a"),
		idleParts[*orderv1.LineAdded, *wrapperspb.BytesValue]("b"),
		idleParts[*orderv1.LineRemoved, *wrapperspb.DoubleValue]("c"),
		idleParts[*orderv1.OrderPaid, *wrapperspb.FloatValue]("d"),
		idleParts[*orderv1.OrderShipped, *wrapperspb.Int32Value]("e"),
		idleParts[*orderv1.OrderDelivered, *wrapperspb.Int64Value]("f"),
		idleParts[*orderv1.OrderCancelled, *wrapperspb.StringValue]("g"),
		idleParts[*orderv1.LineItem, *wrapperspb.UInt32Value]("h"),
		idleParts[*orderv1.Line, *wrapperspb.UInt64Value]("i"),
	))
}

// idleParts returns two aggregate types, and a reactor that passes the message M from the first to the second. C is
// the command of the first type.
func idleParts[C, M proto.Message](prefix string) []cqrsflow.Part {
	forward := reactor.On(func(e *event.Recorded, body M) (event.StreamID, M) { return e.Stream, body })
	return []cqrsflow.Part{
		idleAggregate[C, M](prefix + "-source"),
		idleAggregate[M, *hotelv1.PlainPerson](prefix + "-target"),
		reactor.Part(reactor.Spec{Name: prefix + "_relay", BeginAt: consumers.Start, On: []reactor.Handler{forward}}),
	}
}

// idleAggregate returns an aggregate type with the command C, the event E and a list.
func idleAggregate[C, E proto.Message](name string) cqrsflow.Part {
	ignore := func(decider.CommandInfo, *hotelv1.PlainPerson, C) (decider.Events, error) { return nil, nil }
	aggregate := decider.New[*hotelv1.PlainPerson](name, decider.Handle(ignore, decider.Internal), decider.Ignore[E]())
	return cqrsflow.Aggregate(aggregate, cqrsflow.List())
}

func startPipeline(ctx context.Context, s *setup) (http.Handler, error) {
	bare, err := newPipeline(ctx, s)
	if err != nil {
		return nil, err
	}

	s.runInBackground(ctx, "bare pipeline", func(ctx context.Context) error { return bare.run(ctx, s.kafka) })
	return bare.handler(), nil
}

// startParts runs an application. Its turns end when the history contains all commands.
func (s *setup) startParts(ctx context.Context, cfg cqrsflow.Config, parts ...cqrsflow.Part) (http.Handler, error) {
	cfg.Kafka = s.kafka
	running, err := runApplication(ctx, s.env, cfg, parts)
	if err != nil {
		return nil, err
	}
	s.onClose(running.halt)

	s.target.catchUp = s.awaitHistory
	return running, nil
}

// startShopWith runs the shop with more parts. Its turns also wait for the commands of the shop's reactor.
func (s *setup) startShopWith(ctx context.Context, more []cqrsflow.Part) (http.Handler, error) {
	handler, err := s.startParts(ctx, s.cfg.applicationConfig(s.db, s.env), append(shopParts(), more...)...)
	if err != nil {
		return nil, err
	}

	var customers string
	const findView = `SELECT oid::regclass::text FROM pg_class WHERE relname = 'customers' AND relkind = 'v'`
	if err := s.meter.conn.QueryRow(ctx, findView).Scan(&customers); err != nil {
		return nil, fmt.Errorf("find the list of customers: %w", err)
	}

	s.target.catchUp = func(ctx context.Context) error {
		if err := s.awaitHistory(ctx); err != nil {
			return err
		}

		// Each payment causes one event of a customer.
		return s.awaitCount(ctx, `SELECT coalesce(sum(version), 0) FROM `+customers, s.target.paid.Load())
	}
	return handler, nil
}

func (s *setup) awaitHistory(ctx context.Context) error {
	const commands = `SELECT coalesce(sum(last + 1), 0) FROM (SELECT max(command_offset) AS last FROM {meta}.checkpoints
		WHERE consumer = 'history' AND source = 'events' AND aggregate = 'order' GROUP BY partition) p`
	return s.awaitCount(ctx, pg.Names{Prefix: s.env.prefix}.SQL(commands), s.target.sent.Load())
}

// awaitCount waits until the query returns at least the wanted number.
func (s *setup) awaitCount(ctx context.Context, query string, wanted int64) error {
	return backoff.Poll(ctx, pollInterval, func() (bool, error) {
		var count int64
		err := s.meter.conn.QueryRow(ctx, query).Scan(&count)
		return count >= wanted, err
	})
}
