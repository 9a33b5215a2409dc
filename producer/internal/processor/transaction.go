package processor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// endGrace is how long a transaction may take to end after the processor's context has ended.
	endGrace = 6 * time.Second
	// maxOutputFactor limits what a transaction may write, as a multiple of BatchBytes and of batchKeys.
	maxOutputFactor = 4
	// batchTime is how long the commands of a transaction should take. Nobody gets an outcome before the commit, and
	// publishers need a steady flow of outcomes to notice an overload.
	batchTime = 400 * time.Millisecond
	// cautiousBatch is the number of commands that a transaction may have while their speed is uncertain.
	cautiousBatch = 200
)

// errOutputTooLarge aborts a transaction that would take too long to write.
var errOutputTooLarge = errors.New("the commands write too much for one transaction; the next one takes fewer")

// transaction is a Kafka transaction. It decides one batch of commands, and collects the results to report after the
// commit.
type transaction struct {
	w     *worker
	kafka *txn.Transaction
	// consumer is the session's consumer, which is paused for a partition that has to be restored.
	consumer *kgo.Client
	now      time.Time
	// input is the partition whose commands are being decided.
	input txn.Input
	// touched are the partitions whose commands the transaction has begun to decide.
	touched []*ownedPartition
	// The following fields are reported after the commit.
	outcomes       []outcomeSummary
	causedRefusals []causedRefusal
	denials        []Denial
}

// batchOutput is how many commands a transaction had, how long they took, and the bytes and keys that they wrote.
type batchOutput struct {
	commands, bytes, keys int
	took                  time.Duration
}

// outcomeSummary contains the arguments for Hooks.Outcome.
type outcomeSummary struct {
	aggregate string
	kind      event.Kind
	replayed  bool
}

// transaction decides a batch and commits it. It reports whether the batch was committed. After an error, the result
// may be unknown, and the session must end.
func (w *worker) transaction(
	ctx, sessionCtx context.Context,
	sess *txn.Session,
	fetches kgo.Fetches,
) (committed bool, err error) {
	began := time.Now()
	w.beginBusy()
	defer w.endBusy()
	defer func() { w.handler.traces.end(committed) }()
	// A transaction that is interrupted stays open and blocks readers, so it gets some more time after ctx ends.
	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	t, err := w.begin(ctx, sess)
	if err != nil {
		return false, err
	}
	defer w.enc.Reset()

	decidingSince := time.Now()
	failure := t.decideAll(fetches)
	w.output.took = time.Since(decidingSince)
	if failure == nil {
		failure = t.storeKeys(ctx)
	}
	if failure == nil {
		failure = t.writeAndCommit(ctx)
	}

	t.measure(time.Since(began), failure == nil)
	if failure == nil {
		t.afterCommit(sessionCtx)
		return true, nil
	}

	if !errors.Is(failure, event.ErrOutcomeUnknown) {
		w.log.Warn("a transaction was aborted", "commands", len(t.outcomes), "why", failure)
	}

	w.learnSizeLimit(ctx, failure, t.touched...)
	return false, t.abort(ctx, sessionCtx)
}

// begin begins a transaction, to which the worker's command handler then emits its records.
func (w *worker) begin(ctx context.Context, sess *txn.Session) (*transaction, error) {
	kafka, err := sess.Begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("begin a transaction: %w", err)
	}

	t := &transaction{w: w, kafka: kafka, consumer: sess.Consumer(), now: w.p.cfg.Clock.Now()}
	w.output = batchOutput{}
	w.handler.emit = func(r *kgo.Record) {
		w.output.bytes += len(r.Value)
		kafka.Produce(t.input, r)
	}
	w.handler.findErasures = func(keys []personal.Key) (personal.Erasures, error) { return w.findErasures(ctx, keys) }
	w.handler.hasLiveKeys = func(key *personal.Key) (bool, error) { return w.hasLiveKeys(ctx, key) }
	return t, nil
}

// decideAll decides the polled commands, and stops at the first error.
func (t *transaction) decideAll(fetches kgo.Fetches) (err error) {
	defer t.w.deciding.Store(nil)
	t.outcomes = make([]outcomeSummary, 0, fetches.NumRecords())
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) > 0 && err == nil {
			err = t.decide(f)
		}
	})
	return err
}

// writeAndCommit writes the records, checks their offsets for signs that the log has lost data, and commits.
func (t *transaction) writeAndCommit(ctx context.Context) error {
	err := t.kafka.Flush(ctx)
	for _, owned := range t.touched {
		// Check this even after an error, because the records that were written can hide the loss from the restore.
		if loss, ok := owned.part.findOffsetRegression(); ok {
			err = errors.Join(err, owned.recordLoss(loss))
		}
	}

	if err != nil {
		return err
	}

	return t.commit(ctx)
}

// decide decides the commands of one partition, in order.
func (t *transaction) decide(fetched kgo.FetchTopicPartition) error {
	w := t.w
	owned := w.servingPartition(topicPartition{fetched.Topic, fetched.Partition})
	if owned == nil {
		return fmt.Errorf("%w: records of %s/%d, which is not served here",
			wire.ErrFenced, fetched.Topic, fetched.Partition)
	}

	t.input = owned.tp.input()
	if !slices.Contains(t.touched, owned) { // a poll can return a partition twice
		t.touched = append(t.touched, owned)
		owned.part.begin()
		t.observeSizeLimit(owned.part)
		// If the group's offset has expired, the consumer starts with commands that were decided long ago.
		t.kafka.CommitAtLeast(fetched.Topic, fetched.Partition, owned.next)
		bytesBefore := w.output.bytes
		if err := owned.part.advanceRound(time.Now(), w.p.cfg.RoundStep, w.handler.emit); err != nil {
			return err
		}

		w.output.bytes = bytesBefore // do not count snapshots, which do not grow with the batch
	}

	return owned.part.store.WithRandomReads(func() error { return t.decideRecords(owned, fetched) })
}

// decideRecords decides the records that have not been decided before.
func (t *transaction) decideRecords(owned *ownedPartition, fetched kgo.FetchTopicPartition) error {
	w := t.w
	predecoded := w.handler.startPredecoder(owned.part.typ, fetched.Records)
	defer predecoded.stop()

	for i, rec := range fetched.Records {
		if rec.Offset < owned.next {
			continue
		}

		if rec.Offset < owned.reached {
			// Restoring will find out whether commands were lost. Until then, nothing is decided twice.
			return fmt.Errorf("command %s/%d@%d was read again after %d",
				fetched.Topic, fetched.Partition, rec.Offset, owned.reached-1)
		}

		keysBefore := len(owned.part.overlay.keys)
		w.handler.scratch.validBody = predecoded.take(i)
		w.deciding.Store(rec)
		w.crashMarker.set(rec)
		outcome, err := w.handler.handle(owned.part, rec, t.now)
		w.crashMarker.clear()
		if err != nil {
			return fmt.Errorf("decide %s/%d@%d: %w", fetched.Topic, fetched.Partition, rec.Offset, err)
		}

		t.outcomes = append(t.outcomes, outcomeSummary{owned.part.typ.Name, outcome.Kind, outcome.Replayed})
		scratch := &w.handler.scratch
		isPersonal := owned.part.typ.Personal
		if refusal, ok := causedRefusalOf(&scratch.command, &scratch.sender, &outcome, isPersonal); ok {
			t.causedRefusals = append(t.causedRefusals, refusal)
		}
		if outcome.Kind == event.Denied {
			t.denials = append(t.denials, w.handler.scratch.denial)
		}

		w.output.commands++
		w.output.keys += len(owned.part.overlay.keys) - keysBefore
		isTooLarge := w.output.bytes > maxOutputFactor*w.p.cfg.BatchBytes || w.output.keys > maxOutputFactor*batchKeys
		if w.output.commands > 1 && isTooLarge {
			return errOutputTooLarge
		}
	}

	return nil
}

// afterCommit updates the local stores and reports the outcomes.
func (t *transaction) afterCommit(sessionCtx context.Context) {
	w := t.w
	for _, owned := range t.touched {
		owned.reached = owned.part.overlay.nextCommand
		t.updateStore(sessionCtx, owned)
	}

	if hook := w.p.cfg.Hooks.Outcome; hook != nil {
		for _, d := range t.outcomes {
			hook(d.aggregate, d.kind, d.replayed)
		}
	}

	w.reportCausedRefusals(t.causedRefusals)
	w.reportDenials(t.denials)
}

// updateStore moves the partition's committed changes into its store. If that fails, it restores the partition.
func (t *transaction) updateStore(sessionCtx context.Context, owned *ownedPartition) {
	err := owned.part.commit()
	if err != nil {
		t.w.log.Error("the local store failed and is restored from the log",
			"partition", owned.part.String(), "error", err)
		t.w.restoreAgain(sessionCtx, t.consumer, owned)
	}
}

// abort undoes the partitions' decisions and aborts the Kafka transaction. It then restores the partitions, because the
// cause may have been a damaged store or a log that has lost data. After an error, the session must end.
func (t *transaction) abort(ctx, sessionCtx context.Context) error {
	for _, owned := range t.touched {
		owned.part.abort()
	}

	if err := t.kafka.Abort(ctx); err != nil {
		return err
	}

	for _, owned := range t.touched {
		t.w.restoreAgain(sessionCtx, t.consumer, owned)
	}

	// The next transaction has the producer of the last committed one.
	return t.w.endReadBack(ctx, sessionCtx, t.consumer)
}

// measure calls Hooks.Transaction and Hooks.Loaded, and resets the partitions' counters.
func (t *transaction) measure(took time.Duration, committed bool) {
	hooks := &t.w.p.cfg.Hooks
	if hooks.Transaction != nil {
		hooks.Transaction(len(t.outcomes), took, committed)
	}

	for _, o := range t.touched {
		if hooks.Loaded != nil {
			hooks.Loaded(o.part.typ.Name, o.part.cacheHits, o.part.storeReads)
		}

		o.part.cacheHits = 0
		o.part.storeReads = 0
	}
}

// runSnapshotTransaction advances the partition's snapshot round in a separate transaction. Unless the worker is idle,
// it does so only if the round has waited too long for commands on its partition. After an error, the session must end.
func (w *worker) runSnapshotTransaction(
	ctx, sessionCtx context.Context,
	sess *txn.Session,
	owned *ownedPartition,
	idle bool,
) error {
	w.beginBusy()
	defer w.endBusy()
	if w.servingPartition(owned.tp) != owned {
		return nil
	}

	part := owned.part
	if !idle && time.Since(part.round.advancedAt) <= roundWaitTimeout {
		return nil
	}

	ctx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	t, err := w.begin(ctx, sess)
	if err != nil {
		return err
	}

	failure := t.writeSnapshots(ctx, owned)
	if failure == nil {
		t.updateStore(sessionCtx, owned)
		return nil
	}

	part.abort() // whether or not the snapshots were written, they are written again
	part.round.retryAt = time.Now().Add(roundWaitTimeout)
	if err := t.kafka.Abort(ctx); err != nil {
		return err
	}

	w.log.Warn("a snapshot round was interrupted; it continues later", "partition", part.String(), "error", failure)
	// The round must begin anew with a lower limit, because its unfinished page may be too large already.
	if w.learnSizeLimit(ctx, failure, owned) || part.damaged {
		w.restoreAgain(sessionCtx, t.consumer, owned)
	}

	return w.endReadBack(ctx, sessionCtx, t.consumer)
}

// writeSnapshots writes and commits the next snapshots of the partition's round.
func (t *transaction) writeSnapshots(ctx context.Context, owned *ownedPartition) error {
	owned.part.begin()
	t.observeSizeLimit(owned.part)
	hasRecords := false
	err := owned.part.advanceRound(time.Now(), idleStepSnapshots, func(r *kgo.Record) {
		hasRecords = true
		t.kafka.Produce(owned.tp.input(), r)
	})
	if err != nil || !hasRecords {
		return err
	}

	// Commit the partition's offset again, so that Kafka rejects the transaction if the partition has moved.
	if err := t.kafka.Recommit(ctx, owned.tp.topic, owned.tp.number, max(owned.next, owned.reached)); err != nil {
		return err
	}

	if err := t.kafka.Flush(ctx); err != nil {
		return err
	}

	t.kafka.KeepReceipts()
	return t.commit(ctx)
}

// resizeBatch halves the batch size after a transaction that was not committed, and doubles it after a commit. Outcomes
// can include large states. So if the commands wrote more than BatchBytes, the next batch is limited to the number of
// commands that would have fit. The same applies to the keys of personal data, and to batchTime.
func (w *worker) resizeBatch(committed bool) {
	maxCommands := w.p.cfg.BatchRecords
	output := w.output
	if output.bytes > w.p.cfg.BatchBytes {
		maxCommands = int(int64(output.commands) * int64(w.p.cfg.BatchBytes) / int64(output.bytes))
	}

	if output.keys > batchKeys {
		maxCommands = min(maxCommands, output.commands*batchKeys/output.keys)
	}

	if output.took > 0 && output.commands > 0 {
		inTime := int(time.Duration(output.commands) * batchTime / output.took)
		if output.took < batchTime/4 { // The fixed costs of a short batch can make its commands look slow.
			inTime = max(inTime, cautiousBatch)
		}

		maxCommands = min(maxCommands, inTime)
	}

	if committed {
		w.batchLimit = max(1, min(2*w.batchLimit, maxCommands))
	} else {
		w.batchLimit = max(1, min(w.batchLimit/2, maxCommands))
	}
}

// recordLoss records in the partition's store that the log has lost data, so that the partition stops.
func (o *ownedPartition) recordLoss(loss dataLoss) error {
	return errors.Join(newLossError(o.part, loss.topic, "%s", loss.description), o.part.noteLoss(loss))
}
