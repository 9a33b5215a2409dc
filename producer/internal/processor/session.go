package processor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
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
	// refetchWait is how long a worker waits for the second fetch of a batch with fewer than largeBatch commands (see
	// poll).
	refetchWait = 3 * time.Millisecond
	largeBatch  = 500
	// abortPause is the pause after an aborted transaction. It grows quadratically with further aborts, up to a second.
	abortPause = 10 * time.Millisecond
)

// session runs one txn.Session until the context ends or the result of a transaction is unknown.
func (w *worker) session(ctx context.Context) error {
	cfg := &w.p.cfg
	// sessionCtx ends with the session, and cancels the restores.
	sessionCtx, stop := context.WithCancel(ctx)
	defer stop()
	w.mu.Lock()
	w.mu.owned = map[topicPartition]*ownedPartition{}
	w.mu.busy = false
	w.mu.leaving = nil
	w.mu.joined = false
	w.mu.renew = false
	w.mu.unconfirmed = false
	w.mu.gaps = nil
	w.mu.Unlock()
	offsets, err := txn.OffsetsOf(ctx, kadm.NewClient(w.p.admin), cfg.group)
	if err != nil {
		return fmt.Errorf("%w: processor: %w", event.ErrUnavailable, err)
	}

	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	if former := w.formerMemberID; former != "" {
		watching.Go(func() { w.removeFormerMember(sessionCtx, former) })
	}

	sess, err := txn.Open(ctx, w.sessionConfig(sessionCtx, offsets))
	if err != nil {
		return fmt.Errorf("processor: %w", err)
	}

	watching.Go(func() { w.watch(sessionCtx, offsets) })
	defer func() {
		stop()
		w.cancelReadBack()
		w.formerMemberID, _ = sess.Consumer().GroupMetadata()
		if err := sess.Close(); err != nil {
			w.log.Warn("the other members wait for this worker until its session times out",
				"timeout", cfg.SessionTimeout, "error", err)
		}

		w.revokeAll()
	}()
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

// sessionConfig returns the configuration of a session. offsets is the partition that stores the group's offsets.
func (w *worker) sessionConfig(sessionCtx context.Context, offsets kadm.TopicsSet) txn.Config {
	cfg := &w.p.cfg
	return txn.Config{
		Kafka: cfg.Kafka,
		Consumer: []kgo.Opt{
			kgo.ConsumeTopics(slices.Collect(maps.Keys(w.p.types))...),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchMaxWait(fetchWait),
			kgo.FetchMaxBytes(int32(cfg.BatchBytes)),
			kgo.SessionTimeout(cfg.SessionTimeout),
			kgo.HeartbeatInterval(min(heartbeatInterval, cfg.SessionTimeout/3)),
			kgo.RebalanceTimeout(cfg.TransactionTimeout + rejoinTimeout),
			kgo.WithHooks(groupErrorHook{w, sessionCtx}),
		},
		Producer: []kgo.Opt{kgo.ProducerBatchMaxBytes(int32(cfg.producerBatchBytes()))},
		Group:    cfg.group,
		ID:       w.id,
		Timeout:  cfg.TransactionTimeout,
		Hanging:  w.hangingResolver(),
		Written:  func() kadm.TopicsSet { return w.writtenPartitions(offsets) },
		Topics:   w.outputTopics(),
		Assigned: func(consumer *kgo.Client, partitions map[string][]int32) {
			w.onAssigned(sessionCtx, consumer, partitions)
		},
		Revoked:    w.onRevoked,
		Starting:   startAtZero,
		MaxCommand: maxsize.Command(cfg.EventBytes),
	}
}

// groupErrorHook records that the worker has lost its membership of the group. The client calls the hook before it
// joins again. A poll returns the same error, but after a long transaction, the worker can be a member again by then.
type groupErrorHook struct {
	w          *worker
	sessionCtx context.Context
}

// OnGroupManageError implements kgo.HookGroupManageError.
func (h groupErrorHook) OnGroupManageError(err error) {
	if h.sessionCtx.Err() == nil { // the client of an ended session must not change the status of the next one
		h.w.setJoinError(&kgo.ErrGroupSession{Err: err})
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

// needsNewSession reports whether renewLocked has been called.
func (w *worker) needsNewSession() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.renew
}
