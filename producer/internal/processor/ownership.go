package processor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// topicPartition identifies a partition of a commands topic.
type topicPartition struct {
	topic  string
	number int32
}

func (tp topicPartition) input() txn.Input { return txn.Input{Topic: tp.topic, Partition: tp.number} }

// ownedPartition is a partition that the group has assigned to the worker.
type ownedPartition struct {
	tp     topicPartition
	cancel context.CancelFunc // cancels the restore
	// restored is closed when the goroutine that restores the partition has ended.
	restored chan struct{}
	// The following fields belong to the restoring goroutine until it ends, and then to the worker's goroutine.
	part    *partition
	release func() error // closes and unlocks the partition's store, or returns it to its follower
	// next is the offset of the first command to decide after the restore. All earlier commands have been decided.
	// reached is the offset after the last command that was decided since the restore.
	next, reached int64
	// state and err are guarded by worker.mu.
	state string
	err   error
}

// The values of ownedPartition.state.
const (
	restoring = "restoring"
	serving   = "serving"
	stopped   = "stopped"
)

// onAssigned begins to restore newly assigned partitions. A partition is not fetched until it is restored. The worker's
// other partitions keep serving.
func (w *worker) onAssigned(sessionCtx context.Context, client *kgo.Client, partitions map[string][]int32) {
	client.PauseFetchPartitions(partitions)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.joined = true
	w.mu.joinErr = nil
	lookup := w.p.startLookup(sessionCtx, slices.Collect(maps.Keys(partitions))...)
	for topic, numbers := range partitions {
		for _, n := range numbers {
			owned := &ownedPartition{tp: topicPartition{topic, n}}
			w.mu.owned[owned.tp] = owned
			owned.state = restoring
			w.restoreLocked(sessionCtx, client, owned, lookup)
		}
	}
}

// onRevoked releases partitions. During a transaction, they are released when the transaction ends.
func (w *worker) onRevoked(partitions map[string][]int32) {
	w.mu.Lock()
	for topic, numbers := range partitions {
		for _, n := range numbers {
			tp := topicPartition{topic, n}
			if owned := w.mu.owned[tp]; owned != nil {
				delete(w.mu.owned, tp)
				owned.cancel()
				w.mu.leaving = append(w.mu.leaving, owned)
			}
		}
	}

	var leaving []*ownedPartition
	if !w.mu.busy {
		leaving = w.mu.leaving
		w.mu.leaving = nil
	}
	w.mu.Unlock()
	w.releasePartitions(leaving)
}

// revokeAll releases all partitions of the worker, at the end of a session.
func (w *worker) revokeAll() {
	w.mu.Lock()
	leaving := w.mu.leaving
	w.mu.leaving = nil
	for tp, o := range w.mu.owned {
		o.cancel()
		leaving = append(leaving, o)
		delete(w.mu.owned, tp)
	}
	w.mu.Unlock()
	w.releasePartitions(leaving)
}

// releasePartitions closes the partitions' stores concurrently, because their next owners are waiting for them.
func (w *worker) releasePartitions(leaving []*ownedPartition) {
	var closing sync.WaitGroup
	defer closing.Wait()
	for _, o := range leaving {
		closing.Go(func() {
			<-o.restored
			w.close(o)
		})
	}
}

// close closes the partition's store, if it has one.
func (w *worker) close(o *ownedPartition) {
	if o.release == nil {
		return
	}

	if err := o.release(); err != nil {
		w.log.Warn("cannot close a local store", "partition", o.part.String(), "error", err)
	}
}

// beginBusy and endBusy surround a transaction. Partitions that are revoked in between are released by endBusy.
func (w *worker) beginBusy() {
	w.mu.Lock()
	w.mu.busy = true
	w.mu.Unlock()
}

// endBusy releases the partitions that were revoked since beginBusy.
func (w *worker) endBusy() {
	w.mu.Lock()
	leaving := w.mu.leaving
	w.mu.busy = false
	w.mu.leaving = nil
	w.mu.Unlock()
	w.releasePartitions(leaving)
}

// servingPartition returns the partition if it is owned and restored.
func (w *worker) servingPartition(tp topicPartition) *ownedPartition {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := w.mu.owned[tp]; o != nil && o.state == serving {
		return o
	}

	return nil
}

// restoreAgain restores a partition from its store and the log, after an abort or when the store has failed.
func (w *worker) restoreAgain(sessionCtx context.Context, client *kgo.Client, owned *ownedPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// The partition may have been lost and assigned again by now. If it were paused then, nothing would resume it.
	if w.mu.owned[owned.tp] != owned {
		return
	}

	client.PauseFetchPartitions(map[string][]int32{owned.tp.topic: {owned.tp.number}})
	owned.state = restoring
	owned.err = nil
	w.restoreLocked(sessionCtx, client, owned, w.p.startLookup(sessionCtx, owned.tp.topic))
}

// restoreLocked begins to restore a partition. A stopped partition remains stopped until the restore succeeds. The
// caller must hold w.mu.
func (w *worker) restoreLocked(
	sessionCtx context.Context,
	client *kgo.Client,
	owned *ownedPartition,
	lookup *clusterLookup,
) {
	ctx, cancel := context.WithCancel(sessionCtx)
	previous := owned.restored
	done := make(chan struct{})
	owned.cancel = cancel
	owned.restored = done
	go func() {
		defer cancel()
		defer close(done)
		if previous != nil {
			<-previous // the previous goroutine has finished restoring and is about to end
		}

		w.restore(ctx, client, owned, lookup)
	}()
}

// restore brings the partition up to date with the log, retrying until it succeeds, and resumes fetching it. If the log
// contradicts itself or the store, the partition stops, and the others continue.
func (w *worker) restore(ctx context.Context, client *kgo.Client, owned *ownedPartition, lookup *clusterLookup) {
	const (
		minPause = 20 * time.Millisecond
		maxPause = 5 * time.Second
	)
	began := time.Now()
	for attempt := 0; ; attempt++ {
		if attempt > 0 {
			lookup = w.p.startLookup(ctx, owned.tp.topic)
		}

		err := w.tryRestore(ctx, owned, lookup)
		if store.IsDiskFull(err) {
			w.p.onDiskFull(err) // the session ends
			return
		}
		if ctx.Err() != nil {
			return
		}

		var events int64
		w.mu.Lock()
		wasStopped := owned.state == stopped
		owned.err = err
		switch {
		case err == nil:
			// Read the checkpoint now, because from here on the partition belongs to the worker's goroutine.
			events = owned.part.cp.NextEvent
			owned.state = serving
			if owned.next < owned.reached {
				w.renewLocked() // the consumer has passed commands whose decisions are nowhere in the log
			}

			owned.reached = 0
		case errors.Is(err, event.ErrCorrupt):
			owned.state = stopped
		default:
			owned.state = restoring
		}

		state := owned.state
		_, isTorn := errors.AsType[*tornError](err)
		if state == serving || isTorn {
			w.wakeLocked() // for a snapshot round, or the repair
		}
		w.mu.Unlock()
		if isTorn {
			return
		}

		switch state {
		case serving:
			client.ResumeFetchPartitions(map[string][]int32{owned.tp.topic: {owned.tp.number}})
			if hook := w.p.cfg.Hooks.Restored; hook != nil {
				hook(owned.part.typ.Name, owned.tp.number, events, time.Since(began))
			}

			return
		case stopped:
			if !wasStopped {
				w.log.Error("partition stopped", "topic", owned.tp.topic, "partition", owned.tp.number, "error", err)
			}

			if !errors.As(err, new(evidenceError)) {
				return
			}
		default:
			w.log.Warn("cannot restore a partition; trying again",
				"topic", owned.tp.topic, "partition", owned.tp.number, "error", err)
		}

		if backoff.Wait(ctx, minPause, maxPause, attempt) != nil {
			return
		}
	}
}

// tryRestore makes one attempt to open and restore a partition. If it uses a spare store and the first store becomes
// free (see handover.go), it starts again with the first store.
func (w *worker) tryRestore(ctx context.Context, owned *ownedPartition, lookup *clusterLookup) error {
	typ := w.p.types[owned.tp.topic]
	recoveries, info, err := lookup.wait(ctx, owned.tp.topic)
	if err != nil {
		return err
	}

	rs := w.p.newRestorer(w.log, info)
	for {
		if owned.part == nil {
			owned.part, owned.release, err = w.p.borrowOrAcquire(ctx, owned.tp)
			if err != nil {
				return err
			}
		}

		owned.part.count = info.count
		owned.part.recovery = recoveries.Of(typ.Name, owned.tp.number)
		freed, err := w.p.restoreUntilFirstIsFree(ctx, owned.part, func(ctx context.Context) (err error) {
			owned.next, err = rs.restore(ctx, owned.part)
			return err
		})
		if !freed && err == nil {
			return w.p.evidence.await(ctx, typ.Name, owned.tp.number)
		}
		if !freed {
			return err
		}

		w.close(owned)
		owned.part = nil
		owned.release = nil
	}
}

// status returns this worker's share of the results of Processor.Status.
func (w *worker) status() (parts []Partition, joined bool, joinErr error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for tp, o := range w.mu.owned {
		parts = append(parts, Partition{
			Aggregate: w.p.types[tp.topic].Name,
			Number:    tp.number,
			State:     o.state,
			Err:       o.err,
		})
	}

	return parts, w.mu.joined, w.mu.joinErr
}
