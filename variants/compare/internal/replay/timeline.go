package replay

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// pastDecision is a decision in the log, decoded.
type pastDecision struct {
	log *aggregates.Type
	at  commandTimes
	// command is nil if it has expired, and the decision then has one of its events. body is set only for a command
	// from outside that has no skipReason.
	command    *wire.Command
	body       proto.Message
	skipReason string
	// hasOwnTime is true if the command has an effective time.
	hasOwnTime bool
	// isInternal is true for a command of a reactor or a deadline.
	isInternal bool

	defaults  wire.DefaultVariants
	events    []recordedEvent
	bodies    []any // of the events
	partition int32
	offset    int64
}

// chunkSize is the number of decisions that a partition's goroutine passes on at a time.
const chunkSize = 128

// timeline merges the partitions of several logs by recorded time. Each partition keeps its order. A goroutine for each
// of them reads and decodes.
type timeline struct {
	// heads is a heap of the partitions that have more decisions.
	heads []*partitionHead
	// last has provided the latest decision, and is not in the heap.
	last    *partitionHead
	stop    context.CancelFunc
	reading sync.WaitGroup
}

type partitionHead struct {
	// rank orders decisions with the same time.
	rank   int
	chunks chan []pastDecision
	chunk  []pastDecision
	// err is valid when chunks is closed.
	err error
}

func (t *timeline) Len() int       { return len(t.heads) }
func (t *timeline) Swap(i, j int)  { t.heads[i], t.heads[j] = t.heads[j], t.heads[i] }
func (t *timeline) Push(added any) { t.heads = append(t.heads, added.(*partitionHead)) }

func (t *timeline) Less(i, j int) bool {
	a, b := t.heads[i], t.heads[j]
	return cmp.Or(a.chunk[0].at.decided.Compare(b.chunk[0].at.decided), a.rank-b.rank) < 0
}

func (t *timeline) Pop() any {
	last := t.heads[len(t.heads)-1]
	t.heads = t.heads[:len(t.heads)-1]
	return last
}

// openTimeline starts to read the topics of some logs. The result must be closed, also after an error.
func openTimeline(ctx context.Context, cfg *Config, topics []*logs, onRead func(int64)) (*timeline, error) {
	ctx, stop := context.WithCancel(ctx)
	t := &timeline{stop: stop}
	var heads []*partitionHead
	for _, log := range topics {
		for _, partition := range slices.Sorted(maps.Keys(log.commands)) {
			head := &partitionHead{rank: len(heads), chunks: make(chan []pastDecision, 1)}
			heads = append(heads, head)
			t.reading.Go(func() {
				defer close(head.chunks)
				reader := &decisionReader{log: log.typ, partition: partition, out: head.chunks}
				head.err = reader.read(ctx, openJoin(ctx, cfg.Cipher, log, partition, onRead))
			})
		}
	}

	for _, head := range heads {
		if err := t.enqueue(head); err != nil {
			return t, err
		}
	}

	return t, nil
}

// enqueue adds a partition to the heap, unless it has ended.
func (t *timeline) enqueue(head *partitionHead) error {
	if len(head.chunk) == 0 {
		head.chunk = <-head.chunks
	}
	if len(head.chunk) == 0 {
		return head.err
	}

	heap.Push(t, head)
	return nil
}

// next returns the next decision, or nil at the end.
func (t *timeline) next() (*pastDecision, error) {
	if t.last != nil {
		t.last.chunk = t.last.chunk[1:]
		if err := t.enqueue(t.last); err != nil {
			return nil, err
		}
	}

	if len(t.heads) == 0 {
		t.last = nil
		return nil, nil
	}

	t.last = heap.Pop(t).(*partitionHead)
	return &t.last.chunk[0], nil
}

func (t *timeline) close() {
	t.stop()
	t.reading.Wait()
}

// decisionReader decodes the decisions of one partition.
type decisionReader struct {
	log       *aggregates.Type
	partition int32
	out       chan<- []pastDecision

	names record.Names
	chunk []pastDecision
}

func (r *decisionReader) read(ctx context.Context, source *join) error {
	defer source.close()
	onOrphan := func(e *recordedEvent) error {
		return r.add(ctx, pastDecision{at: e.times(), events: []recordedEvent{*e}})
	}

	for {
		var rec recordedCommand
		more, err := source.next(ctx, &rec, onOrphan)
		if err != nil {
			return err
		}
		if !more || rec.incomplete {
			return r.flush(ctx)
		}

		// Without events and an outcome, the command has not been decided, or has had no effect.
		if decision := r.decode(&rec); !decision.at.decided.IsZero() {
			if err := r.add(ctx, decision); err != nil {
				return err
			}
		}
	}
}

func (r *decisionReader) decode(rec *recordedCommand) pastDecision {
	command, contentType, err := record.ParseCommand(rec.command, r.log.Name, r.log.Members != nil, &r.names)
	decision := pastDecision{
		at:         rec.times(r.log, &r.names),
		command:    &command,
		skipReason: rec.skipReason(),
		hasOwnTime: !command.Time.IsZero(),
		events:     rec.events,
		offset:     rec.command.Offset,
	}
	if decision.at.decided.IsZero() {
		return decision
	}

	isForged := rec.outcome != nil && rec.outcome.Unverified
	decision.isInternal = (command.Cause.Reactor != "" || command.Deadline != "") && !isForged
	if rec.outcome != nil {
		decision.defaults = rec.outcome.DefaultVariants
	}
	if decision.skipReason == wire.CodeNotUnique { // The runtime checks unique values.
		decision.skipReason = ""
	}

	if decision.skipReason == "" && !decision.isInternal {
		body, decodeErr := decodeCommand(r.log, &command, contentType, rec.command.Value)
		decision.body, _ = body.(proto.Message)
		if err != nil || decodeErr != nil {
			decision.skipReason = reasonUnreadable
		}
	}

	rec.complete(&command, decision.at)
	command.ExpectedVersion = nil // A variant's stream can have other versions.
	return decision
}

// add decodes the events of a decision, and adds it to the chunk.
func (r *decisionReader) add(ctx context.Context, decision pastDecision) error {
	decision.log = r.log
	decision.partition = r.partition
	isRemoved := func(e recordedEvent) bool { return r.log.Member(e.Aggregate) == nil }
	decision.events = slices.DeleteFunc(decision.events, isRemoved)
	decision.bodies = make([]any, len(decision.events))
	for i := range decision.events {
		e := &decision.events[i].Envelope
		body, err := usercode.CatchResult(func() (any, error) { return r.log.DecodeEvent(e) })
		if err != nil {
			return fmt.Errorf("event %s of %s: %w", e.ID(), e.Aggregate, err)
		}

		decision.bodies[i] = body
	}

	r.chunk = append(r.chunk, decision)
	if len(r.chunk) < chunkSize {
		return nil
	}

	return r.flush(ctx)
}

func (r *decisionReader) flush(ctx context.Context) error {
	select {
	case r.out <- r.chunk:
		r.chunk = make([]pastDecision, 0, chunkSize)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
