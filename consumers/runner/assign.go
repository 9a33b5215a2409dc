package runner

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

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
			if p, ok := r.partitionByTopic[topic]; ok && r.mu.workers[partitionKey{topic, n}] == nil {
				p.Number = n
				w := newWorker(r, p)
				r.mu.workers[p.key()] = w
				go w.run() // end waits for it
			}
		}
	}

	r.assigned.Store(int64(len(r.mu.workers)))
	r.mu.joined, r.mu.trouble = true, ""
}

// onRemoved returns the callback for partitions that are revoked, in order, or else lost. Revoked ones may finish their
// current batches, and their offsets are committed before other members take over. Lost ones may have another owner
// already.
func (r *Runner) onRemoved(inOrder bool) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		<-r.initialized
		r.stopWorkers(slices.DeleteFunc(r.ownedWorkers(), func(w *worker) bool {
			return !slices.Contains(partitions[w.partition.Topic], w.partition.Number)
		}), inOrder)
	}
}

// ownedWorkers returns the workers of all partitions that are assigned.
func (r *Runner) ownedWorkers() []*worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.mu.workers))
}

// stopWorkers stops workers and waits for them. After it has returned, nothing is committed for their partitions.
func (r *Runner) stopWorkers(workers []*worker, inOrder bool) {
	for _, w := range workers {
		w.release()
		if !inOrder {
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

	if inOrder {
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

// watchEnds fetches the log's ends: once at the start, for Ready, and then regularly, for lag. While all partitions
// keep up, they learn it with their records, so it asks less often, in case a hanging transaction holds these back.
func (r *Runner) watchEnds(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		ends, err := r.kafka.ends(ctx, true, r.topics...)
		if err == nil {
			targets := map[partitionKey]int64{}
			for topic, partitions := range ends {
				for n, o := range partitions {
					targets[partitionKey{topic, n}] = o.Offset
				}
			}

			r.mu.Lock()
			r.mu.targets = targets
			r.mu.Unlock()
			break
		}

		if attempt == 0 && !errors.Is(err, context.Canceled) {
			r.cfg.Logger.Warn("the log's end is not known yet", "projection", r.cfg.Name, "error", err)
		}
		if r.waitBeforeRetry(ctx, attempt) != nil {
			return
		}
	}

	for n := 1; backoff.Sleep(ctx, r.cfg.EndsInterval) == nil; n++ {
		workers := r.ownedWorkers()
		if n%6 != 0 && !slices.ContainsFunc(workers, func(w *worker) bool { return !w.usesSharedFeed() }) {
			continue
		}

		ends, err := r.kafka.ends(ctx, false, r.topics...)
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
