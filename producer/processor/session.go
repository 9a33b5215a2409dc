package processor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// rejoinTimeout is how long the group waits for members to rejoin during a rebalance, in addition to the longest
	// transaction. It is short because no member can commit during that time, and the group waits for the whole timeout
	// if a member has disappeared. A member that is late simply rejoins.
	rejoinTimeout = 5 * time.Second
	// heartbeatInterval determines how soon a member notices a rebalance. Partitions that move have no owner until all
	// members have noticed it.
	heartbeatInterval = 125 * time.Millisecond
	// fetchWait is how long the broker waits for commands. A partition that has been restored is not fetched until the
	// current fetch returns. Together with the heartbeats, an idle worker sends 16 requests per second.
	fetchWait = 125 * time.Millisecond
	// leaveTimeout is how long a session may take to leave the group.
	leaveTimeout = 2 * time.Second
	// bufferedPollThreshold is the longest duration of a poll that returns records which were already buffered.
	bufferedPollThreshold = 500 * time.Microsecond
	// transactionPause is the pause between two transactions of a busy worker. During the pause, the brokers write the
	// commit markers of the previous transaction. If the next transaction began earlier, its first records would wait
	// for 20 ms (add.partitions.to.txn.retry.backoff.ms).
	transactionPause = 15 * time.Millisecond
	// recordOverhead is the space in bytes for a record's key, its headers and the batch header, in addition to the
	// largest body.
	recordOverhead = 64 << 10
	// abortPause is the pause after an aborted transaction. It grows quadratically with further aborts, up to a second.
	abortPause = 10 * time.Millisecond
)

// session runs one Kafka client until the context ends or the result of a transaction is unknown.
//
// The session derives two more contexts from ctx. sessionCtx ends with the session, and cancels the restores. clientCtx
// outlasts ctx, so that the client can still end its transaction and leave the group.
func (w *worker) session(ctx context.Context) error {
	cfg := &w.p.cfg
	sessionCtx, stop := context.WithCancel(ctx) // for the restoring goroutines
	defer stop()
	clientCtx, killClient := context.WithCancel(context.WithoutCancel(ctx)) // for the Kafka client
	defer killClient()
	w.mu.Lock()
	w.unexplainedAborts = 0
	w.mu.owned = map[topicPartition]*ownedPartition{}
	w.mu.busy = false
	w.mu.leaving = nil
	w.mu.joined = false
	w.mu.renew = false
	w.mu.Unlock()
	offsets, err := txn.OffsetsOf(ctx, kadm.NewClient(w.p.admin), cfg.group)
	if err != nil {
		return fmt.Errorf("%w: processor: %w", event.ErrUnavailable, err)
	}

	w.gate = &txn.Gate{
		Hanging:   w.hangingResolver(),
		Committed: func() kadm.TopicsSet { return w.writtenPartitions(offsets) },
	}
	sess, err := kafkaclient.NewSession(w.options(clientCtx, sessionCtx)...)
	if err != nil {
		return fmt.Errorf("%w: processor: %w", event.ErrConfig, err)
	}

	var watching sync.WaitGroup
	watching.Go(func() { w.watch(sessionCtx, sess.Client(), offsets) })
	if former := w.formerMemberID; former != "" {
		watching.Go(func() { w.removeFormerMember(sessionCtx, former) })
	}
	defer func() {
		stop()
		watching.Wait()
		w.formerMemberID, _ = sess.Client().GroupMetadata()
		member := txn.Member{
			Client:  sess.Client(),
			Kill:    killClient,
			Kafka:   cfg.Kafka,
			Group:   cfg.group,
			Timeout: leaveTimeout,
		}
		if err := member.Leave(); err != nil {
			w.log.Warn("the other members wait for this worker until its session times out",
				"timeout", cfg.SessionTimeout, "error", err)
		}

		w.revokeAll()
	}()
	// Initialising the transactional ID ends a transaction that the last session may have left open.
	if _, _, err := sess.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("%w: initialise the transactional ID %s: %w", event.ErrUnavailable, w.id, err)
	}

	return w.serve(ctx, sessionCtx, sess)
}

// removeFormerMember removes the member of an earlier session from the group. If the coordinator was unavailable when
// that session ended, the member could not leave, and the next coordinator would wait a whole session timeout for it.
func (w *worker) removeFormerMember(sessionCtx context.Context, member string) {
	ctx, cancel := context.WithTimeout(sessionCtx, 3*w.p.cfg.SessionTimeout)
	defer cancel()
	for {
		if err := txn.Remove(ctx, w.p.admin, w.p.cfg.group, "it has a new session", member); err == nil {
			return
		}

		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// options returns the options of a session's Kafka client, which lives until clientCtx ends.
func (w *worker) options(clientCtx, sessionCtx context.Context) []kgo.Opt {
	cfg := &w.p.cfg
	topics := slices.Collect(maps.Keys(w.p.types))
	opts := append(slices.Clip(cfg.Kafka),
		kgo.WithContext(clientCtx),
		kgo.TransactionalID(w.id),
		kgo.WithHooks(w.gate),
		kgo.TransactionTimeout(cfg.TransactionTimeout),
		kgo.ConsumerGroup(cfg.group),
		kgo.ConsumeTopics(topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(fetchWait),
		kgo.FetchMaxBytes(int32(cfg.BatchBytes)),
		kgo.Balancers(txn.ReportingBalancer{GroupBalancer: kgo.CooperativeStickyBalancer(), Assigned: w.setAssignment}),
		kgo.SessionTimeout(cfg.SessionTimeout),
		kgo.HeartbeatInterval(min(heartbeatInterval, cfg.SessionTimeout/3)),
		kgo.RebalanceTimeout(cfg.TransactionTimeout+rejoinTimeout),
		// Records wait this long for a batch to fill, but a flush sends them at once. So a small transaction takes one
		// request, and a large transaction is written while it is being decided.
		kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchMaxBytes(int32(max(1<<20, cfg.EventBytes+recordOverhead))),
		kgo.MaxBufferedRecords(1<<20),
		// Deciding blocks while this many bytes are unwritten. A single record above the limit would never be written.
		kgo.MaxBufferedBytes(max(2*cfg.BatchBytes, 2*(cfg.EventBytes+recordOverhead))),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConcurrentTransactionsBackoff(2*time.Millisecond),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, partitions map[string][]int32) {
			w.onAssigned(sessionCtx, client, partitions)
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			disarmed := len(partitions) > 0
			w.onRevoked(partitions, disarmed)
		}),
		// After this callback, the session needs rearm, even if no partition was lost.
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			w.onRevoked(partitions, sessionDisarmed)
		}),
	)
	return opts
}

// serve polls and decides, one transaction per batch.
func (w *worker) serve(ctx, sessionCtx context.Context, sess *kgo.GroupTransactSession) error {
	aborts := 0
	for {
		if err := w.gate.Check(); err != nil { // fail now, before commands are waiting
			return err
		}

		untilFlush := w.flushStores(time.Now())
		roundPartition, untilRound := w.nextRound(time.Now())
		if roundPartition != nil && time.Since(roundPartition.part.round.advancedAt) > roundWaitTimeout {
			if err := w.runSnapshotTransaction(ctx, sessionCtx, sess, roundPartition); err != nil {
				return err
			}
		}

		fetches := w.poll(ctx, sess, min(untilRound, untilFlush))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if w.needsNewSession() {
			return errRecreated
		}
		if fetches.IsClientClosed() {
			return errors.New("the client was closed")
		}

		w.handleFetchErrors(sessionCtx, sess.Client(), fetches)
		rearmed, err := w.rearm(ctx, sess)
		if err != nil {
			return err
		}

		if rearmed {
			continue // the same records will be polled again
		}

		if fetches.NumRecords() == 0 {
			w.stopAtOversizedBatches(fetches)
			if roundPartition != nil {
				if err := w.runSnapshotTransaction(ctx, sessionCtx, sess, roundPartition); err != nil {
					return err
				}
			}

			continue
		}

		committed, err := w.transaction(ctx, sessionCtx, sess, fetches)
		w.resizeBatch(committed && err == nil)
		if err != nil {
			return err
		}

		if committed {
			w.stopAtOversizedBatches(fetches)
			aborts = 0
			continue
		}

		aborts++
		// The cause of repeated aborts needs time to go away.
		delay := time.Duration(aborts*aborts) * abortPause
		_ = backoff.Sleep(ctx, min(delay, time.Second))
	}
}

// flushStores writes to disk the local stores whose changes have been in memory for long enough. It returns the time
// until the next call is due.
func (w *worker) flushStores(now time.Time) (untilNext time.Duration) {
	untilNext = store.FlushAfter
	var due []*ownedPartition
	w.mu.Lock()
	for _, owned := range w.mu.owned {
		if owned.state != serving {
			continue
		}

		if wait := owned.part.store.FlushDue(now); wait > 0 {
			untilNext = min(untilNext, wait)
		} else {
			due = append(due, owned)
		}
	}

	w.mu.busy = len(due) > 0 // as in beginBusy: the stores must not be closed meanwhile
	w.mu.Unlock()
	if len(due) == 0 {
		return untilNext
	}
	defer w.endBusy()
	for _, owned := range due {
		if err := owned.part.store.Flush(); err != nil {
			w.log.Warn("cannot write a local store to disk", "partition", owned.part.String(), "error", err)
		}
	}

	return untilNext
}

// handleFetchErrors logs the errors of a poll, and restores the partitions whose topics may have lost data.
func (w *worker) handleFetchErrors(sessionCtx context.Context, client *kgo.Client, fetches kgo.Fetches) {
	fetches.EachError(func(topic string, number int32, err error) {
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return
		}

		if session, ok := errors.AsType[*kgo.ErrGroupSession](err); ok {
			w.setJoinError(session)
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

// stopAtOversizedBatches stops each partition that has reached a batch too large to decompress, because the client
// cannot read past such a batch. The records before the batch must have been decided. If their transaction was aborted,
// the client reports the batch again.
func (w *worker) stopAtOversizedBatches(fetches kgo.Fetches) {
	fetches.EachError(func(topic string, n int32, err error) {
		if large, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
			w.stop(topicPartition{topic, n},
				fmt.Errorf("%w: %w; if these records are not needed, delete the records before offset %d with "+
					"kafka-delete-records, and restart the processor",
					event.ErrCorrupt, err, large.NextOffset))
		}
	})
}

// poll waits for commands, at most for the given time, or until partitions are revoked.
func (w *worker) poll(ctx context.Context, sess *kgo.GroupTransactSession, timeout time.Duration) kgo.Fetches {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w.mu.Lock()
	w.mu.wake = cancel
	revoked := w.mu.revoked || w.mu.renew
	w.mu.Unlock()
	if revoked {
		return nil
	}

	began := time.Now()
	fetches := sess.PollRecords(ctx, w.batchLimit)
	if time.Since(began) > bufferedPollThreshold {
		return fetches
	}

	// These records were already buffered, so more are likely to come. Collect them, because each transaction costs the
	// brokers the same, however small it is.
	ctx, cancel = context.WithDeadline(ctx, w.lastTransactionEnd.Add(transactionPause))
	defer cancel()
	for n := fetches.NumRecords(); n > 0 && n < w.batchLimit && ctx.Err() == nil; n = fetches.NumRecords() {
		fetches = append(fetches, sess.PollRecords(ctx, w.batchLimit-n)...)
	}

	return fetches
}

// rearm makes the session report the next revocation. After one revocation, a kgo.GroupTransactSession is "disarmed":
// it reports no further revocations until a transaction has ended. Without rearm, the worker would keep partitions that
// now belong to another member.
//
// rearm ends an empty transaction. The session then returns to the committed offsets, so nothing that was polled before
// may be decided. Revocations that were not reported are found by comparing with the group's assignment. rearm reports
// whether it has ended a transaction.
func (w *worker) rearm(ctx context.Context, sess *kgo.GroupTransactSession) (bool, error) {
	w.mu.Lock()
	revoked := w.mu.revoked
	w.mu.revoked = false
	w.mu.Unlock()
	if !revoked {
		return false, nil
	}

	if _, err := sess.End(context.WithoutCancel(ctx), kgo.TryAbort); err != nil {
		return false, fmt.Errorf("re-arm the session after a revocation: %w", err)
	}

	w.reconcile()
	return true, nil
}

// needsNewSession reports whether watch has requested a new session, because topics were recreated.
func (w *worker) needsNewSession() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.renew
}
