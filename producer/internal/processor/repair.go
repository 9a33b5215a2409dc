package processor

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// Kafka can commit a transaction in some partitions and abort it in others. Every restore looks for such a torn
// transaction (package logtail). The worker then appends the aborted records again, and restores the partition again.

// tornError ends the restore of a partition whose last transaction is torn.
type tornError struct{ tail *logtail.Tail }

func (e *tornError) Error() string {
	return "finishing a torn transaction with the commands " + record.DescribeCommands(e.tail.Missing())
}

// errAwaitsRepair ends the update of a follower. It wraps event.ErrCorrupt so that the process joins the group without
// this store, because only an owner can repair the log.
var errAwaitsRepair = fmt.Errorf("%w: the last events and outcomes do not match; waiting for the partition's owner",
	event.ErrCorrupt)

// checkTail checks that the partition's last transaction is whole, and returns the offset after the last command that
// has an outcome. decided is the group's offset. The errors are those of restorer.restore.
func (rs *restorer) checkTail(ctx context.Context, part *partition, log bounds, decided kadm.Offset) (int64, error) {
	var witnesses []logtail.Witness
	if cp, ok := part.currentCheckpoint(); ok {
		if err := part.checkAgainstLog(&cp, log); err != nil {
			return 0, err
		}

		if cp.LastOutcome != (store.RecordID{}) {
			witness := logtail.Witness{Producer: producerOf(cp.LastOutcome), Command: cp.NextCommand - 1}
			witnesses = append(witnesses, witness)
		}
	}

	source := logtail.Partition{
		Client:   rs.admin,
		Log:      part.typ.Name,
		Topics:   part.topics,
		Number:   part.number,
		Recovery: part.recovery,
		Start:    log.start,
		End:      log.end,
		OnStuck: func(ctx context.Context, topic string) error {
			// Reactors also write dead letters, and a paused reactor does not end its hanging transactions. If they
			// cannot be ended here, the read keeps waiting.
			anyRole := txn.Hanging{Admin: rs.admin, Prefix: rs.prefix + ".", Log: rs.log}
			_ = anyRole.End(ctx, kadm.TopicsSet{topic: {part.number: {}}})
			return rs.unblocker(part, topic)(ctx)
		},
	}
	tail, err := source.Read(ctx, append(witnesses, logtail.WitnessesOf(decided)...)...)
	if err == nil {
		err = source.Verify(ctx, tail)
	}
	if loss, ok := errors.AsType[*logtail.LossError](err); ok {
		return 0, newLossError(part, loss.Topic, "%v", loss)
	}
	if err != nil {
		return 0, fmt.Errorf("restore %s: %w", part, err)
	}

	// The events and the outcomes also match if both topics have lost the same transactions.
	if decided.At > tail.NextCommand {
		if err := rs.checkReceipt(ctx, part, decided); err != nil {
			return 0, err
		}
	}

	if len(tail.Missing()) > 0 {
		return 0, &tornError{tail}
	}

	return tail.NextCommand, nil
}

// currentCheckpoint returns the store's checkpoint, if the store has one from the log's current generation.
func (p *partition) currentCheckpoint() (_ store.Checkpoint, ok bool) {
	if p.store == nil {
		return store.Checkpoint{}, false
	}

	cp, ok, err := p.store.Checkpoint()
	return cp, ok && err == nil && cp.Generation == p.recovery.CurrentGeneration()
}

// checkReceipt returns an error if the log has lost records of the transaction that has committed an offset.
func (rs *restorer) checkReceipt(ctx context.Context, part *partition, decided kadm.Offset) error {
	var refs []partitionlog.Ref
	for _, written := range partitionlog.ParseReceipt(decided.Metadata).Spans() {
		refs = append(refs, written.Last)
	}

	_, err := rs.checkRecords(ctx, part, refs)
	return err
}

// findTornLocked returns a partition that waits for a repair, or nil. The caller must hold w.mu.
func (w *worker) findTornLocked() (*ownedPartition, *logtail.Tail) {
	for _, owned := range w.mu.owned {
		if torn, ok := errors.AsType[*tornError](owned.err); ok {
			return owned, torn.tail
		}
	}

	return nil, nil
}

// repairTorn repairs one partition, if any waits for that. After an error, the session must end.
func (w *worker) repairTorn(ctx, sessionCtx context.Context, sess *txn.Session) error {
	w.beginBusy()
	defer w.endBusy()
	w.mu.Lock()
	owned, tail := w.findTornLocked()
	w.mu.Unlock()
	if owned == nil {
		return nil
	}

	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	t, err := w.begin(ctx, sess)
	if err != nil {
		return err
	}

	failure := t.appendAgain(ctx, owned, tail)
	if failure == nil || errors.Is(failure, event.ErrOutcomeUnknown) {
		w.reportRepair(owned.part, tail)
	}

	if failure != nil {
		w.log.Warn("cannot finish a torn transaction; trying again", "partition", owned.part.String(), "error", failure)
		if err := t.kafka.Abort(ctx); err != nil {
			return err
		}
	}

	if err := w.endReadBack(ctx, sessionCtx, sess.Consumer()); err != nil {
		return err
	}

	w.restoreAgain(sessionCtx, sess.Consumer(), owned)
	return nil
}

// appendAgain writes and commits the missing records of a tail.
func (t *transaction) appendAgain(ctx context.Context, owned *ownedPartition, tail *logtail.Tail) error {
	for _, rec := range tail.Missing() {
		t.kafka.Produce(owned.tp.input(), rec)
	}

	// With the offset, Kafka rejects the transaction if the partition has moved.
	if err := t.kafka.Recommit(ctx, owned.tp.topic, owned.tp.number, tail.NextCommand); err != nil {
		return err
	}

	t.kafka.CommitAtLeast(owned.tp.topic, owned.tp.number, tail.NextCommand)
	if err := t.kafka.Flush(ctx); err != nil {
		return err
	}

	return t.commit(ctx)
}

func (w *worker) reportRepair(part *partition, tail *logtail.Tail) {
	w.log.Error("Kafka has torn a transaction; its aborted records were appended again; run `cqrsflow verify`",
		"partition", part.String(), "commands", record.DescribeCommands(tail.Missing()),
		"events", len(tail.Events), "outcomes", len(tail.Outcomes), "deadLetters", len(tail.DeadLetters))
	if hook := w.p.cfg.Hooks.Repaired; hook != nil {
		hook(part.typ.Name)
	}
}
