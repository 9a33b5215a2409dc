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
			if !isKnown || r.mu.workers[partition.key()] != nil {
				continue
			}

			w := newWorker(r, partition)
			r.mu.workers[partition.key()] = w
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

// onRemoved returns the callback for revoked partitions if graceful is true, and otherwise for lost partitions. Revoked
// partitions may finish their current batches, and their offsets are committed before other members take over. Lost
// partitions may already have another owner.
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

// stopWorkers stops workers and waits for them. After it has returned, nothing is committed for their partitions.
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
		delete(r.mu.workers, w.partition.key())
	}

	r.assigned.Store(int64(len(r.mu.workers)))
}

// watchEnds fetches the log's ends, once at the start for Ready, and then regularly for the lag. Partitions that keep
// up receive the end with their records. While all partitions keep up, the ends are fetched less often, only in case a
// hanging transaction holds the records back.
func (r *Runner) watchEnds(ctx context.Context) {
	if !r.fetchTargets(ctx) {
		return
	}

	const intervalsWhileKeepingUp = 6
	for n := 1; backoff.Sleep(ctx, r.cfg.EndsInterval) == nil; n++ {
		workers := r.ownedWorkers()
		anyBehind := slices.ContainsFunc(workers, func(w *worker) bool { return !w.usesSharedFeed() })
		if !anyBehind && n%intervalsWhileKeepingUp != 0 {
			continue
		}

		ends, err := r.kafka.ends(ctx, readUncommitted, r.topics...)
		if err != nil {
			continue // lag is out of date until the next attempt
		}

		for _, w := range workers {
			if o, ok := ends.Lookup(w.partition.Topic, w.partition.Number); ok {
				w.observeEnd(o.Offset)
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
			r.cfg.Logger.Warn("the log's end is not known yet", "projection", r.cfg.Name, "error", err)
		}
		if r.waitBeforeRetry(ctx, attempt) != nil {
			return false
		}
	}
}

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
