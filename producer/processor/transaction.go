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
	// endGrace is how long a transaction may take to end after the processor was asked to stop.
	endGrace = 6 * time.Second
	// unwritten is the offset of records that were not written.
	unwritten = math.MaxInt64
	// maxOutput limits what a transaction may write, as a multiple of BatchBytes.
	maxOutput = 4
)

// errOutputTooLarge aborts a transaction that would take too long to write.
var errOutputTooLarge = errors.New("the commands write too much for one transaction; the next one takes fewer")

// transaction decides one batch of commands, and keeps what to report once it is committed.
type transaction struct {
	w    *worker
	sess *kgo.GroupTransactSession
	now  time.Time
	// failure is the first reason not to commit. The client's goroutines set it as well.
	failure           atomic.Pointer[error]
	touched           []*ownedPartition
	outcomes          []decided
	rejectedReactions []rejectedReaction
	denials           []Denial
}

type decided struct {
	aggregate string
	kind      event.Kind
	replayed  bool
}

// transaction decides a batch and commits it. It returns whether the batch was committed. An error means that this is
// unknown.
func (w *worker) transaction(
	ctx, life context.Context,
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

	// If End is cancelled, the client can no longer be used. So when ctx ends, the transaction may still end, within a
	// limit in case the brokers do not answer.
	end, cancel := txn.Grace(ctx, endGrace)
	defer cancel()
	t := &transaction{w: w, sess: sess, now: w.p.cfg.Clock()}
	written := t.write(end, func() {
		fetches.EachPartition(func(f kgo.FetchTopicPartition) {
			if len(f.Records) > 0 && t.failure.Load() == nil {
				t.fail(t.decide(f))
			}
		})
	})
	patience := w.p.cfg.TransactionTimeout // the client would retry forever
	if written {
		defer w.enc.Reset()
	} else {
		defer w.enc.Forget() // the client may still use the records
		// An abort waits for them. A healthy broker holds them for 30 s if it has asked a frozen one; a new session has
		// other connections.
		patience = patience * 2 / 5
	}

	ending, late := context.WithTimeout(end, patience)
	defer late()
	committed, err = sess.End(ending, kgo.TransactionEndTry(t.failure.Load() == nil))
	w.ended = time.Now()
	t.measure(time.Since(began), committed && err == nil)
	switch {
	case err != nil:
		t.abort()
		return false, fmt.Errorf("%w: end a transaction: %w", event.ErrOutcomeUnknown, err)
	case !committed:
		return false, t.afterAbort(life)
	}

	t.afterCommit(life)
	return true, nil
}

// write calls produce and waits until the brokers have all records that it emits. It reports whether they do.
func (t *transaction) write(ctx context.Context, produce func()) (written bool) {
	w := t.w
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The brokers abort a transaction that takes longer, counted from its first record. Without the limit, a partition
	// without a leader would block the others forever.
	var limit *time.Timer
	defer func() {
		if limit != nil {
			limit.Stop()
		}
	}()
	w.output.commands, w.output.bytes = 0, 0
	w.step.emit = func(r *kgo.Record) {
		if limit == nil {
			limit = time.AfterFunc(w.p.cfg.TransactionTimeout, func() {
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
	for _, o := range t.touched {
		// Check this even if something else has failed, because the records that were written can hide the loss from
		// the restore.
		if err == nil { // otherwise the client may still be setting the records' offsets
			if what, ok := o.part.findOffsetRegression(); ok {
				t.fail(o.recordLoss(what))
			}
		}

		if t.failure.Load() != nil {
			t.fail(o.part.noteInDoubt())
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
func (t *transaction) decide(f kgo.FetchTopicPartition) error {
	w := t.w
	o := w.serving(topicPartition{f.Topic, f.Partition})
	if o == nil {
		return fmt.Errorf("%w: records of %s/%d, which is not served here", event.ErrFenced, f.Topic, f.Partition)
	}

	if !slices.Contains(t.touched, o) { // a poll can return a partition twice
		t.touched = append(t.touched, o)
		o.part.begin()
		wrote := w.output.bytes
		if err := o.part.advanceRound(t.now, w.p.cfg.RoundStep, w.step.emit); err != nil {
			return err
		}

		w.output.bytes = wrote // do not count snapshots, which do not grow with the batch
	}

	return o.part.store.WithRandomReads(func() error { return t.decideRecords(o, f) })
}

// decideRecords decides those of the records that have not been decided before.
func (t *transaction) decideRecords(o *ownedPartition, f kgo.FetchTopicPartition) error {
	w := t.w
	for _, r := range f.Records {
		if r.Offset < o.next {
			continue
		}

		if r.Offset < o.reached {
			// Restoring will find out whether commands were lost. Until then, nothing is decided twice.
			return fmt.Errorf("command %s/%d@%d was read again after %d", f.Topic, f.Partition, r.Offset, o.reached-1)
		}

		w.deciding.Store(r)
		w.crashMarker.set(r)
		out, err := w.step.processCommand(o.part, r, t.now)
		w.crashMarker.clear()
		if err != nil {
			return fmt.Errorf("decide %s/%d@%d: %w", f.Topic, f.Partition, r.Offset, err)
		}

		t.outcomes = append(t.outcomes, decided{o.part.typ.Name, out.Kind, out.Replayed})
		if u, ok := rejectedReactionOf(&w.step.scratch.command, &out); ok {
			t.rejectedReactions = append(t.rejectedReactions, u)
		}
		if out.Kind == event.Denied {
			t.denials = append(t.denials, w.step.scratch.denial)
		}

		w.output.commands++
		if w.output.commands > 1 && w.output.bytes > maxOutput*w.p.cfg.BatchBytes {
			return errOutputTooLarge
		}
	}

	return nil
}

// afterCommit updates the local stores and reports what was decided.
func (t *transaction) afterCommit(life context.Context) {
	w := t.w
	w.unexplainedAborts = 0
	for _, o := range t.touched {
		if err := o.part.commit(); err != nil {
			w.log.Error("the local store failed and is restored from the log",
				"partition", o.part.String(), "error", err)
			w.restoreAgain(life, t.sess.Client(), o)
			continue
		}

		o.reached = o.part.cp.NextCommand
	}

	if h := w.p.cfg.Hooks.Outcome; h != nil {
		for _, d := range t.outcomes {
			h(d.aggregate, d.kind, d.replayed)
		}
	}

	w.reportRejectedReactions(t.rejectedReactions)
	w.reportDenials(t.denials)
}

// afterAbort logs the reason and restores the partitions. It returns an error if the transaction may have been
// committed after all and a new session is needed to find out.
func (t *transaction) afterAbort(life context.Context) error {
	w, why := t.w, "the group rebalanced"
	if f := t.failure.Load(); f != nil {
		why = (*f).Error()
	} else if !w.sawRevocation() {
		// The session turned the commit into an abort without reporting why, usually because of a rebalance that
		// revoked nothing. Restoring finds out whether the broker committed. If it happens again, a new session does.
		why = "the session could not commit"
		w.unexplainedAborts++
		if w.unexplainedAborts > 1 {
			t.abort()
			return fmt.Errorf("%w: %s, again", event.ErrOutcomeUnknown, why)
		}
	}

	w.log.Warn("a transaction was aborted", "commands", len(t.outcomes), "why", why)
	t.abort()
	for _, o := range t.touched {
		w.restoreAgain(life, t.sess.Client(), o)
	}

	return nil
}

// abort undoes the partitions' decisions.
func (t *transaction) abort() {
	for _, o := range t.touched {
		o.part.abort()
	}
}

func (t *transaction) measure(took time.Duration, committed bool) {
	hooks := &t.w.p.cfg.Hooks
	if hooks.Transaction != nil {
		hooks.Transaction(len(t.outcomes), took, committed)
	}

	for _, o := range t.touched {
		if hooks.Loaded != nil {
			hooks.Loaded(o.part.typ.Name, o.part.cached, o.part.read)
		}

		o.part.cached, o.part.read = 0, 0
	}
}

// runSnapshotTransaction advances the partition's snapshot round in a transaction of its own. An error means that the
// session can no longer be used.
func (w *worker) runSnapshotTransaction(
	ctx, life context.Context,
	sess *kgo.GroupTransactSession,
	o *ownedPartition,
) error {
	w.beginBusy()
	defer w.endBusy()
	if w.serving(o.tp) != o {
		return nil
	}

	if err := w.gate.Begin(ctx, sess); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}

	end, cancel := txn.Grace(ctx, endGrace)
	defer cancel()
	t := &transaction{w: w, sess: sess, now: w.p.cfg.Clock()}
	o.part.begin()
	written := false
	t.write(end, func() {
		t.fail(o.part.advanceRound(t.now, idleStep, func(r *kgo.Record) {
			written = true
			w.step.emit(r)
		}))
	})
	ending, late := context.WithTimeout(end, w.p.cfg.TransactionTimeout)
	defer late()
	if written && t.failure.Load() == nil { // otherwise there is no transaction to be fenced
		f := txn.Fence{
			Session:         sess.Client(),
			Admin:           w.p.admin,
			Group:           w.p.cfg.group,
			TransactionalID: w.id,
			Late:            &w.gate.Late,
		}
		t.fail(f.Commit(ending, o.tp.topic, o.tp.number, max(o.next, o.reached)))
	}

	committed, err := sess.End(ending, kgo.TransactionEndTry(t.failure.Load() == nil))
	w.ended = time.Now()
	if err != nil || !committed {
		o.part.abort() // whether or not the snapshots were written, they are written again
		o.part.round.retry = time.Now().Add(roundWaitTimeout)
		if o.part.damaged {
			w.restoreAgain(life, sess.Client(), o)
		}

		if why := t.failure.Load(); why != nil && err == nil {
			w.log.Warn("a snapshot round was interrupted; it goes on later",
				"partition", o.part.String(), "error", *why)
		}

		return err
	}

	if err := o.part.commit(); err != nil {
		w.log.Error("the local store failed and is restored from the log", "partition", o.part.String(), "error", err)
		w.restoreAgain(life, sess.Client(), o)
	}

	return nil
}

// resizeBatch halves the batch size after a transaction that was not committed, and doubles it after one that was.
// Outcomes can include large states. If the commands wrote more than BatchBytes, resize therefore limits the next batch
// to as many commands as would have fit.
func (w *worker) resizeBatch(committed bool) {
	fit := w.p.cfg.BatchRecords
	if out := w.output; out.bytes > w.p.cfg.BatchBytes {
		fit = int(int64(out.commands) * int64(w.p.cfg.BatchBytes) / int64(out.bytes))
	}

	if committed {
		w.batch = max(1, min(2*w.batch, fit))
	} else {
		w.batch = max(1, min(w.batch/2, fit))
	}
}

// recordLoss records in the partition's store that the log has lost data, so that the partition stops.
func (o *ownedPartition) recordLoss(what dataLoss) error {
	return errors.Join(newLossError(o.part, what.topic, "%s", what.description), o.part.noteLoss(what))
}

// sawRevocation reports whether partitions were revoked since the session was last armed.
func (w *worker) sawRevocation() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.revoked
}
