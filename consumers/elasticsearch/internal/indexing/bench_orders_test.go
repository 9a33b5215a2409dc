//go:build integration || full

package indexing_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// orderLog describes the log of orders that the benchmark projects.
type orderLog struct {
	// count is the number of orders. Each is placed with one to three lines, and then paid.
	count      int
	partitions int
	// batch is the maximum number of events that are applied together.
	batch int
	// paymentDelay is the maximum number of orders of a partition that are placed between an order and its payment.
	// About that many rows and documents are written twice, because their payment is in a later batch.
	paymentDelay int
}

var orderType = shoptest.Order

// order is the state of an order while its events are generated.
type order struct {
	id      event.StreamID
	version event.Version
	state   any
	placed  time.Time
}

// batch contains events that are applied together.
type batch struct {
	events []event.Envelope
	to     readmodel.Checkpoint // the checkpoint after the events
}

// orderRow is an order after a batch.
type orderRow struct {
	ID event.StreamID
	aggregates.Snapshot
	Created time.Time
}

// rowsByBatch returns the rows that each batch writes, by partition and batch. The rows of a batch are sorted by ID.
func rowsByBatch(typ *aggregates.Type, log [][]batch) ([][][]orderRow, error) {
	rows := make([][][]orderRow, len(log))
	for p := range log {
		current := map[event.StreamID]orderRow{}
		for i := range log[p] {
			changed := map[event.StreamID]bool{}
			for j := range log[p][i].events {
				envelope := &log[p][i].events[j]
				row, exists := current[envelope.Stream]
				if !exists {
					row = orderRow{ID: envelope.Stream, Snapshot: typ.EmptySnapshot(), Created: envelope.RecordedTime}
				}

				var err error
				if row.Snapshot, err = typ.Extend(row.Snapshot, envelope); err != nil {
					return nil, err
				}

				current[envelope.Stream] = row
				changed[envelope.Stream] = true
			}

			written := make([]orderRow, 0, len(changed))
			for id := range changed {
				written = append(written, current[id])
			}

			slices.SortFunc(written, func(a, b orderRow) int { return cmp.Compare(a.ID, b.ID) })
			rows[p] = append(rows[p], written)
		}
	}

	return rows, nil
}

// start is the time of the first order.
var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// generate returns the batches of each partition. The result is deterministic.
func (o orderLog) generate() ([][]batch, error) {
	parts := make([][]batch, o.partitions)
	for p := range parts {
		part, err := o.part(p)
		if err != nil {
			return nil, err
		}

		parts[p] = part
	}

	return parts, nil
}

// part generates the batches of partition p. Each step places one order, and pays the orders that are due.
func (o orderLog) part(p int) ([]batch, error) {
	writer := partitionWriter{
		p:              p,
		batchSize:      o.batch,
		OrderGenerator: shoptest.OrderGenerator{Rand: rand.New(rand.NewPCG(uint64(p), 3))},
	}
	due := map[int][]int{} // orders to be paid, by step
	orderCount := (o.count + o.partitions - 1 - p) / o.partitions
	writer.orders = make([]order, 0, orderCount)
	for step := 0; step < orderCount+o.paymentDelay; step++ {
		if step < orderCount {
			placed := start.Add(time.Duration(step) * time.Second)
			writer.orders = append(writer.orders, order{
				id:     event.StreamID(fmt.Sprintf("o-%d-%06d", p, step)),
				state:  orderType.Initial(),
				placed: placed,
			})
			if err := writer.decide(step, placed, writer.Place()); err != nil {
				return nil, err
			}

			paymentStep := step + writer.IntN(o.paymentDelay)
			due[paymentStep] = append(due[paymentStep], step)
		}

		for _, i := range due[step] {
			if err := writer.decide(i, writer.orders[i].placed.Add(time.Minute), &orderv1.PayOrder{}); err != nil {
				return nil, err
			}
		}

		delete(due, step)
	}

	writer.endBatch()
	return writer.done, nil
}

// partitionWriter generates the batches of one partition.
type partitionWriter struct {
	shoptest.OrderGenerator
	p         int // the number of the partition
	batchSize int
	orders    []order
	batch     batch   // the batch that is being filled
	offset    int64   // the offset of the next event
	done      []batch // the completed batches
}

// decide appends the events of a command to the nth order.
func (w *partitionWriter) decide(n int, at time.Time, body proto.Message) error {
	target := &w.orders[n]
	events, err := orderType.Decide(wire.Command{Stream: target.id, Time: at}, body, target.state)
	if err != nil {
		return err
	}

	for _, eventBody := range events {
		target.state = orderType.Evolve(target.state, eventBody)
		target.version++
		typ, content, data, err := orderType.Codec.EncodeEvent(nil, eventBody)
		if err != nil {
			return err
		}

		w.batch.events = append(w.batch.events, event.Envelope{
			Aggregate:     "order",
			Stream:        target.id,
			Version:       target.version,
			Type:          typ,
			Time:          at,
			RecordedTime:  at.Add(time.Millisecond),
			CausationID:   fmt.Sprintf("%s-%d", target.id, target.version),
			CommandOffset: w.offset,
			LastOfCommand: true,
			Partition:     int32(w.p),
			Offset:        w.offset,
			ContentType:   content,
			Data:          data,
		})
		w.offset++
	}

	if len(w.batch.events) >= w.batchSize {
		w.endBatch()
	}

	return nil
}

// endBatch completes the current batch, unless it is empty.
func (w *partitionWriter) endBatch() {
	if len(w.batch.events) == 0 {
		return
	}

	w.batch.to = readmodel.Checkpoint{TopicID: topicID, Next: w.offset, CommandOffset: w.offset - 1}
	w.done = append(w.done, w.batch)
	w.batch = batch{}
}

// topicID is the ID of the imaginary topic from which the events come.
var topicID = [16]byte{'b', 'e', 'n', 'c', 'h'}

// partition describes partition p of that topic.
func partition(p int) readmodel.Partition {
	return readmodel.Partition{
		Aggregate: "order",
		Source:    readmodel.Events,
		Topic:     "cqrsflow.order.events",
		TopicID:   topicID,
		Number:    int32(p),
	}
}

// project applies the log to a sink as the runner does, with one concurrent session per partition. It decodes the
// events of each batch just before applying it, unless raw is true.
func project(ctx context.Context, log [][]batch, sink runner.Sink, raw bool) (time.Duration, error) {
	sessions := make([]runner.Session, len(log))
	for p := range log {
		s, err := sink.Open(ctx, partition(p))
		if err != nil {
			return 0, err
		}
		defer func() { _ = s.Close() }()
		sessions[p] = s
	}

	began := time.Now()
	err := each(ctx, len(log), func(ctx context.Context, p int) error {
		return projectPartition(ctx, sessions[p], p, log[p], raw)
	})
	return time.Since(began), err
}

// projectPartition applies the batches of one partition to a session.
func projectPartition(ctx context.Context, session runner.Session, p int, batches []batch, raw bool) error {
	current := readmodel.Batch{Partition: partition(p), To: readmodel.Checkpoint{TopicID: topicID, CommandOffset: -1}}
	for i := range batches {
		current.Events = current.Events[:0]
		for j := range batches[i].events {
			recorded := event.Recorded{Envelope: batches[i].events[j]}
			if !raw {
				var err error
				if recorded.Body, err = orderType.Codec.DecodeEvent(&recorded.Envelope); err != nil {
					return err
				}
			}

			current.Events = append(current.Events, recorded)
		}

		current.From = current.To
		current.To = batches[i].to
		if err := session.Apply(ctx, &current); err != nil {
			return err
		}
	}

	return nil
}

// each calls f concurrently for every number from 0 to n-1. The first error cancels the other calls and is returned.
func each(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	for i := range n {
		all.Go(func() error { return f(ctx, i) })
	}

	return all.Wait()
}
