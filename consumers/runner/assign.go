package runner

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/backoff"
)

// assigned records that the group has been joined, and creates workers for the new partitions. The client then calls
// open, and again if a rebalance interrupts it.
func (r *Runner) assigned(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	for topic, numbers := range partitions {
		for _, n := range numbers {
			p := r.origin[topic]
			p.Number = n
			r.claim(p)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.joined, r.mu.trouble = true, ""
}

// open replaces the group's offsets of newly assigned partitions by those of the sink's checkpoints. It waits while
// the store is down; a rebalance cancels ctx, and the client calls open again later. Partitions that cannot be read
// are left out, so the client does not fetch them. Once some partitions are open, they do not wait for others, such
// as one without a leader; those are opened later.
func (r *Runner) open(ctx context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	<-r.set
	type opened struct {
		w      *worker
		offset int64
		err    error
	}
	var results []opened
	for topic, partitions := range offsets {
		p, ok := r.origin[topic]
		if !ok {
			continue
		}
		for number := range partitions {
			p.Number = number
			results = append(results, opened{w: r.claim(p)})
		}
	}
	opening, leave := context.WithCancel(ctx)
	defer leave()
	var wg sync.WaitGroup
	one := make(chan struct{}, len(results))
	for i := range results {
		o := &results[i]
		wg.Go(func() {
			if o.offset, o.err = o.w.open(opening); o.err == nil {
				one <- struct{}{}
			}
		})
	}
	all := make(chan struct{})
	go func() {
		defer close(all)
		wg.Wait()
	}()
	select {
	case <-all:
	case <-one:
		select {
		case <-all:
		case <-time.After(straggling):
			leave()
			<-all
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	out := map[string]map[int32]kgo.Offset{}
	for _, o := range results {
		run := o.w.run
		switch {
		case errors.Is(o.err, context.Canceled): // it stays paused until reopen has set the offset
			o.w.hold()
			o.offset, run = 0, func() {
				if o.w.reopen() {
					o.w.run()
				}
			}
		case o.err != nil: // only event.ErrCorrupt gets here
			o.w.halt(o.err)
			o.w.start(func() { <-o.w.serving.Done() }) // so that the reason remains visible
			continue
		}
		if out[o.w.p.Topic] == nil {
			out[o.w.p.Topic] = map[int32]kgo.Offset{}
		}
		out[o.w.p.Topic][o.w.p.Number] = kgo.NewOffset().At(o.offset).WithEpoch(-1)
		o.w.start(run)
	}
	return out, nil
}

// straggling is how long partitions that are open wait for the others.
const straggling = time.Second

// claim returns the partition's worker. It creates one unless an interrupted assignment has left one.
func (r *Runner) claim(p Partition) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.mu.workers[p.key()]
	if w == nil {
		w = newWorker(r, p)
		r.mu.workers[p.key()] = w
	}
	return w
}

// start runs the worker's goroutine.
func (w *worker) start(f func()) {
	w.started = true
	go func() {
		defer close(w.done)
		defer w.cancel()
		f()
	}()
}

// revoked gives up partitions in an orderly way. Their current batches may finish, and the offsets are committed,
// before the callback returns and other members take over.
func (r *Runner) revoked(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	<-r.set
	r.end(r.take(partitions), true)
}

// lostPartitions gives up partitions immediately, because other members may already own them.
func (r *Runner) lostPartitions(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	<-r.set
	r.end(r.take(partitions), false)
}

func (r *Runner) take(partitions map[string][]int32) []*worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*worker
	for topic, numbers := range partitions {
		for _, n := range numbers {
			if w := r.mu.workers[key{topic, n}]; w != nil {
				out = append(out, w)
			}
		}
	}
	return out
}

// end stops workers and waits for them. After it has returned, nothing is committed for their partitions.
func (r *Runner) end(workers []*worker, inOrder bool) {
	for _, w := range workers {
		w.release()
		if !inOrder {
			w.cancel()
			r.commits.forget(w.p)
		}
	}
	deadline := time.NewTimer(r.cfg.RevokeTimeout)
	defer deadline.Stop()
	for _, w := range workers {
		if !w.started {
			w.closeSession()
			w.cancel()
			continue
		}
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
	for _, w := range workers {
		if r.mu.workers[w.p.key()] == w {
			delete(r.mu.workers, w.p.key())
			w.mu.Lock()
			w.queuedLocked(0)
			w.mu.Unlock()
		}
	}
	r.mu.Unlock()
	for _, w := range workers {
		r.commits.forget(w.p)
		r.resume(w.p) // a pause would outlive the assignment
	}
}

// watchEnds fetches the log's ends: once at the start, for Ready, and then regularly, for lag.
func (r *Runner) watchEnds(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		ends, err := r.kafka.ends(ctx, true, r.topics...)
		if err == nil {
			targets := map[key]int64{}
			for topic, partitions := range ends {
				for n, o := range partitions {
					targets[key{topic, n}] = o.Offset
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
		if r.backoff(ctx, attempt) != nil {
			return
		}
	}
	for backoff.Sleep(ctx, r.cfg.EndsEvery) == nil {
		ends, err := r.kafka.ends(ctx, false, r.topics...)
		if err != nil {
			continue // lag is out of date until the next attempt
		}
		r.mu.Lock()
		workers := make([]*worker, 0, len(r.mu.workers))
		for _, w := range r.mu.workers {
			workers = append(workers, w)
		}
		r.mu.Unlock()
		for _, w := range workers {
			if o, ok := ends.Lookup(w.p.Topic, w.p.Number); ok {
				w.mu.Lock()
				w.mu.status.End = max(w.mu.status.End, o.Offset)
				w.mu.Unlock()
			}
		}
	}
}
