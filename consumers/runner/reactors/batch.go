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

// maxCommandBytes is the maximum size of a command's body. It is the default limit of Kafka's clients and brokers,
// minus room for the headers.
const maxCommandBytes = 900 << 10

// transaction is the state of one Kafka transaction: the records that it has sent, and the changes to the dead letters
// that take effect when it is committed.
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

// change is how a transaction changes the dead letters of a partition.
type change struct {
	put    []pointer
	remove []int64
	unmark []event.StreamKey
	// newlyBlocked are the streams that this transaction dead-letters, with the offset of their first dead letter.
	newlyBlocked map[event.StreamKey]int64
}

func newTransaction() *transaction { return &transaction{changes: map[*assignment]*change{}} }

func (tx *transaction) change(assigned *assignment) *change {
	c := tx.changes[assigned]
	if c == nil {
		c = &change{newlyBlocked: map[event.StreamKey]int64{}}
		tx.changes[assigned] = c
	}

	return c
}

// processBatch processes the polled events in one transaction.
func (t *transactor) processBatch(ctx context.Context, fetches kgo.Fetches) error {
	revoked := false
	var err error
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		assigned := t.reactor.assignments.get(topicPartition{f.Topic, f.Partition})
		revoked = revoked || assigned == nil
		if !revoked && assigned.stale && err == nil {
			err = t.catchUp(ctx, assigned, nil)
		}
	})
	if err != nil {
		return err
	}

	if err := t.gate.Begin(ctx, t.session); err != nil {
		return fmt.Errorf("%w: begin a transaction: %w", event.ErrUnavailable, err)
	}

	tx := newTransaction()
	if revoked { // a partition was revoked after it was polled
		return t.end(ctx, tx, fmt.Errorf("%w: a partition was revoked", event.ErrFenced))
	}

	for it := fetches.RecordIter(); !it.Done(); {
		rec := it.Next()
		assigned := t.reactor.assignments.get(topicPartition{rec.Topic, rec.Partition})
		if assigned == nil {
			return t.end(ctx, tx, fmt.Errorf("%w: a partition was revoked", event.ErrFenced))
		}

		if err := t.processEvent(tx, assigned, rec); err != nil {
			return t.end(ctx, tx, err)
		}
	}

	return t.end(ctx, tx, t.flush(ctx, tx))
}

// processEvent reacts to an event, or dead-letters it. An error aborts the transaction.
func (t *transactor) processEvent(tx *transaction, assigned *assignment, rec *kgo.Record) error {
	var e event.Recorded
	if wanted, err := t.parseIfWanted(assigned, rec, &e); err != nil || !wanted {
		return err
	}

	t.awaited = t.awaited || e.Awaited
	c := tx.change(assigned)
	ptr, known := assigned.deadLetters.at(rec.Offset)
	switch {
	case known && ptr.Stream == e.Key() && ptr.version == e.Version:
		return nil // dead-lettered by a transaction that seemed to be aborted
	case known: // the pointer is from a lost log, and would hide this event if it stayed
		assigned.deadLetters.remove(rec.Offset)
		defer func() {
			if len(c.put) == 0 || c.put[len(c.put)-1].Offset != rec.Offset {
				c.remove = append(c.remove, rec.Offset)
			}
		}()
	}

	first, blocked := c.newlyBlocked[e.Key()]
	if !blocked {
		first, blocked = assigned.deadLetters.firstOffset(e.Key())
	}

	if blocked {
		c.put = append(c.put, blockedPointer(e.Key(), e.Offset, e.Version, first))
		tx.deadLettered++
		return nil
	}

	recs, err := t.commandRecords(&e, nil)
	if err != nil {
		c.newlyBlocked[e.Key()] = e.Offset
		c.put = append(c.put, failedPointer(e.Key(), e.Offset, e.Version, err, 1))
		tx.deadLettered++
		t.reactor.cfg.Logger.Error("reacting to an event failed; its stream is dead-lettered",
			"aggregate", assigned.aggregate, "stream", e.Key(),
			"partition", assigned.partition, "offset", e.Offset, "error", err)
		return nil
	}

	t.send(tx, recs)
	return nil
}

// parseIfWanted parses an event's headers, and reports whether the reactor wants the event. An event of an unknown type
// is an error and not skipped, because the next version of the program, which is probably being deployed, may react to
// it.
func (t *transactor) parseIfWanted(assigned *assignment, rec *kgo.Record, e *event.Recorded) (bool, error) {
	if rec.Attrs.IsControl() {
		return false, nil
	}

	if err := record.ParseEvent(rec, assigned.aggregate, &t.names, &e.Envelope); err != nil {
		t.reactor.mu.Lock()
		t.reactor.mu.status.Foreign++
		t.reactor.mu.Unlock()
		return false, nil
	}

	if !t.reactor.knownTypes[assigned.aggregate][e.Type] {
		return false, fmt.Errorf(
			"%w: event %s of %s at offset %d has type %s; the reactor waits for a program that has the type",
			event.ErrUnknownType, e.ID(), assigned.aggregate, e.Offset, e.Type)
	}

	return t.reactor.wants[assigned.aggregate][e.Type], nil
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

// commandRecords returns the records of the commands that an event causes. If only is not nil, it selects the commands
// by ID.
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
	watchdog := time.AfterFunc(transactionTimeout, func() {
		message := fmt.Sprintf("the reaction to event %s (%s) does not return, and all other events wait",
			stream.Origin(version), typ)
		r.cfg.Logger.Error(message)
		r.recordFailure(errors.New(message))
	})
	defer watchdog.Stop()
	defer func() {
		if value := recover(); value != nil {
			caused = nil
			err = fmt.Errorf("the reaction panicked: %v", value)
			r.cfg.Logger.Error("the reaction panicked", "event", e.ID(), "type", e.Type, "panic", fmt.Sprint(value),
				"stack", string(debug.Stack()))
		}
	}()

	e.Body, err = r.cfg.Aggregates[stream.Log()].DecodeEvent(&e.Envelope)
	if err != nil {
		return nil, err
	}
	if e.Body == nil { // the event type is retired
		return nil, nil
	}

	return r.cfg.React(e)
}

// send produces the commands of an event.
func (t *transactor) send(tx *transaction, recs []*kgo.Record) {
	if len(recs) > 0 {
		tx.events++
	}

	tx.commands += len(recs)
	for _, rec := range recs {
		t.produce(tx, rec)
	}
}

// awaitRecords waits until the result of every record is known. After an error, the records are still in use.
func (tx *transaction) awaitRecords(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		tx.sent.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: end a transaction: commands were not written in time: %w",
			event.ErrOutcomeUnknown, ctx.Err())
	}
}

func (t *transactor) produce(tx *transaction, rec *kgo.Record) {
	tx.sent.Add(1)
	t.session.Produce(context.Background(), rec, func(_ *kgo.Record, err error) {
		defer tx.sent.Done()
		if err != nil {
			tx.failed.Lock()
			tx.failed.err = errors.Join(tx.failed.err, err)
			tx.failed.Unlock()
		}
	})
}

// flush sends the changes of dead letters, and waits for the result of every record, because a commit would include
// the records that succeeded even if others failed.
func (t *transactor) flush(ctx context.Context, tx *transaction) error {
	var err error
	for assigned, c := range tx.changes {
		for i := range c.put {
			rec, encodeErr := assigned.deadLetterPartition.put(t.reactor.cfg.Name, &c.put[i])
			if encodeErr != nil {
				err = errors.Join(err, encodeErr)
				continue
			}

			t.produce(tx, rec)
		}

		for _, offset := range c.remove {
			t.produce(tx, assigned.deadLetterPartition.record(pointerKey(t.reactor.cfg.Name, offset), nil))
		}

		for _, stream := range c.unmark {
			t.produce(tx, assigned.deadLetterPartition.record(markKey(t.reactor.cfg.Name, stream), nil))
		}
	}

	ending, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	if waitErr := tx.awaitRecords(ending); waitErr != nil {
		return waitErr
	}
	if tx.failed.err != nil {
		err = errors.Join(err, fmt.Errorf("%w: send commands: %w", event.ErrUnavailable, tx.failed.err))
	}

	return err
}

// end commits the transaction, or aborts it if err is not nil. After a commit, it updates the dead letters in
// memory. An error ends the session.
func (t *transactor) end(ctx context.Context, tx *transaction, err error) error {
	// A canceled end would leave the outcome unknown, so the end of ctx does not cancel it immediately.
	ending, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	if err := tx.awaitRecords(ending); err != nil {
		return err
	}
	if err != nil && !errors.Is(err, event.ErrFenced) {
		t.reactor.cfg.Logger.Warn("a transaction is aborted", "error", err)
	}

	// After the timeout, the brokers have aborted the transaction, but the client would retry forever.
	ending, cancelTimeout := context.WithTimeout(ending, transactionTimeout)
	defer cancelTimeout()
	committed, endErr := t.session.End(ending, kgo.TransactionEndTry(err == nil))
	t.enc.Reset()
	t.committed = committed && endErr == nil
	t.skippedSince = time.Time{}
	switch {
	case endErr != nil:
		return fmt.Errorf("%w: end a transaction: %w", event.ErrOutcomeUnknown, endErr)
	case err != nil && !errors.Is(err, event.ErrFenced):
		return err
	case !committed: // probably aborted because of a rebalance; the events will be read again
		for _, assigned := range t.reactor.assignments.all() {
			assigned.stale = true
		}

		return nil
	}

	for assigned, c := range tx.changes {
		for _, ptr := range c.put {
			assigned.deadLetters.put(ptr)
		}

		for _, offset := range c.remove {
			assigned.deadLetters.remove(offset)
		}

		for _, stream := range c.unmark {
			delete(assigned.deadLetters.marks, stream)
		}

		assigned.updateStreamCount()
	}

	t.reactor.recordCommit(tx)
	return nil
}

// clearFailure is called when a poll returned nothing to react to. It clears the last error.
func (r *Reactor) clearFailure() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.status.Joined {
		r.mu.status.Reason = ""
		r.mu.failingSince = time.Time{}
	}
}

// recordCommit adds a committed transaction to the status, and clears the last error.
func (r *Reactor) recordCommit(tx *transaction) {
	r.mu.Lock()
	r.mu.status.Events += int64(tx.events)
	r.mu.status.Commands += int64(tx.commands)
	r.mu.status.DeadLetteredEvents += int64(tx.deadLettered)
	r.mu.status.Transactions++
	r.mu.status.Reason = ""
	r.mu.failingSince = time.Time{}
	r.mu.Unlock()
	if tx.deadLettered > 0 && r.cfg.OnDeadLetters != nil {
		r.cfg.OnDeadLetters(tx.deadLettered)
	}
}
