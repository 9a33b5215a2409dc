package bench

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Orders configures the log of orders that the benchmarks of read models use. Zero values mean the defaults, which are
// in the comments.
type Orders struct {
	// Count is the number of orders; 100,000. They are on Partitions (8), placed with one to three lines each, and then
	// paid.
	Count, Partitions int
	// Batch is the maximum number of events that are applied together; 5,000, like the runner's.
	Batch int
	// Apart is the maximum number of orders of a partition that are placed between an order and its payment; 1,000.
	// About that many rows and documents are written twice, because their payment is in a later batch.
	Apart int
	// Rounds is how often each side projects everything; 5. No round begins after Limit; 3 minutes.
	Rounds int
	Limit  time.Duration
}

func (o Orders) withDefaults() Orders {
	def(&o.Count, 100_000)
	def(&o.Partitions, 8)
	def(&o.Batch, 5_000)
	def(&o.Apart, 1_000)
	def(&o.Rounds, 5)
	def(&o.Limit, 3*time.Minute)
	return o
}

func (o Orders) inputs(log [][]batch, written [][][]Row) map[string]any {
	events, writes := 0, 0
	for p, part := range log {
		for i := range part {
			events = events + len(part[i].events)
			writes = writes + len(written[p][i])
		}
	}

	return map[string]any{
		"orders":     o.Count,
		"events":     events,
		"writes":     writes,
		"partitions": o.Partitions,
		"batch":      o.Batch,
		"apart":      o.Apart,
		"rounds":     o.Rounds,
	}
}

// order is an order while its events are made.
type order struct {
	id      event.StreamID
	version event.Version
	state   any
	placed  time.Time
}

// batch has events that are applied together.
type batch struct {
	events []event.Envelope
	to     runner.Checkpoint
}

// Row is an order after a batch.
type Row struct {
	ID event.StreamID
	aggregates.Snapshot
	Created time.Time
}

// rows returns the rows that each batch results in, sorted by ID.
func rows(typ *aggregates.Type, log [][]batch) ([][][]Row, error) {
	out := make([][][]Row, len(log))
	for p := range log {
		now := map[event.StreamID]Row{}
		for i := range log[p] {
			changed := map[event.StreamID]bool{}
			for j := range log[p][i].events {
				e := &log[p][i].events[j]
				r, there := now[e.Stream]
				if !there {
					r = Row{ID: e.Stream, Snapshot: typ.EmptySnapshot(), Created: e.RecordedTime}
				}

				var err error
				if r.Snapshot, err = typ.Extend(r.Snapshot, e); err != nil {
					return nil, err
				}

				now[e.Stream], changed[e.Stream] = r, true
			}

			written := make([]Row, 0, len(changed))
			for id := range changed {
				written = append(written, now[id])
			}

			slices.SortFunc(written, func(a, b Row) int { return cmp.Compare(a.ID, b.ID) })
			out[p] = append(out[p], written)
		}
	}

	return out, nil
}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// log returns the batches of each partition. They are the same each time.
func (o Orders) log() ([][]batch, error) {
	parts := make([][]batch, o.Partitions)
	for p := range parts {
		part, err := o.part(p)
		if err != nil {
			return nil, err
		}

		parts[p] = part
	}

	return parts, nil
}

func (o Orders) part(p int) ([]batch, error) {
	w := partWriter{p: p, batchSize: o.Batch, customers: customers{rand.New(rand.NewPCG(uint64(p), 3))}}
	due := map[int][]int{} // orders to be paid, by step
	n := (o.Count + o.Partitions - 1 - p) / o.Partitions
	w.orders = make([]order, 0, n)
	for step := 0; step < n+o.Apart; step++ {
		if step < n {
			placed := start.Add(time.Duration(step) * time.Second)
			w.orders = append(w.orders, order{
				id:     event.StreamID(fmt.Sprintf("o-%d-%06d", p, step)),
				state:  orderType.Initial(),
				placed: placed,
			})
			if err := w.decide(step, placed, w.place()); err != nil {
				return nil, err
			}

			at := step + w.IntN(o.Apart)
			due[at] = append(due[at], step)
		}

		for _, i := range due[step] {
			if err := w.decide(i, w.orders[i].placed.Add(time.Minute), &orderv1.PayOrder{}); err != nil {
				return nil, err
			}
		}

		delete(due, step)
	}

	w.cut()
	return w.done, nil
}

type partWriter struct {
	customers
	p, batchSize int
	orders       []order
	batch        batch
	offset       int64
	done         []batch
}

// decide appends the events of a command to the nth order.
func (w *partWriter) decide(n int, at time.Time, body proto.Message) error {
	o := &w.orders[n]
	events, err := orderType.Decide(event.Command{Stream: o.id, Time: at}, body, o.state)
	if err != nil {
		return err
	}

	for _, e := range events {
		o.state = orderType.Evolve(o.state, e)
		o.version++
		typ, content, data, err := orderType.Codec.EncodeEvent(nil, e)
		if err != nil {
			return err
		}

		w.batch.events = append(w.batch.events, event.Envelope{
			Aggregate:     "order",
			Stream:        o.id,
			Version:       o.version,
			Type:          typ,
			Time:          at,
			RecordedTime:  at.Add(time.Millisecond),
			CausationID:   fmt.Sprintf("%s-%d", o.id, o.version),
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
		w.cut()
	}

	return nil
}

// cut ends the batch.
func (w *partWriter) cut() {
	if len(w.batch.events) == 0 {
		return
	}

	w.batch.to = runner.Checkpoint{TopicID: topicID, Next: w.offset, CommandOffset: w.offset - 1}
	w.done = append(w.done, w.batch)
	w.batch = batch{}
}

var topicID = [16]byte{'b', 'e', 'n', 'c', 'h'}

func partition(p int) runner.Partition {
	return runner.Partition{
		Aggregate: "order",
		Source:    runner.Events,
		Topic:     "cqrsflow.order.events",
		TopicID:   topicID,
		Number:    int32(p),
	}
}

// Project applies the log to a sink like the runner, with one session per partition, all at the same time. It decodes
// the events of each batch just before applying it, unless raw is true.
func (d *Database) Project(ctx context.Context, sink runner.Sink, raw bool) (time.Duration, error) {
	sessions := make([]runner.Session, len(d.log))
	for p := range d.log {
		s, err := sink.Open(ctx, partition(p))
		if err != nil {
			return 0, err
		}
		defer func() { _ = s.Close() }()
		sessions[p] = s
	}

	began := time.Now()
	err := Each(ctx, len(d.log), func(ctx context.Context, p int) error {
		return projectPart(ctx, sessions[p], p, d.log[p], raw)
	})
	return time.Since(began), err
}

func projectPart(ctx context.Context, s runner.Session, p int, part []batch, raw bool) error {
	b := runner.Batch{Partition: partition(p), To: runner.Checkpoint{TopicID: topicID, CommandOffset: -1}}
	for i := range part {
		b.Events = b.Events[:0]
		for j := range part[i].events {
			e := event.Recorded{Envelope: part[i].events[j]}
			if !raw {
				var err error
				if e.Body, err = orderType.Codec.DecodeEvent(&e.Envelope); err != nil {
					return err
				}
			}

			b.Events = append(b.Events, e)
		}

		b.From, b.To = b.To, part[i].to
		if err := s.Apply(ctx, &b); err != nil {
			return err
		}
	}

	return nil
}
