package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxCommandBytes is the maximum size of a command's body in bytes: what Kafka's clients and brokers accept by default,
// less headers.
const maxCommandBytes = 900 << 10

// transaction has the state of one transaction: what it has sent, and how it changes the parked events once it is
// committed.
type transaction struct {
	changes          map[*assignment]*change
	events, commands int
	deadLettered     int

	sent   sync.WaitGroup
	failed struct {
		sync.Mutex
		err error
	}
}

// change is how a transaction changes the parked events of a partition.
type change struct {
	put    []pointer
	remove []int64
	unmark []event.StreamKey
	// newlyBlocked are the streams that this transaction parks, with the offset from which they are parked.
	newlyBlocked map[event.StreamKey]int64
}

func newTransaction() *transaction { return &transaction{changes: map[*assignment]*change{}} }

func (s *transaction) change(st *assignment) *change {
	c := s.changes[st]
	if c == nil {
		c = &change{newlyBlocked: map[event.StreamKey]int64{}}
		s.changes[st] = c
	}

	return c
}

// processBatch processes the polled events in one transaction.
func (t *transactor) processBatch(ctx context.Context, fetches kgo.Fetches) error {
	gone := false
	var err error
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		st := t.reactor.assignments.get(topicPartition{f.Topic, f.Partition})
		gone = gone || st == nil
		if !gone && st.stale && err == nil {
			err = t.catchUp(ctx, st, nil)
		}
	})
	if err != nil {
		return err
	}

	if err := t.gate.Begin(ctx, t.session); err != nil {
		return fmt.Errorf("%w: begin a transaction: %w", event.ErrUnavailable, err)
	}

	s := newTransaction()
	if gone { // a partition was revoked after it was polled
		return t.end(ctx, s, fmt.Errorf("%w: a partition was revoked", event.ErrFenced))
	}

	for it := fetches.RecordIter(); !it.Done(); {
		rec := it.Next()
		if st := t.reactor.assignments.get(topicPartition{rec.Topic, rec.Partition}); st != nil {
			if err := t.processEvent(s, st, rec); err != nil {
				return t.end(ctx, s, err)
			}

			continue
		}

		return t.end(ctx, s, fmt.Errorf("%w: a partition was revoked", event.ErrFenced))
	}

	return t.end(ctx, s, t.flush(ctx, s))
}

// processEvent reacts to an event, or parks it. An error aborts the transaction.
func (t *transactor) processEvent(s *transaction, st *assignment, rec *kgo.Record) error {
	var e event.Recorded
	if wanted, err := t.parseIfWanted(st, rec, &e); err != nil || !wanted {
		return err
	}

	t.awaited = t.awaited || e.Awaited
	c := s.change(st)
	ptr, known := st.deadLetters.at(rec.Offset)
	switch {
	case known && ptr.Stream == e.Key() && ptr.version == e.Version:
		return nil // parked by a transaction that seemed to be aborted
	case known: // the pointer is from a lost log, and would hide this event if it stayed
		st.deadLetters.remove(rec.Offset)
		defer func() {
			if len(c.put) == 0 || c.put[len(c.put)-1].Offset != rec.Offset {
				c.remove = append(c.remove, rec.Offset)
			}
		}()
	}

	first, held := c.newlyBlocked[e.Key()]
	if !held {
		first, held = st.deadLetters.firstOffset(e.Key())
	}

	if held {
		c.put = append(c.put, blockedPointer(e.Key(), e.Offset, e.Version, first))
		s.deadLettered++
		return nil
	}

	recs, err := t.commandRecords(&e, nil)
	if err != nil {
		c.newlyBlocked[e.Key()] = e.Offset
		c.put = append(c.put, failedPointer(e.Key(), e.Offset, e.Version, err, 1))
		s.deadLettered++
		t.reactor.cfg.Logger.Error("reacting to an event failed; its stream is parked",
			"aggregate", st.aggregate, "stream", e.Key(),
			"partition", st.partition, "offset", e.Offset, "error", err)
		return nil
	}

	t.send(s, recs)
	return nil
}

// parseIfWanted parses an event's headers, and reports whether the reactor wants the event. An event of an unknown type
// is an error and not skipped, because the next version of the program, which is probably being deployed, may react to
// it.
func (t *transactor) parseIfWanted(st *assignment, rec *kgo.Record, e *event.Recorded) (bool, error) {
	if rec.Attrs.IsControl() {
		return false, nil
	}

	if err := record.ParseEvent(rec, st.aggregate, &t.names, &e.Envelope); err != nil {
		t.reactor.mu.Lock()
		t.reactor.mu.status.Foreign++
		t.reactor.mu.Unlock()
		return false, nil
	}

	if !t.reactor.knownTypes[st.aggregate][e.Type] {
		return false, fmt.Errorf(
			"%w: event %s of %s at offset %d has type %s; the reactor waits for a program that has the type",
			event.ErrUnknownType, e.ID(), st.aggregate, e.Offset, e.Type)
	}

	return t.reactor.wants[st.aggregate][e.Type], nil
}

// outgoing is a signed command with its body.
type outgoing struct {
	event.Command
	body Command
}

// record returns the command's record. partitions has the number of partitions of each target.
func (o *outgoing) record(enc *record.Encoder, prefix string, partitions map[string]int32) *kgo.Record {
	return enc.Command(&o.Command, topology.TopicsOf(prefix, o.body.To.Log()).Commands,
		topology.PartitionOf(o.body.To.RecordKey(), partitions[o.body.To.Log()]), o.body.ContentType, o.body.Data)
}

// commandRecords returns the records of the commands that an event causes; unless only is nil, of those with these IDs.
func (t *transactor) commandRecords(e *event.Recorded, only []string) ([]*kgo.Record, error) {
	caused, err := t.reactor.deriveCommands(e)
	caused = slices.DeleteFunc(caused, func(o outgoing) bool { return only != nil && !slices.Contains(only, o.ID) })
	out := make([]*kgo.Record, len(caused))
	for i := range caused {
		out[i] = caused[i].record(&t.enc, t.reactor.cfg.Prefix, t.reactor.partitions)
	}

	return out, err
}

// deriveCommands returns the commands that an event causes.
func (r *Reactor) deriveCommands(e *event.Recorded) ([]outgoing, error) {
	caused, err := r.react(e)
	if err != nil {
		return nil, err
	}

	if len(caused) > 0 && e.Reactions >= r.cfg.MaxReactions {
		return nil, fmt.Errorf("%w: %d reactors in a row led to event %s: they probably trigger each other in a "+
			"loop. If they do not, raise MaxReactions",
			event.ErrInvalid, e.Reactions, e.ID())
	}

	out := make([]outgoing, 0, len(caused))
	for i, c := range caused {
		switch {
		case !slices.Contains(r.cfg.Targets, c.To.Log()):
			return nil, fmt.Errorf("%w: it caused a command for %q, which is not one of the targets",
				event.ErrConfig, c.To.Log())
		case len(c.Data) > maxCommandBytes:
			return nil, fmt.Errorf("%w: it caused a %s of %d bytes; at most %d are allowed",
				event.ErrInvalid, c.Type, len(c.Data), maxCommandBytes)
		}

		if err := c.To.Check(); err != nil {
			return nil, fmt.Errorf("it caused a %s: %w", c.Type, err)
		}

		cmd := event.Command{
			ID:            CommandID(r.cfg.Name, &e.Envelope, i),
			Type:          c.Type,
			Time:          e.Time,
			After:         e.RecordedTime,
			CausationID:   e.ID(),
			CorrelationID: cmp.Or(e.CorrelationID, e.CausationID),
			Reactions:     e.Reactions + 1,
			Awaited:       e.Awaited,
			ReturnState:   e.Awaited,
			TraceParent:   e.TraceParent,
			Origin:        e.ChainOrigin(),
			Cause: event.Cause{
				Reactor: r.cfg.Name,
				Event:   event.Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.Offset},
			},
		}
		cmd.SendTo(c.To)
		if r.cfg.Sign != nil {
			if err := r.cfg.Sign(&cmd, c.ContentType, c.Data); err != nil {
				return nil, fmt.Errorf("it caused a %s: %w", c.Type, err)
			}
		}

		out = append(out, outgoing{cmd, c})
	}

	return out, nil
}

// react decodes the event and calls the reaction. If either panics, it returns an error.
func (r *Reactor) react(e *event.Recorded) (caused []Command, err error) {
	stream := e.Address()
	version := e.Version
	typ := e.Type
	defer time.AfterFunc(transactionTimeout, func() {
		why := fmt.Sprintf("the reaction to event %s (%s) does not return, and all other events wait",
			stream.Origin(version), typ)
		r.cfg.Logger.Error(why)
		r.recordFailure(errors.New(why))
	}).Stop()
	defer func() {
		if why := recover(); why != nil {
			caused = nil
			err = fmt.Errorf("the reaction panicked: %v", why)
			r.cfg.Logger.Error("the reaction panicked", "event", e.ID(), "type", e.Type, "panic", fmt.Sprint(why),
				"stack", string(debug.Stack()))
		}
	}()
	// nil: it is retired
	if e.Body, err = r.cfg.Aggregates[stream.Log()].DecodeEvent(&e.Envelope); err != nil || e.Body == nil {
		return nil, err
	}

	return r.cfg.React(e)
}

// send produces the commands of an event.
func (t *transactor) send(s *transaction, recs []*kgo.Record) {
	if len(recs) > 0 {
		s.events++
	}

	s.commands += len(recs)
	for _, rec := range recs {
		t.produce(s, rec)
	}
}

// awaitRecords waits until the result of every record is known. After an error, the records are still in use.
func (s *transaction) awaitRecords(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.sent.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: end a transaction: commands were not written in time: %w",
			event.ErrOutcomeUnknown, ctx.Err())
	}
}

func (t *transactor) produce(s *transaction, rec *kgo.Record) {
	s.sent.Add(1)
	t.session.Produce(context.Background(), rec, func(_ *kgo.Record, err error) {
		defer s.sent.Done()
		if err != nil {
			s.failed.Lock()
			s.failed.err = errors.Join(s.failed.err, err)
			s.failed.Unlock()
		}
	})
}

// flush sends the changes of parked events, and waits for the result of every record, because a commit would include
// the records that succeeded even if others failed.
func (t *transactor) flush(ctx context.Context, s *transaction) error {
	var err error
	for st, c := range s.changes {
		for i := range c.put {
			rec, perr := st.deadLetterPartition.put(t.reactor.cfg.Name, &c.put[i])
			if perr != nil {
				err = errors.Join(err, perr)
				continue
			}

			t.produce(s, rec)
		}

		for _, offset := range c.remove {
			t.produce(s, st.deadLetterPartition.record(pointerKey(t.reactor.cfg.Name, offset), nil))
		}

		for _, stream := range c.unmark {
			t.produce(s, st.deadLetterPartition.record(markKey(t.reactor.cfg.Name, stream), nil))
		}
	}

	ending, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	if serr := s.awaitRecords(ending); serr != nil {
		return serr
	}
	if s.failed.err != nil {
		err = errors.Join(err, fmt.Errorf("%w: send commands: %w", event.ErrUnavailable, s.failed.err))
	}

	return err
}

// end commits the transaction, or aborts it if err is not nil. After a commit, it updates the parked events in
// memory. An error ends the session.
func (t *transactor) end(ctx context.Context, s *transaction, err error) error {
	// A canceled end would leave the outcome unknown, so the end of ctx does not cancel it immediately.
	ending, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	if err := s.awaitRecords(ending); err != nil {
		return err
	}
	if err != nil && !errors.Is(err, event.ErrFenced) {
		t.reactor.cfg.Logger.Warn("a transaction is aborted", "error", err)
	}

	// then the brokers have aborted it, but the client would retry forever
	ending, late := context.WithTimeout(ending, transactionTimeout)
	defer late()
	committed, endErr := t.session.End(ending, kgo.TransactionEndTry(err == nil))
	t.enc.Reset()
	t.committed = committed && endErr == nil
	t.skippedSince = time.Time{}
	switch {
	case endErr != nil:
		return fmt.Errorf("%w: end a transaction: %w", event.ErrOutcomeUnknown, endErr)
	case err != nil && !errors.Is(err, event.ErrFenced):
		return err
	case !committed: // as far as is known, because of a rebalance; the events are read again
		for _, st := range t.reactor.assignments.all() {
			st.stale = true
		}

		return nil
	}

	for st, c := range s.changes {
		for _, ptr := range c.put {
			st.deadLetters.put(ptr)
		}

		for _, offset := range c.remove {
			st.deadLetters.remove(offset)
		}

		for _, stream := range c.unmark {
			delete(st.deadLetters.marks, stream)
		}

		st.updateStreamCount()
	}

	t.reactor.recordCommit(s)
	return nil
}

// clearFailure is called when a poll returned nothing to react to. It clears the last error.
func (r *Reactor) clearFailure() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.status.Joined {
		r.mu.status.Reason, r.mu.failing = "", time.Time{}
	}
}

func (r *Reactor) recordCommit(s *transaction) {
	r.mu.Lock()
	r.mu.status.Events += int64(s.events)
	r.mu.status.Commands += int64(s.commands)
	r.mu.status.DeadLetteredEvents += int64(s.deadLettered)
	r.mu.status.Transactions++
	r.mu.status.Reason, r.mu.failing = "", time.Time{}
	r.mu.Unlock()
	if s.deadLettered > 0 && r.cfg.OnDeadLetters != nil {
		r.cfg.OnDeadLetters(s.deadLettered)
	}
}
