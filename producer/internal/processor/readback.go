package processor

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// errUnconfirmed aborts a transaction, because its decisions may depend on events that are not in the log.
var errUnconfirmed = errors.New("the previous transaction could not be confirmed")

// readBack checks in the background that a committed transaction is committed in all its partitions. The check overlaps
// the work of the next transaction, and only that transaction's commit waits for it. Callers do not.
type readBack struct {
	kafka  *txn.Transaction
	cancel context.CancelFunc
	// done is closed when unconfirmed and err have been set.
	done        chan struct{}
	unconfirmed []txn.Part
	err         error
}

// commit commits the transaction once the previous transaction is confirmed, and begins to read it back.
func (t *transaction) commit(ctx context.Context) error {
	if previous := t.w.readBack; previous != nil {
		<-previous.done
		if len(previous.unconfirmed) > 0 {
			return errUnconfirmed
		}
	}

	if err := t.kafka.Commit(ctx); err != nil {
		return err
	}

	t.w.beginReadBack(ctx, t.kafka)
	return nil
}

func (w *worker) beginReadBack(ctx context.Context, committed *txn.Transaction) {
	// The next transaction is open while it waits, and must not reach its own timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), w.p.cfg.TransactionTimeout/2)
	check := &readBack{kafka: committed, cancel: cancel, done: make(chan struct{})}
	w.readBack = check
	go func() {
		defer close(check.done)
		defer cancel()
		parts, err := committed.ReadBack(ctx)
		check.err = err
		check.unconfirmed = slices.DeleteFunc(parts, func(p txn.Part) bool {
			return p.Status == partitionlog.Committed
		})
		if len(check.unconfirmed) == 0 {
			return
		}

		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.unconfirmed = true
		w.wakeLocked()
	}()
}

// endReadBack waits for the check of the last committed transaction, and restores the partitions whose records it has
// not confirmed. There must be no open transaction, and no polled command. After an error, the session must end.
func (w *worker) endReadBack(ctx, sessionCtx context.Context, consumer *kgo.Client) error {
	check := w.readBack
	if check == nil {
		return nil
	}

	<-check.done
	w.readBack = nil
	if len(check.unconfirmed) == 0 {
		return nil
	}

	w.mu.Lock()
	w.mu.unconfirmed = false
	w.mu.Unlock()
	for _, part := range check.unconfirmed {
		w.log.Warn("cannot confirm the records of a committed transaction; restoring their partition",
			"records", part.Span.String(), "status", part.Status.String(), "error", check.err)
		if owned := w.servingPartition(topicPartition{part.Cause.Topic, part.Cause.Partition}); owned != nil {
			w.restoreAgain(sessionCtx, consumer, owned)
		}
	}

	return check.kafka.RaiseEpoch(ctx)
}

// cancelReadBack ends the check at the end of a session. The next owner of each partition checks the log itself.
func (w *worker) cancelReadBack() {
	if w.readBack != nil {
		w.readBack.cancel()
		<-w.readBack.done
		w.readBack = nil
	}
}

// hasUnconfirmed reports whether the check of the last committed transaction has failed.
func (w *worker) hasUnconfirmed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.unconfirmed
}
