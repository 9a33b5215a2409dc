package runner

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// onAssigned starts workers for new partitions, and records that the group has been joined.
func (r *Runner) onAssigned(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	<-r.initialized
	r.mu.Lock()
	defer r.mu.Unlock()
	for topic, numbers := range partitions {
		for _, n := range numbers {
			partition, isKnown := r.partitionByTopic[topic]
			partition.Number = n
			if !isKnown || r.mu.workers[keyOf(partition)] != nil {
				continue
			}

			w := newWorker(r, partition)
			r.mu.workers[keyOf(partition)] = w
			go w.run() // stopWorkers waits for it
		}
	}

	r.assigned.Store(int64(len(r.mu.workers)))
	r.mu.joined = true
	r.mu.groupError = ""
}

// Values for the parameter graceful of onRemoved.
const (
	removeGracefully  = true
	removeImmediately = false
)

// onRemoved returns the callback for revoked partitions if graceful is true, and otherwise for lost partitions.
//
// A revoked partition may finish its current batch, and its offset is committed before another member takes over. A
// lost partition stops immediately, because it may already have another owner.
func (r *Runner) onRemoved(graceful bool) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		<-r.initialized
		removed := slices.DeleteFunc(r.ownedWorkers(), func(w *worker) bool {
			return !slices.Contains(partitions[w.partition.Topic], w.partition.Number)
		})
		r.stopWorkers(removed, graceful)
	}
}

// ownedWorkers returns the workers of all partitions that are assigned.
func (r *Runner) ownedWorkers() []*worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.mu.workers))
}

// stopWorkers stops workers and waits for them. After it has returned, nothing is committed for their partitions. If
// graceful is true, the workers may finish their current batches within Config.RevokeTimeout, and their offsets are
// committed first.
func (r *Runner) stopWorkers(workers []*worker, graceful bool) {
	for _, w := range workers {
		w.release()
		if !graceful {
			w.cancel()
			r.commits.forget(w.partition)
		}
	}

	deadline := time.NewTimer(r.cfg.RevokeTimeout)
	defer deadline.Stop()
	for _, w := range workers {
		select {
		case <-w.done:
			continue
		case <-deadline.C:
			for _, slow := range workers {
				slow.cancel()
			}
		}

		w.log.Warn("the current batch did not end in time after the partition was revoked; it is abandoned")
		<-w.done // sinks stop when their context ends
	}

	if graceful {
		r.commits.flush(context.Background())
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range workers {
		r.commits.forget(w.partition)
		delete(r.mu.workers, keyOf(w.partition))
	}

	r.assigned.Store(int64(len(r.mu.workers)))
}

// watchEnds fetches the end offsets of the log: once at the start for Ready, and then regularly to compute the lag.
//
// A partition that keeps up with the log receives the end offset together with its records. So while all partitions
// keep up, watchEnds fetches less often. It must still fetch, because a Kafka transaction that is never finished may
// hold the records back.
func (r *Runner) watchEnds(ctx context.Context) {
	if !r.fetchTargets(ctx) {
		return
	}

	const intervalsWhileKeepingUp = 6
	hasFailed := false
	for interval := 1; backoff.Sleep(ctx, r.cfg.EndsInterval) == nil; interval++ {
		workers := r.ownedWorkers()
		anyBehind := slices.ContainsFunc(workers, func(w *worker) bool { return !w.usesSharedFeed() })
		if !anyBehind && !hasFailed && interval%intervalsWhileKeepingUp != 0 {
			continue
		}

		// The result lacks the partitions that have failed, and still has the others.
		ends, _ := r.kafka.adm.ListEndOffsets(ctx, r.topics...)
		hasFailed = false
		for _, w := range workers {
			if end, ok := ends.Lookup(w.partition.Topic, w.partition.Number); ok && end.Err == nil {
				w.observeEnd(end.Offset)
			} else {
				w.missEnd()
				hasFailed = true
			}
		}
	}
}

// fetchTargets fetches the ends that the partitions must reach before the runner is ready. It retries until it
// succeeds, and returns false if ctx ends first.
func (r *Runner) fetchTargets(ctx context.Context) bool {
	for attempt := 0; ; attempt++ {
		ends, err := r.kafka.ends(ctx, readCommitted, r.topics...)
		if err == nil {
			r.setTargets(ends)
			return true
		}

		if attempt == 0 && !errors.Is(err, context.Canceled) {
			r.cfg.Logger.Warn("the log's end is not known yet", "consumer", r.cfg.Name, "error", err)
		}
		if r.waitBeforeRetry(ctx, attempt) != nil {
			return false
		}
	}
}

// setTargets records the end offsets that the partitions must reach before the runner is ready.
func (r *Runner) setTargets(ends kadm.ListedOffsets) {
	targets := map[partitionKey]int64{}
	for topic, partitions := range ends {
		for number, end := range partitions {
			targets[partitionKey{topic, number}] = end.Offset
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.targets = targets
}
