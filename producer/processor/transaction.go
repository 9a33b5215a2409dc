package processor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

const (
	// endGrace is how long a transaction may take to end after the processor's context has ended.
	endGrace = 6 * time.Second
	// unwritten is the offset of records that were not written.
	unwritten = math.MaxInt64
	// maxOutputFactor limits the bytes that a transaction may write, as a multiple of BatchBytes.
	maxOutputFactor = 4
)

// errOutputTooLarge aborts a transaction that would take too long to write.
var errOutputTooLarge = errors.New("the commands write too much for one transaction; the next one takes fewer")

// transaction is a Kafka transaction. It decides one batch of commands, and collects the results to report after the
// commit.
type transaction struct {
	w    *worker
	sess *kgo.GroupTransactSession
	now  time.Time
	// failure is the first reason not to commit. The client's goroutines set it as well.
	failure atomic.Pointer[error]
	// touched are the partitions whose commands the transaction has begun to decide.
	touched []*ownedPartition
	// The following fields are reported after the commit.
	outcomes          []outcomeSummary
	rejectedReactions []rejectedReaction
	denials           []Denial
}

// outcomeSummary contains the arguments for Hooks.Outcome.
type outcomeSummary struct {
	aggregate string
	kind      event.Kind
	replayed  bool
}

// transaction decides a batch and commits it. It reports whether the batch was committed. An error means that the
// result is unknown.
func (w *worker) transaction(
	ctx, sessionCtx context.Context,
	sess *kgo.GroupTransactSession,
	fetches kgo.Fetches,
) (committed bool, err error) {
	began := time.Now()
	w.beginBusy()
	defer w.endBusy()
	defer func() { w.step.traces.end(committed && err == nil) }()
	if err := w.gate.Begin(ctx, sess); err != nil {
		return false, fmt.Errorf("begin a transaction: %w", err)
	}

	// If sess.End is canceled, the client can no longer be used. So the transaction gets some more time after ctx ends.
	// That time is limited, in case the brokers do not respond.
	graceCtx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	t := &transaction{w: w, sess: sess, now: w.p.cfg.Clock()}
	written := t.write(graceCtx, func() {
		fetches.EachPartition(func(f kgo.FetchTopicPartition) {
			if len(f.Records) > 0 && t.failure.Load() == nil {
				t.fail(t.decide(f))
			}
		})
	})
	// Without a timeout, the client would retry forever.
	timeout := w.p.cfg.TransactionTimeout
	if written {
		defer w.enc.Reset()
	} else {
		defer w.enc.Forget() // the client may still use the records
		// An abort waits for the unwritten records. That can take 30 s, if a healthy broker is waiting for a frozen
		// broker. So give up after 40% of the usual timeout. A new session is faster, because it uses new connections.
		timeout = timeout * 2 / 5
	}

	endCtx, cancelEnding := context.WithTimeout(graceCtx, timeout)
	defer cancelEnding()
	committed, err = sess.End(endCtx, kgo.TransactionEndTry(t.failure.Load() == nil))
	w.lastTransactionEnd = time.Now()
	t.measure(time.Since(began), committed && err == nil)
	switch {
	case err != nil:
		t.abort()
		return false, fmt.Errorf("%w: end a transaction: %w", event.ErrOutcomeUnknown, err)
	case !committed:
		return false, t.afterAbort(sessionCtx)
	}

	t.afterCommit(sessionCtx)
	return true, nil
}

// write calls the produce function, and waits until the brokers have stored all records that the function emits. It
// reports whether the wait completed.
func (t *transaction) write(ctx context.Context, produce func()) (written bool) {
	w := t.w
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The brokers abort a transaction that takes longer than TransactionTimeout, counted from its first record. The
	// timer applies the same limit here. Without it, a partition without a leader would block the others forever.
	var deadline *time.Timer
	defer func() {
		if deadline != nil {
			deadline.Stop()
		}
	}()
	w.output.commands = 0
	w.output.bytes = 0
	w.step.emit = func(r *kgo.Record) {
		if deadline == nil {
			deadline = time.AfterFunc(w.p.cfg.TransactionTimeout, func() {
				t.fail(fmt.Errorf("%w: the brokers did not take all records within %v",
					event.ErrUnavailable, w.p.cfg.TransactionTimeout))
				cancel()
			})
		}

		w.output.bytes += len(r.Value)
		t.sess.Produce(ctx, r, func(r *kgo.Record, err error) {
			if err != nil {
				r.Offset = unwritten
				t.fail(err)
			}
		})
	}
	produce()
	w.deciding.Store(nil)
	// The session would commit even if some records were not written, so wait for all of them first.
	err := t.sess.Client().Flush(ctx)
	t.fail(err)
	for _, owned := range t.touched {
		// Check this even if something else has failed, because the records that were written can hide the loss from
		// the restore.
		if err == nil { // otherwise the client may still be setting the records' offsets
			if loss, ok := owned.part.findOffsetRegression(); ok {
				t.fail(owned.recordLoss(loss))
			}
		}

		if t.failure.Load() != nil {
			t.fail(owned.part.noteInDoubt())
		}
	}

	return err == nil
}

// fail records why the transaction cannot be committed. It ignores nil.
func (t *transaction) fail(err error) {
	if err != nil {
		t.failure.CompareAndSwap(nil, &err)
	}
}

// decide decides the commands of one partition, in order.
func (t *transaction) decide(fetched kgo.FetchTopicPartition) error {
	w := t.w
	owned := w.servingPartition(topicPartition{fetched.Topic, fetched.Partition})
	if owned == nil {
		return fmt.Errorf("%w: records of %s/%d, which is not served here",
			event.ErrFenced, fetched.Topic, fetched.Partition)
	}

	if !slices.Contains(t.touched, owned) { // a poll can return a partition twice
		t.touched = append(t.touched, owned)
		owned.part.begin()
		bytesBefore := w.output.bytes
		if err := owned.part.advanceRound(t.now, w.p.cfg.RoundStep, w.step.emit); err != nil {
			return err
		}

		w.output.bytes = bytesBefore // do not count snapshots, which do not grow with the batch
	}

	return owned.part.store.WithRandomReads(func() error { return t.decideRecords(owned, fetched) })
}

// decideRecords decides the records that have not been decided before.
func (t *transaction) decideRecords(owned *ownedPartition, fetched kgo.FetchTopicPartition) error {
	w := t.w
	for _, rec := range fetched.Records {
		if rec.Offset < owned.next {
			continue
		}

		if rec.Offset < owned.reached {
			// Restoring will find out whether commands were lost. Until then, nothing is decided twice.
			return fmt.Errorf("command %s/%d@%d was read again after %d",
				fetched.Topic, fetched.Partition, rec.Offset, owned.reached-1)
		}

		w.deciding.Store(rec)
		w.crashMarker.set(rec)
		outcome, err := w.step.processCommand(owned.part, rec, t.now)
		w.crashMarker.clear()
		if err != nil {
			return fmt.Errorf("decide %s/%d@%d: %w", fetched.Topic, fetched.Partition, rec.Offset, err)
		}

		t.outcomes = append(t.outcomes, outcomeSummary{owned.part.typ.Name, outcome.Kind, outcome.Replayed})
		if reaction, ok := rejectedReactionOf(&w.step.scratch.command, &outcome); ok {
			t.rejectedReactions = append(t.rejectedReactions, reaction)
		}
		if outcome.Kind == event.Denied {
			t.denials = append(t.denials, w.step.scratch.denial)
		}

		w.output.commands++
		if w.output.commands > 1 && w.output.bytes > maxOutputFactor*w.p.cfg.BatchBytes {
			return errOutputTooLarge
		}
	}

	return nil
}

// afterCommit updates the local stores and reports the outcomes.
func (t *transaction) afterCommit(sessionCtx context.Context) {
	w := t.w
	w.unexplainedAborts = 0
	for _, owned := range t.touched {
		if err := owned.part.commit(); err != nil {
			w.log.Error("the local store failed and is restored from the log",
				"partition", owned.part.String(), "error", err)
			w.restoreAgain(sessionCtx, t.sess.Client(), owned)
			continue
		}

		owned.reached = owned.part.cp.NextCommand
	}

	if hook := w.p.cfg.Hooks.Outcome; hook != nil {
		for _, d := range t.outcomes {
			hook(d.aggregate, d.kind, d.replayed)
		}
	}

	w.reportRejectedReactions(t.rejectedReactions)
	w.reportDenials(t.denials)
}

// afterAbort logs the reason and restores the partitions. It returns an error if the transaction may have been
// committed after all and a new session is needed to find out.
func (t *transaction) afterAbort(sessionCtx context.Context) error {
	w := t.w
	reason := "the group rebalanced"
	if failure := t.failure.Load(); failure != nil {
		reason = (*failure).Error()
	} else if !w.sawRevocation() {
		// The session turned the commit into an abort without reporting why, usually because of a rebalance that
		// revoked nothing. The restore finds out whether the broker committed. If this happens twice in a row, a new
		// session finds out instead.
		reason = "the session could not commit"
		w.unexplainedAborts++
		if w.unexplainedAborts > 1 {
			t.abort()
			return fmt.Errorf("%w: %s, again", event.ErrOutcomeUnknown, reason)
		}
	}

	w.log.Warn("a transaction was aborted", "commands", len(t.outcomes), "why", reason)
	t.abort()
	for _, o := range t.touched {
		w.restoreAgain(sessionCtx, t.sess.Client(), o)
	}

	return nil
}

// abort undoes the partitions' decisions.
func (t *transaction) abort() {
	for _, o := range t.touched {
		o.part.abort()
	}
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

// runSnapshotTransaction advances the partition's snapshot round in a separate transaction. An error means that the
// session can no longer be used.
func (w *worker) runSnapshotTransaction(
	ctx, sessionCtx context.Context,
	sess *kgo.GroupTransactSession,
	owned *ownedPartition,
) error {
	w.beginBusy()
	defer w.endBusy()
	if w.servingPartition(owned.tp) != owned {
		return nil
	}

	if err := w.gate.Begin(ctx, sess); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}

	graceCtx, cancel := txn.WithGracePeriod(ctx, endGrace)
	defer cancel()
	t := &transaction{w: w, sess: sess, now: w.p.cfg.Clock()}
	owned.part.begin()
	written := false
	t.write(graceCtx, func() {
		t.fail(owned.part.advanceRound(t.now, idleStepSnapshots, func(r *kgo.Record) {
			written = true
			w.step.emit(r)
		}))
	})
	endCtx, cancelEnding := context.WithTimeout(graceCtx, w.p.cfg.TransactionTimeout)
	defer cancelEnding()
	if written && t.failure.Load() == nil { // without records, Kafka has no open transaction
		// Commit the partition's offset again, so that Kafka rejects the transaction if the partition has moved.
		fence := txn.Fence{
			Session:         sess.Client(),
			Admin:           w.p.admin,
			Group:           w.p.cfg.group,
			TransactionalID: w.id,
			Late:            &w.gate.Late,
		}
		t.fail(fence.Commit(endCtx, owned.tp.topic, owned.tp.number, max(owned.next, owned.reached)))
	}

	committed, err := sess.End(endCtx, kgo.TransactionEndTry(t.failure.Load() == nil))
	w.lastTransactionEnd = time.Now()
	if err != nil || !committed {
		owned.part.abort() // whether or not the snapshots were written, they are written again
		owned.part.round.retryAt = time.Now().Add(roundWaitTimeout)
		if owned.part.damaged {
			w.restoreAgain(sessionCtx, sess.Client(), owned)
		}

		if why := t.failure.Load(); why != nil && err == nil {
			w.log.Warn("a snapshot round was interrupted; it continues later",
				"partition", owned.part.String(), "error", *why)
		}

		return err
	}

	if err := owned.part.commit(); err != nil {
		w.log.Error("the local store failed and is restored from the log",
			"partition", owned.part.String(), "error", err)
		w.restoreAgain(sessionCtx, sess.Client(), owned)
	}

	return nil
}

// resizeBatch halves the batch size after a transaction that was not committed, and doubles it after a commit. Outcomes
// can include large states. So if the commands wrote more than BatchBytes, the next batch is limited to the number of
// commands that would have fit.
func (w *worker) resizeBatch(committed bool) {
	maxCommands := w.p.cfg.BatchRecords
	output := w.output
	if output.bytes > w.p.cfg.BatchBytes {
		maxCommands = int(int64(output.commands) * int64(w.p.cfg.BatchBytes) / int64(output.bytes))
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

// sawRevocation reports whether partitions were revoked since the last call of rearm.
func (w *worker) sawRevocation() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.revoked
}
