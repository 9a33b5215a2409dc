package processor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// A store is warm if it has everything that is older than warmAge, or if it lacks at most warmRecords events and
	// outcomes. Loading is faster than deciding, so a new owner catches up within about a second in both cases.
	warmAge     = 5 * time.Second
	warmRecords = 1000
	// maxFollowerPause is the longest pause after a failed update. corruptLogPause replaces it if the log is corrupt,
	// because each attempt can read the whole log.
	maxFollowerPause = 10 * time.Second
	corruptLogPause  = 10 * time.Minute
)

// FollowedStore is the state of a local store whose partition this process does not own.
type FollowedStore struct {
	Aggregate string
	Partition int32
	// Lag is the number of records in the events topic that have not been read yet.
	Lag int64
	// Warm is true if the process could take over the partition within about a second.
	Warm bool
	// Err is the reason why the store is not being updated, or nil.
	Err error
}

// delaysJoining reports whether the process waits for the store. Waiting would not repair a corrupt log, and only an
// owner reports it.
func (s FollowedStore) delaysJoining() bool { return !s.Warm && !errors.Is(s.Err, event.ErrCorrupt) }

// follower keeps the store of one partition up to date while no worker of this process owns the partition. It is one
// goroutine, and only reads from Kafka. It loads a cut only after all transactions before that cut have ended. So a
// worker that waits for the store never waits for the transaction of a dead owner, which only that worker can end.
type follower struct {
	p      *Processor
	typ    *aggregates.Type
	topics topology.Topics
	number int32
	// updating is standby.updating. wake signals that there was an observation.
	updating *semaphore.Weighted
	wake     chan struct{}
	// progress is the offset up to which the events topic has been read.
	progress atomic.Int64

	// storeLock is a lock for which callers can wait with a context. It is held during an update, and while a worker
	// has the store. It guards the fields up to mu.
	storeLock *semaphore.Weighted
	part      *partition // nil while the store is closed
	release   func() error
	// nextSnapshot is the offset in the snapshots topic from which to look for markers, or 0 before the first search.
	nextSnapshot int64

	mu struct {
		sync.Mutex
		// lent is true while a worker has the store, and returnedAt is when a worker last returned it.
		lent       bool
		returnedAt time.Time
		// latest is the last cut that was observed, and readable is the last one that can be loaded. pending is the cut
		// that becomes readable next. Each can be nil.
		latest, pending, readable *cut
		// loaded describes the contents of the store. It is nil if the store is not usable.
		loaded                    *loadedPosition
		observationErr, updateErr error
	}
}

// loadedPosition records how current a store is.
type loadedPosition struct {
	// asOf is a time at which the store had all committed commands.
	asOf time.Time
	// records is the sum of its offsets in the events topic and the outcomes topic.
	records int64
}

func newFollower(p *Processor, tp topicPartition, updating *semaphore.Weighted) *follower {
	typ := p.types[tp.topic]
	return &follower{
		p:         p,
		typ:       typ,
		topics:    topology.TopicsOf(p.cfg.Prefix, typ.Name),
		number:    tp.number,
		updating:  updating,
		wake:      make(chan struct{}, 1),
		storeLock: semaphore.NewWeighted(1),
	}
}

func (f *follower) String() string { return fmt.Sprintf("%s/%d", f.typ.Name, f.number) }

// onCut receives the result of an observation.
func (f *follower) onCut(next *cut) {
	defer trySend(f.wake)
	f.mu.Lock()
	defer f.mu.Unlock()
	// A worker may have written beyond such a cut, which would look like a loss of data.
	if f.mu.lent || next.observedAt.Before(f.mu.returnedAt) {
		return
	}

	f.mu.observationErr = nil
	f.mu.latest = next
	switch {
	case next.isReadableAt(next):
		f.mu.readable = next
		f.mu.pending = nil
	case f.mu.pending == nil:
		f.mu.pending = next
	case f.mu.pending.isReadableAt(next):
		f.mu.readable = f.mu.pending
		f.mu.pending = next
	}
}

// onObservationError receives the reason why an observation has no cut for the partition.
func (f *follower) onObservationError(err error) {
	defer trySend(f.wake)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.observationErr = err
}

// trySend sends to a channel unless that would block.
func trySend(channel chan<- struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}

// run updates the store after each observation, until ctx ends.
func (f *follower) run(ctx context.Context) {
	// Lock the store now. While it waits for its first update, it could otherwise be deleted as unused (sweep.go).
	if f.storeLock.TryAcquire(1) {
		_ = f.openStore(ctx) // the first update tries again, and reports the error
		f.storeLock.Release(1)
	}

	failures := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}

		err := f.updateUnlessLent(ctx)
		if store.IsDiskFull(err) {
			f.p.onDiskFull(err) // ctx ends
		}
		if err == nil || ctx.Err() != nil {
			failures = 0
			continue
		}

		f.p.cfg.Logger.Warn("cannot follow a partition; trying again", "partition", f.String(), "error", err)
		maxPause := maxFollowerPause
		if errors.Is(err, event.ErrCorrupt) {
			maxPause = corruptLogPause
		}

		_ = backoff.Wait(ctx, f.p.cfg.FollowInterval, maxPause, failures) // the loop checks ctx
		failures++
	}
}

// updateUnlessLent loads the last readable cut, if there is a new one, and records the result.
func (f *follower) updateUnlessLent(ctx context.Context) error {
	if err := f.updating.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.updating.Release(1)

	if !f.storeLock.TryAcquire(1) {
		return nil
	}
	defer f.storeLock.Release(1)

	f.mu.Lock()
	next := f.mu.readable
	f.mu.readable = nil
	f.mu.Unlock()
	var err error
	if next != nil {
		err = f.update(ctx, next)
		f.recordResult(next.observedAt, err)
	}
	if ctx.Err() != nil {
		return err
	}

	isUpdated := next != nil && err == nil
	return errors.Join(err, f.deleteIfStale(isUpdated, time.Now()))
}

// errContradiction replaces errLost for a follower. It may have read the offsets of an outdated leader, so only an
// owner tells operators to recover the log.
var errContradiction = fmt.Errorf("%w: the log does not match the local store", event.ErrCorrupt)

// update brings the store up to a cut. The caller must hold storeLock.
func (f *follower) update(ctx context.Context, next *cut) error {
	if err := f.openStore(ctx); err != nil {
		return err
	}

	if _, isRecreated := next.info.findRecreatedTopic(f.topics); isRecreated {
		return errContradiction
	}

	part := f.part
	part.recovery = next.recovery
	if !part.isAt(next) {
		if err := f.load(ctx, next); err != nil {
			return err
		}
	}

	if err := f.adoptMarkers(ctx, next); err != nil {
		return fmt.Errorf("adopt the snapshot rounds of %s: %w", part, err)
	}

	if part.store.FlushDue(time.Now()) > 0 {
		return nil
	}

	return part.store.Flush()
}

// load adds the records before a cut to the store.
func (f *follower) load(ctx context.Context, next *cut) error {
	rs := f.p.newRestorer(f.p.cfg.Logger, next.info)
	rs.following = true
	rs.progress = &f.progress
	wasDamaged := f.part.damaged
	err := rs.update(ctx, f.part, next.bounds)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errLost):
		return errContradiction
	case f.part.damaged && !wasDamaged:
		//nolint:errorlint // the error must not wrap event.ErrCorrupt, because the next update repairs the store
		return fmt.Errorf("the local store is damaged: %v", err)
	default:
		return err
	}
}

// isUsable reports whether the store needs only the records after its checkpoint.
func (p *partition) isUsable() bool { return p.prepared && !p.damaged }

// isAt reports whether the store is usable and ends exactly at a cut.
func (p *partition) isAt(c *cut) bool {
	hasSameEnds := p.cp.NextEvent == c.end[p.topics.Events] && p.cp.NextOutcome == c.end[p.topics.Outcomes]
	return p.isUsable() && hasSameEnds && p.cp.Generation == c.recovery.CurrentGeneration()
}

// recordResult records the result of bringing the store up to a time. The caller must hold storeLock.
func (f *follower) recordResult(asOf time.Time, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.updateErr = err
	f.mu.loaded = nil
	if f.part != nil && f.part.isUsable() && !errors.Is(err, errContradiction) {
		f.progress.Store(f.part.cp.NextEvent)
		f.mu.loaded = &loadedPosition{asOf: asOf, records: f.part.cp.NextEvent + f.part.cp.NextOutcome}
	}
}

// status returns the state of the store. isFollowed is false while a worker has the store.
func (f *follower) status() (status FollowedStore, isFollowed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	status = FollowedStore{Aggregate: f.typ.Name, Partition: f.number, Err: cmp.Or(f.mu.updateErr, f.mu.observationErr)}
	loaded := f.mu.loaded
	status.Warm = loaded != nil && time.Since(loaded.asOf) <= warmAge
	if latest := f.mu.latest; latest != nil {
		status.Lag = max(0, latest.end[f.topics.Events]-f.progress.Load())
		records := latest.end[f.topics.Events] + latest.end[f.topics.Outcomes]
		lacksLittle := loaded != nil && records-loaded.records <= warmRecords
		status.Warm = status.Warm || (lacksLittle && status.Err == nil)
	}

	return status, !f.mu.lent
}

// errNotReturned means that another worker of this process has lost the partition, but still has its store. That worker
// may hang in the aggregate, so the new owner needs a spare store (handover.go).
var errNotReturned = errors.New("the former owner has not returned the local store")

// lend returns the partition with its open store to a worker, which must call takeBack afterwards. It waits for the
// current update, because the worker would have to repeat its work.
func (f *follower) lend(ctx context.Context) (*partition, error) {
	if err := f.lockForWorker(ctx); err != nil {
		return nil, err
	}

	err := f.openStore(ctx)
	if err == nil {
		err = f.part.store.DeleteNote(store.StaleSince) // an owner misses no erasure
	}
	if err != nil {
		f.storeLock.Release(1)
		return nil, err
	}

	f.part.replaceCache(&f.p.budget)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.lent = true
	f.mu.latest = nil
	f.mu.pending = nil
	f.mu.readable = nil
	return f.part, nil
}

// lockForWorker takes storeLock. The error is errNotReturned, or that of ctx.
func (f *follower) lockForWorker(ctx context.Context) error {
	for {
		attemptCtx, cancel := context.WithTimeout(ctx, f.p.cfg.TransactionTimeout)
		err := f.storeLock.Acquire(attemptCtx, 1)
		cancel()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}

		if _, isFollowed := f.status(); !isFollowed {
			return errNotReturned
		}
	}
}

// takeBack ends a worker's use of the store.
func (f *follower) takeBack() error {
	defer f.storeLock.Release(1)
	f.part.abort()
	f.part.replaceCache(new(budget))
	f.nextSnapshot = 0
	f.recordResult(time.Now(), nil)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.lent = false
	f.mu.returnedAt = time.Now()
	f.mu.observationErr = nil
	return nil
}

// replaceCache gives the partition an empty cache with another budget. A follower caches nothing, so its partition gets
// an empty budget and leaves the memory to the owned partitions.
func (p *partition) replaceCache(b *budget) {
	p.cache.close()
	p.cache = newCache(b)
}

// hasStore reports whether the store is open. A partition has no store after a failed attempt to replace it.
func (f *follower) hasStore() bool { return f.part != nil && f.part.store != nil }

// openStore opens the store unless it is open. The caller must hold storeLock.
func (f *follower) openStore(ctx context.Context) (err error) {
	if f.hasStore() {
		return nil
	}

	f.closeStore()
	f.part, f.release, err = f.p.acquire(ctx, f.typ, f.number)
	if err != nil {
		return err
	}

	f.part.replaceCache(new(budget))
	return nil
}

// closeStore closes the store if it is open. No other goroutine may use the store.
func (f *follower) closeStore() {
	if f.part == nil {
		return
	}

	if err := f.release(); err != nil {
		f.p.cfg.Logger.Warn("cannot close a local store", "partition", f.String(), "error", err)
	}

	f.part = nil
}
