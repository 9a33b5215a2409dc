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
)

type topicPartition struct {
	topic  string
	number int32
}

// ownedPartition is a partition that the group has assigned to the worker.
type ownedPartition struct {
	tp     topicPartition
	cancel context.CancelFunc
	// restored is closed when the goroutine that restores the partition has ended.
	restored chan struct{}
	// The following fields belong to the restoring goroutine until it ends, and then to the worker's goroutine.
	part    *partition
	release func() error
	// next is the first command to decide; all earlier ones have been decided. reached is the next offset after what
	// has been decided since the restore.
	next, reached int64
	// state and err are guarded by worker.mu.
	state string
	err   error
}

const (
	restoring = "restoring"
	serving   = "serving"
	stopped   = "stopped"
)

// assigned begins to restore partitions. They are not fetched until that is done. The worker's other partitions
// continue.
func (w *worker) assigned(life context.Context, cl *kgo.Client, m map[string][]int32) {
	cl.PauseFetchPartitions(m)
	w.revoked(m, false) // give up partitions whose loss was not reported
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.joined, w.mu.out = true, nil
	known := w.p.startLookup(life, slices.Collect(maps.Keys(m))...)
	for topic, numbers := range m {
		for _, n := range numbers {
			o := &ownedPartition{tp: topicPartition{topic, n}}
			w.mu.owned[o.tp] = o
			o.state = restoring
			w.restoreLocked(life, cl, o, known)
		}
	}
}

// revoked gives partitions up, at the end of the current transaction if there is one. It must not end a transaction
// itself, because the session's lock is held. disarmed means that the session will report no other revocation until it
// is re-armed.
func (w *worker) revoked(m map[string][]int32, disarmed bool) {
	w.mu.Lock()
	w.mu.revoked = w.mu.revoked || disarmed
	for topic, numbers := range m {
		for _, n := range numbers {
			tp := topicPartition{topic, n}
			if o := w.mu.owned[tp]; o != nil {
				w.mu.revoked = true
				delete(w.mu.owned, tp)
				o.cancel()
				w.mu.leaving = append(w.mu.leaving, o)
			}
		}
	}

	var leaving []*ownedPartition
	if !w.mu.busy {
		leaving, w.mu.leaving = w.mu.leaving, nil
	}
	if w.mu.revoked && w.mu.wake != nil {
		w.mu.wake()
	}
	w.mu.Unlock()
	w.releasePartitions(leaving)
}

// setAssignment records what the group has assigned to the worker.
func (w *worker) setAssignment(m map[string][]int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.share = m
}

// reconcile gives up the partitions that the group has revoked without the session reporting it.
func (w *worker) reconcile() {
	gone := map[string][]int32{}
	w.mu.Lock()
	for tp := range w.mu.owned {
		if !slices.Contains(w.mu.share[tp.topic], tp.number) {
			gone[tp.topic] = append(gone[tp.topic], tp.number)
		}
	}
	w.mu.Unlock()
	if len(gone) > 0 {
		w.log.Info("giving up partitions that were revoked during a transaction", "partitions", gone)
		w.revoked(gone, false)
	}
}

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

// releasePartitions closes the partitions' stores at the same time, because their next owner waits for that.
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

// beginBusy and leave surround a transaction.
func (w *worker) beginBusy() {
	w.mu.Lock()
	w.mu.busy = true
	w.mu.Unlock()
}

func (w *worker) endBusy() {
	w.mu.Lock()
	leaving := w.mu.leaving
	w.mu.busy, w.mu.leaving = false, nil
	w.mu.Unlock()
	w.releasePartitions(leaving)
}

// serving returns the partition if it is owned and restored.
func (w *worker) serving(tp topicPartition) *ownedPartition {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := w.mu.owned[tp]; o != nil && o.state == serving {
		return o
	}

	return nil
}

// stop records why a partition gets no more commands.
func (w *worker) stop(tp topicPartition, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o := w.mu.owned[tp]; o != nil {
		o.state, o.err = stopped, why
	}
}

// restoreAgain restores a partition from its store and the log, after an abort or when the store has failed.
func (w *worker) restoreAgain(life context.Context, cl *kgo.Client, o *ownedPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.owned[o.tp] == o { // it may have been lost, and be back by now: nothing would resume it then
		cl.PauseFetchPartitions(map[string][]int32{o.tp.topic: {o.tp.number}})
		o.state, o.err = restoring, nil
		w.restoreLocked(life, cl, o, w.p.startLookup(life, o.tp.topic))
	}
}

// restoreLocked begins to restore a partition. A stopped partition remains stopped until that succeeds.
func (w *worker) restoreLocked(life context.Context, cl *kgo.Client, o *ownedPartition, known *clusterLookup) {
	ctx, cancel := context.WithCancel(life)
	before, done := o.restored, make(chan struct{})
	o.cancel, o.restored = cancel, done
	go func() {
		defer cancel()
		defer close(done)
		if before != nil {
			<-before // it has finished restoring, and is about to end
		}

		w.restore(ctx, cl, o, known)
	}()
}

// restore brings the partition up to date with the log, retrying until it succeeds, and resumes fetching it. If the log
// contradicts itself or the store, the partition stops, and the others continue.
func (w *worker) restore(ctx context.Context, cl *kgo.Client, o *ownedPartition, known *clusterLookup) {
	began := time.Now()
	for attempt := 0; ; attempt++ {
		if attempt > 0 {
			known = w.p.startLookup(ctx, o.tp.topic)
		}

		err := w.tryRestore(ctx, o, known)
		if ctx.Err() != nil {
			return
		}

		var events int64
		w.mu.Lock()
		news := o.err == nil || err == nil || o.err.Error() != err.Error()
		o.err = err
		switch {
		case err == nil:
			o.state, events = serving, o.part.cp.NextEvent // the partition now belongs to the worker's goroutine
		case errors.Is(err, event.ErrCorrupt):
			o.state = stopped
		default:
			o.state = restoring
		}

		state := o.state
		if state == serving && w.mu.wake != nil {
			w.mu.wake() // a snapshot round may be due
		}
		w.mu.Unlock()
		switch state {
		case serving:
			cl.ResumeFetchPartitions(map[string][]int32{o.tp.topic: {o.tp.number}})
			if h := w.p.cfg.Hooks.Restored; h != nil {
				h(o.part.typ.Name, o.tp.number, events, time.Since(began))
			}

			return
		case stopped:
			if news {
				w.log.Error("partition stopped", "topic", o.tp.topic, "partition", o.tp.number, "error", err)
			}

			return
		}

		w.log.Warn("cannot restore a partition; trying again",
			"topic", o.tp.topic, "partition", o.tp.number, "error", err)
		if backoff.Wait(ctx, 20*time.Millisecond, 5*time.Second, attempt) != nil {
			return
		}
	}
}

func (w *worker) tryRestore(ctx context.Context, o *ownedPartition, known *clusterLookup) error {
	t := w.p.types[o.tp.topic]
	recoveries, d, err := known.wait(ctx, o.tp.topic)
	if err != nil {
		return err
	}

	rs := restorer{
		opts:         w.p.cfg.Kafka,
		admin:        w.p.admin,
		group:        w.p.cfg.group,
		log:          w.log,
		topicInfo:    d,
		replaceStore: w.p.replaceStore,
		rebuilding:   w.p.rebuilding,
	}
	for {
		if o.part == nil {
			if o.part, o.release, err = w.p.acquire(ctx, t, o.tp.number); err != nil {
				return err
			}
		}

		o.part.count = d.count
		o.part.recovery = recoveries.Of(t.Name, o.tp.number)
		o.reached = 0
		freed, err := w.p.restoreUntilFirstIsFree(ctx, o.part, func(ctx context.Context) (err error) {
			o.next, err = rs.restore(ctx, o.part)
			return err
		})
		if !freed {
			return err
		}

		w.close(o)
		o.part, o.release = nil, nil
	}
}

func (w *worker) status() (parts []Partition, joined bool, out error) {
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

	return parts, w.mu.joined, w.mu.out
}
