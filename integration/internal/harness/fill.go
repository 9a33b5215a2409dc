package harness

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// maxPaymentDelay is the maximum number of orders of a partition that are placed between an order and its payment.
	maxPaymentDelay = 1_000
	// commandsPerTransaction is the number of commands in a transaction, the processor's default.
	commandsPerTransaction = 5_000
)

// Fill writes the log that a processor would have written for the given number of orders, each placed and then paid.
// partitions must be the number of partitions of the topics. The order aggregate's Decide creates the events. Fill does
// not write the processor's local stores, which would take longer than everything else. No processor may be running.
// producing contains further options of the Kafka clients.
func (s *System) Fill(t *testing.T, partitions, orders int, producing ...kgo.Opt) {
	t.Helper()
	typ, ok := shoptest.Lookup("order")
	if !ok {
		t.Fatal("there is no aggregate type order")
	}

	topics := topology.TopicsOf(s.Prefix, typ.Name)
	opts := append([]kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}, producing...)
	group, ctx := errgroup.WithContext(t.Context())
	decided := kadm.Offsets{}
	writers := make([]*writer, partitions)
	for number := range writers {
		partitionWriter := &writer{
			partitions: partitions,
			typ:        typ,
			topics:     topics,
			partition:  int32(number),
			rand:       rand.New(rand.NewPCG(uint64(number), 1)),
			customers:  max(1, orders/10),
			commands:   s.Kafka(t, opts...),
			results:    s.Kafka(t, append(opts, kgo.TransactionalID(fmt.Sprintf("%s-fill-%d", s.Prefix, number)))...),
		}
		writers[number] = partitionWriter
		group.Go(func() error { return partitionWriter.run(ctx, orders) })
	}

	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}

	admin := kadm.NewClient(s.Kafka(t))
	ends, err := admin.ListEndOffsets(t.Context(), topics.Commands)
	if err != nil {
		t.Fatal(err)
	}

	for _, partitionWriter := range writers {
		if end, _ := ends.Lookup(topics.Commands, partitionWriter.partition); end.Offset != partitionWriter.next {
			t.Fatalf("partition %d has %d commands; %d were written",
				partitionWriter.partition, end.Offset, partitionWriter.next)
		}

		decided.AddOffset(topics.Commands, partitionWriter.partition, partitionWriter.next, -1)
	}

	if err := admin.CommitAllOffsets(t.Context(), s.Prefix+".processor", decided); err != nil {
		t.Fatal(err)
	}
}

// writer writes the log of one partition.
type writer struct {
	partitions int
	typ        *aggregates.Type
	topics     topology.Topics
	partition  int32
	commands   *kgo.Client // writes commands, without transactions
	results    *kgo.Client // writes events and outcomes, in transactions
	rand       *rand.Rand
	customers  int // the number of different customers

	// next is the offset of the next command. now is the time of the current transaction.
	next int64
	now  time.Time
	enc  record.Encoder
	// published reports the first error of the current transaction's commands, and written the first error of its
	// events and outcomes. written is nil if no transaction is open.
	published, written *kgo.FirstErrPromise
}

// order is an order that is not paid yet.
type order struct {
	id      event.StreamID
	version event.Version
	state   any
	placed  time.Time
}

// run places and pays those of the orders that belong to the partition. Each placed order is one step, and is paid a
// random number of steps later.
func (w *writer) run(ctx context.Context, orders int) error {
	due := make([][]order, maxPaymentDelay) // orders to be paid, by step modulo maxPaymentDelay
	step := 0
	pay := func() error {
		for _, unpaid := range due[step%maxPaymentDelay] {
			if err := w.decide(ctx, &unpaid, unpaid.placed.Add(time.Hour), "order.v1.PayOrder",
				&orderv1.PayOrder{}); err != nil {
				return err
			}
		}

		due[step%maxPaymentDelay] = due[step%maxPaymentDelay][:0]
		step++
		return nil
	}
	began := time.Now().Add(-3 * 365 * 24 * time.Hour)
	for n := range orders {
		unpaid := order{id: event.StreamID(fmt.Sprintf("o-%d", n)), state: w.typ.Initial()}
		if topology.PartitionOf(unpaid.id, int32(w.partitions)) != w.partition {
			continue
		}

		// Spread the orders over the last three years.
		unpaid.placed = began.Add(time.Duration(float64(n) / float64(orders) * 3 * 364 * 24 * float64(time.Hour)))
		if err := w.decide(ctx, &unpaid, unpaid.placed, "order.v1.PlaceOrder", w.place()); err != nil {
			return err
		}

		paymentStep := (step + w.rand.IntN(maxPaymentDelay)) % maxPaymentDelay
		due[paymentStep] = append(due[paymentStep], unpaid)
		if err := pay(); err != nil {
			return err
		}
	}

	// Pay the remaining orders.
	for range maxPaymentDelay {
		if err := pay(); err != nil {
			return err
		}
	}

	return w.commit(ctx)
}

// words is the vocabulary for the names of articles and for notes.
var words = strings.Fields("amber birch cedar delta ember fjord grove harbor indigo juniper kelp linen maple north " +
	"olive pine quartz river slate timber")

// place returns a command with one to three lines.
func (w *writer) place() *orderv1.PlaceOrder {
	word := func() string { return words[w.rand.IntN(len(words))] }
	command := &orderv1.PlaceOrder{Customer: fmt.Sprintf("c-%d", w.rand.IntN(w.customers))}
	for i := range 1 + w.rand.IntN(3) {
		cents := 100 + w.rand.IntN(10_000)
		command.Lines = append(command.Lines, &orderv1.Line{
			Sku:      fmt.Sprintf("sku-%d-%d", i, w.rand.IntN(10_000)),
			Name:     word() + " " + word(),
			Quantity: int32(1 + w.rand.IntN(4)),
			Total:    &typev1.Money{Amount: fmt.Sprintf("%d.%02d", cents/100, cents%100), Currency: "USD"},
		})
	}

	if w.rand.IntN(5) == 0 {
		command.Notes = "please leave it at the " + word() + " door"
	}

	return command
}

// decide writes a command, its events and its outcome, and ends the transaction if it is large enough.
func (w *writer) decide(ctx context.Context, target *order, at time.Time, typ string, body proto.Message) error {
	if w.written == nil {
		if err := w.results.BeginTransaction(); err != nil {
			return err
		}

		w.now = time.Now().UTC().Truncate(time.Microsecond)
		w.published = kgo.AbortingFirstErrPromise(w.commands)
		w.written = kgo.AbortingFirstErrPromise(w.results)
	}

	data, err := proto.Marshal(body)
	if err != nil {
		return err
	}

	command := wire.Command{
		ID:           transport.NewCommandID(),
		Type:         typ,
		Stream:       target.id,
		Time:         at.UTC().Truncate(time.Microsecond),
		RecordedTime: w.now,
	}
	w.commands.Produce(ctx, w.enc.Command(&command, w.topics.Commands, w.partition, record.Protobuf, data),
		w.published.Promise())
	bodies, err := w.typ.Decide(command, body, target.state)
	if err != nil {
		return err
	}

	digest := sha256.Sum256(append([]byte(typ+"\x00"), data...))
	outcome := wire.Outcome{
		Aggregate:     w.typ.Name,
		Stream:        target.id,
		CommandID:     command.ID,
		Kind:          event.Accepted,
		Digest:        digest[:16],
		RecordedTime:  w.now,
		Position:      event.Position{Aggregate: w.typ.Name, Partition: w.partition, Offset: w.next},
		Partition:     w.partition,
		CommandOffset: w.next,
	}
	for i, eventBody := range bodies {
		target.version++
		env := event.Envelope{
			Aggregate:     w.typ.Name,
			Stream:        target.id,
			Version:       target.version,
			Time:          command.Time,
			RecordedTime:  w.now,
			CausationID:   command.ID,
			CommandOffset: w.next,
			LastOfCommand: i == len(bodies)-1,
			Partition:     w.partition,
		}
		if env.Type, env.ContentType, env.Data, err = w.typ.Codec.EncodeEvent(nil, eventBody); err != nil {
			return err
		}

		w.results.Produce(ctx, w.enc.Event(&env, w.topics.Events), w.written.Promise())
		target.state = w.typ.Evolve(target.state, eventBody)
		outcome.Version = target.version
		outcome.Events = append(outcome.Events, event.Ref{Type: env.Type, Version: env.Version})
	}

	w.results.Produce(ctx, w.enc.Outcome(&outcome, w.topics.Outcomes), w.written.Promise())
	w.next++
	if w.next%commandsPerTransaction == 0 {
		return w.commit(ctx)
	}

	return nil
}

// commit waits until the brokers have acknowledged all records, and then commits the transaction.
func (w *writer) commit(ctx context.Context) error {
	if w.written == nil {
		return nil
	}

	if err := w.published.Err(); err != nil {
		return err
	}

	if err := w.written.Err(); err != nil {
		return err
	}

	w.written = nil
	w.enc.Reset()
	return w.results.EndTransaction(ctx, kgo.TryCommit)
}
