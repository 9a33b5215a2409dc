package reactors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// transaction is the state of one Kafka transaction: the records that it has sent, and the changes to the dead letters
// that take effect when it is committed.
type transaction struct {
	kafka *txn.Transaction
	// changes contains the changes to the dead letters of each partition.
	changes map[*assignment]*change
	// sent contains the events that caused records, in order.
	sent []sentEvent
	// deadLettered counts the events that the transaction dead-letters.
	deadLettered int
}

// sentEvent is an event with the records that a transaction sends for it.
type sentEvent struct {
	assigned *assignment
	offset   int64
	records  []*kgo.Record
}

// change is how a transaction changes the dead letters of a partition.
type change struct {
	// put contains the dead letters to add or replace.
	put []pointer
	// remove contains the event offsets of the dead letters to remove.
	remove []int64
	// unmark contains the streams for which an operator's request (a mark) has been carried out.
	unmark []event.StreamKey
	// newlyBlocked are the streams that this transaction dead-letters, with the offset of their first dead letter.
	newlyBlocked map[event.StreamKey]int64
}

// begin begins a transaction. An error ends the session.
func (t *transactor) begin(ctx context.Context) (*transaction, error) {
	kafka, err := t.session.Begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("begin a transaction: %w", err)
	}

	kafka.LimitBatches(t.target.batchBytes())
	return &transaction{kafka: kafka, changes: map[*assignment]*change{}}, nil
}

// change returns the transaction's changes for a partition, and creates the entry if necessary.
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
	tx, err := t.begin(ctx)
	if err != nil {
		return err
	}

	polled, err := t.readWanted(ctx, fetches)
	if err == nil && slices.ContainsFunc(polled, polledEvent.isReadAgain) {
		err = t.deadCommands.update(ctx, t.reactor)
	}
	if err != nil {
		return t.end(ctx, tx, err)
	}

	for _, next := range polled {
		// Handlers that time out make a batch slow. Nothing has been written yet, so there is nothing to finish.
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		if err := t.processEvent(tx, next.assigned, next.recorded); err != nil {
			return t.end(ctx, tx, err)
		}
	}

	return t.end(ctx, tx, nil)
}

// polledEvent is an event that the reactor wants, with its partition.
type polledEvent struct {
	assigned *assignment
	recorded *sourceEvent
}

func (p polledEvent) isReadAgain() bool { return p.assigned.deadLetters.isReadAgain(p.recorded.Offset) }

// readWanted returns the polled events that the reactor wants, with their personal fields decrypted. An error aborts
// the transaction, so that the events are polled again.
func (t *transactor) readWanted(ctx context.Context, fetches kgo.Fetches) ([]polledEvent, error) {
	var polled []polledEvent
	var events []*sourceEvent
	recorded := &sourceEvent{}
	for it := fetches.RecordIter(); !it.Done(); {
		rec := it.Next()
		assigned := t.assignments.get(topicPartition{rec.Topic, rec.Partition})
		if assigned == nil {
			return nil, fmt.Errorf("%w: a partition was revoked", wire.ErrFenced)
		}

		wanted, err := t.parseIfWanted(assigned, rec, recorded)
		if err != nil {
			return nil, err
		}
		if !wanted {
			continue
		}

		polled = append(polled, polledEvent{assigned: assigned, recorded: recorded})
		events = append(events, recorded)
		recorded = &sourceEvent{}
	}

	return polled, t.reactor.decrypt(ctx, events...)
}

// processEvent reacts to an event, or dead-letters it. It returns an error if the event must wait.
func (t *transactor) processEvent(tx *transaction, assigned *assignment, recorded *sourceEvent) error {
	t.pacer.add(recorded.ChainOrigin(), recorded.Awaited)
	changes := tx.change(assigned)
	existing, exists := assigned.deadLetters.at(recorded.Offset)
	switch {
	case exists && existing.Stream == recorded.Key() && existing.version == recorded.Version:
		return nil // It is read again, or a transaction that seemed to be aborted has dead-lettered it.
	case exists:
		// The dead letter refers to another event, which had this offset before the log lost records. Remove it from
		// the topic, unless this event is dead-lettered below and so replaces it.
		assigned.deadLetters.remove(recorded.Offset)
		defer func() {
			if len(changes.put) == 0 || changes.put[len(changes.put)-1].Offset != recorded.Offset {
				changes.remove = append(changes.remove, recorded.Offset)
			}
		}()
	}

	isReadAgain := assigned.deadLetters.isReadAgain(recorded.Offset)
	if isReadAgain && assigned.deadLetters.dropped.contains(droppedEvent(recorded.Offset)) {
		return nil
	}

	firstOffset, blocked := changes.newlyBlocked[recorded.Key()]
	if !blocked {
		firstOffset, blocked = assigned.deadLetters.firstOffset(recorded.Key())
	}

	if blocked && firstOffset < recorded.Offset {
		changes.put = append(changes.put, pointerTo(&recorded.Envelope, isReadAgain).behind(firstOffset))
		tx.deadLettered++
		return nil
	}

	records, err := t.recordsFor(assigned, recorded, selection{isReadAgain: isReadAgain})
	if mustWait(err) {
		return fmt.Errorf("event %s of %s waits: %w", recorded.ID(), assigned.aggregate, err)
	}
	if err != nil {
		changes.newlyBlocked[recorded.Key()] = recorded.Offset
		changes.put = append(changes.put, pointerTo(&recorded.Envelope, isReadAgain).failed(err))
		tx.deadLettered++
		t.reactor.cfg.Logger.Error("reacting to an event failed; its stream is dead-lettered",
			"aggregate", assigned.aggregate, "stream", recorded.Key(),
			"partition", assigned.partition, "offset", recorded.Offset, "error", err)
		return nil
	}

	tx.send(assigned, recorded.Offset, records)
	return nil
}

// parseIfWanted parses an event's headers into recorded, and reports whether the reactor wants the event. An event of
// an unknown type causes an error. It must not be skipped, because a new release of the application is probably being
// deployed, and that release may react to the event.
func (t *transactor) parseIfWanted(assigned *assignment, rec *kgo.Record, recorded *sourceEvent) (bool, error) {
	if rec.Attrs.IsControl() {
		return false, nil
	}

	if err := record.ParseEvent(rec, assigned.aggregate, &t.names, &recorded.Envelope); err != nil {
		t.reactor.mu.Lock()
		t.reactor.mu.status.Foreign++
		t.reactor.mu.Unlock()
		return false, nil
	}

	if !t.reactor.knownTypes[assigned.aggregate][recorded.Type] {
		return false, fmt.Errorf(
			"%w: event %s of %s at offset %d has type %s; the reactor waits for a program that has the type",
			event.ErrUnknownType, recorded.ID(), assigned.aggregate, recorded.Offset, recorded.Type)
	}

	if _, err := t.reactor.cfg.Aggregates[assigned.aggregate].RequireMember(recorded.Aggregate); err != nil {
		return false, fmt.Errorf("%w; the reactor waits at offset %d for a program that has it", err, recorded.Offset)
	}

	if filter := t.reactor.cfg.Filter; filter != nil && !filter(&recorded.Envelope) {
		return false, nil
	}

	return t.reactor.wants[assigned.aggregate][recorded.Type], nil
}

// recordsFor returns the records that an event causes, or the reason to dead-letter the event. See target.records.
func (t *transactor) recordsFor(assigned *assignment, e *sourceEvent, wanted selection) ([]*kgo.Record, error) {
	if err := assigned.rejected[e.Offset]; err != nil {
		return nil, err
	}

	if err := t.reactor.checkErased(e, wanted.only != nil); err != nil {
		return nil, err
	}

	wanted.dead = t.deadCommands.names
	wanted.dropped = assigned.deadLetters.dropped
	records, err := t.target.records(&t.enc, e, wanted)
	return records, t.reactor.cfg.Aggregates[assigned.aggregate].Redact(err)
}

// send adds the records for the event at an offset to the transaction.
func (tx *transaction) send(assigned *assignment, offset int64, records []*kgo.Record) {
	if len(records) > 0 {
		tx.sent = append(tx.sent, sentEvent{assigned: assigned, offset: offset, records: records})
	}

	for _, rec := range records {
		tx.kafka.Produce(assigned.input(), rec)
	}
}

// commit adds the changes of dead letters to the transaction, writes all records and commits them.
func (t *transactor) commit(ctx context.Context, tx *transaction) error {
	name := t.reactor.cfg.Name
	for assigned, changes := range tx.changes {
		for i := range changes.put {
			rec, err := assigned.deadLetterPartition.put(name, &changes.put[i])
			if err != nil {
				return err
			}

			tx.kafka.Produce(assigned.input(), rec)
		}

		remove := func(key []byte) { tx.kafka.Produce(assigned.input(), assigned.deadLetterPartition.record(key, nil)) }
		for _, offset := range changes.remove {
			remove(pointerKey(name, offset))
		}

		for _, stream := range changes.unmark {
			remove(markKey(name, stream))
		}
	}

	if err := tx.kafka.Flush(ctx); err != nil {
		return err
	}

	return tx.kafka.CommitAndFinish(ctx)
}

// end commits the transaction, or aborts it if failure is not nil or the commit fails. After a commit, it updates the
// dead letters in memory. It returns an error, which ends the session, unless the transaction was committed, or a
// rebalance or a rejected record has caused the abort.
func (t *transactor) end(ctx context.Context, tx *transaction, failure error) error {
	// A transaction that is interrupted stays open and blocks readers, so it gets some more time after ctx ends.
	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	defer t.enc.Reset()
	if failure == nil {
		failure = t.commit(ctx, tx)
	}

	t.committed = failure == nil
	t.skippedSince = time.Time{}
	if failure != nil {
		rejected := t.isolateRejected(ctx, tx, failure)
		if err := tx.kafka.Abort(ctx); err != nil {
			return err
		}
		if rejected || errors.Is(failure, wire.ErrFenced) {
			return nil // the events of the remaining partitions are polled again
		}

		t.reactor.cfg.Logger.Warn("a transaction was aborted", "error", failure)
		return failure
	}

	for assigned, changes := range tx.changes {
		for _, ptr := range changes.put {
			assigned.deadLetters.put(ptr)
			delete(assigned.rejected, ptr.Offset)
		}

		for _, offset := range changes.remove {
			assigned.deadLetters.remove(offset)
			delete(assigned.rejected, offset)
		}

		for _, stream := range changes.unmark {
			delete(assigned.deadLetters.marks, stream)
		}

		if len(changes.put)+len(changes.remove) > 0 {
			assigned.updateCounts()
		}
	}

	t.reactor.recordCommit(tx)
	return nil
}

// recordCommit adds a committed transaction to the status.
func (r *Reactor) recordCommit(tx *transaction) {
	var records int64
	for _, sent := range tx.sent {
		records += int64(len(sent.records))
	}

	r.mu.Lock()
	if r.cfg.Outbound != nil {
		r.mu.status.Published += records
	} else {
		r.mu.status.Commands += records
	}

	r.mu.status.DeadLetteredEvents += int64(tx.deadLettered)
	r.mu.status.Transactions++
	r.mu.Unlock()
	if r.cfg.OnCommit != nil {
		r.cfg.OnCommit(len(tx.sent), int(records), tx.deadLettered)
	}
}
