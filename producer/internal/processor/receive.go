package processor

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// serve polls and decides, one transaction per batch.
func (w *worker) serve(ctx, sessionCtx context.Context, sess *txn.Session) error {
	aborts := 0
	for {
		if w.hasUnconfirmed() {
			if err := w.endReadBack(ctx, sessionCtx, sess.Consumer()); err != nil {
				return err
			}
		}

		untilFlush := w.flushStores(time.Now())
		roundPartition, untilRound := w.nextRound(time.Now())
		fetches := w.poll(ctx, sess, min(untilRound, untilFlush))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if w.needsNewSession() {
			return errRenewed
		}
		if fetches.IsClientClosed() {
			return errors.New("the client was closed")
		}

		w.handleFetchErrors(sessionCtx, sess.Consumer(), fetches)
		idle := fetches.NumRecords() == 0
		if !idle {
			committed, err := w.transaction(ctx, sessionCtx, sess, fetches)
			w.resizeBatch(committed)
			if err != nil {
				return err
			}

			if !committed {
				aborts++
				// The cause of repeated aborts needs time to go away.
				delay := time.Duration(aborts*aborts) * abortPause
				_ = backoff.Sleep(ctx, min(delay, time.Second))
				continue
			}

			aborts = 0
		}

		if err := w.repairTorn(ctx, sessionCtx, sess); err != nil {
			return err
		}

		if err := w.skipGaps(ctx, sessionCtx, sess); err != nil {
			return err
		}

		if roundPartition != nil {
			if err := w.runSnapshotTransaction(ctx, sessionCtx, sess, roundPartition, idle); err != nil {
				return err
			}
		}
	}
}

// poll waits for commands, at most for the given time, or until the worker is woken.
func (w *worker) poll(ctx context.Context, sess *txn.Session, timeout time.Duration) kgo.Fetches {
	pollCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w.mu.Lock()
	w.mu.wake = cancel
	renew := w.mu.renew
	if torn, _ := w.findTornLocked(); torn != nil || w.mu.unconfirmed || len(w.mu.gaps) > 0 {
		cancel() // the worker was woken before this poll
	}
	w.mu.Unlock()
	if renew {
		return nil
	}

	wasBuffered := sess.Consumer().BufferedFetchRecords() > 0
	fetches := sess.Poll(pollCtx, w.batchLimit)
	polled := fetches.NumRecords()
	if !wasBuffered || polled == 0 || polled >= min(largeBatch, w.batchLimit) {
		return fetches
	}

	// The client fetches again only after a poll. So it has buffered only the first commands that arrived since the
	// last poll, and the others would have to wait for another transaction. Fetch them now.
	refetchCtx, cancelRefetch := context.WithTimeout(ctx, refetchWait)
	defer cancelRefetch()
	return append(fetches, sess.PollMore(refetchCtx, w.batchLimit-polled)...)
}

// handleFetchErrors logs the errors of a poll, and restores the partitions whose topics may have lost data.
func (w *worker) handleFetchErrors(sessionCtx context.Context, client *kgo.Client, fetches kgo.Fetches) {
	fetches.EachError(func(topic string, number int32, err error) {
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return
		}

		if expired, ok := errors.AsType[*partitionlog.ExpiredError](err); ok {
			w.skipExpired(expired.Span)
			return
		}

		w.log.Log(sessionCtx, topology.GroupErrorLevel(err), "fetching commands",
			"topic", topic, "partition", number, "error", err)
		// The topic was deleted, recreated or truncated. Restoring the partition detects that and stops it.
		_, truncated := errors.AsType[*kgo.ErrDataLoss](err)
		if truncated || errors.Is(err, kerr.UnknownTopicID) {
			if o := w.servingPartition(topicPartition{topic, number}); o != nil {
				w.restoreAgain(sessionCtx, client, o)
			}
		}
	})
}
