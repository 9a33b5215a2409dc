package rebuild

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// indexer creates the indexes of a version when all of its partitions have caught up, including those of other
// processes. A row costs several times as much once the indexes exist.
//
// It has its own goroutine, because creating an index can take hours, and the driver must go on following the versions.
// That goroutine ends when the version has its indexes.
type indexer struct {
	driver  *Driver
	version int
	running *versionRunner
	targets fixedEnds
}

// run returns when the indexes exist, or when ctx ends.
func (x *indexer) run(ctx context.Context) {
	x.targets = fixedEnds{}
	for x.pause(ctx) == nil {
		isIndexed, err := x.indexIfCaughtUp(ctx)
		if err != nil {
			x.running.indexError.Store(&err)
			continue
		}

		x.running.indexError.Store(nil)
		if isIndexed {
			x.running.isIndexed.Store(true)
			x.driver.Wake()
			return
		}
	}
}

// pause waits for the poll interval. It returns earlier if the runner becomes ready, so that a short rebuild does not
// spend much of its time waiting.
func (x *indexer) pause(ctx context.Context) error {
	const checksPerInterval = 20
	interval := x.driver.cfg.PollInterval
	if wasReady, _ := x.running.Ready(); wasReady {
		return backoff.Sleep(ctx, interval)
	}

	for range checksPerInterval {
		if err := backoff.Sleep(ctx, interval/checksPerInterval); err != nil {
			return err
		}
		if isReady, _ := x.running.Ready(); isReady {
			break
		}
	}

	return nil
}

func (x *indexer) indexIfCaughtUp(ctx context.Context) (isIndexed bool, err error) {
	// The runner of a new search index may never reach the log's end; see External.LimitEnds.
	_, isExternal := x.driver.cfg.Store.(External)
	isLimited := isExternal && x.driver.activeRunner() != x.running
	if ready, _ := x.running.Ready(); !ready && !isLimited {
		return false, nil
	}

	targets, err := x.driver.targets(ctx, x.targets)
	if err == nil && isLimited {
		targets, err = x.driver.limitEnds(ctx, x.version, targets)
	}
	if err != nil {
		return false, err
	}

	if isReached, err := x.driver.hasReached(ctx, x.version, targets, x.maxLag()); err != nil || !isReached {
		return false, err
	}

	if err := x.driver.cfg.Store.Index(ctx, x.version); err != nil {
		return false, err
	}

	return true, nil
}

// maxLag returns how far a stored checkpoint can stay behind its runner. Only a version that is being built has exact
// checkpoints.
func (x *indexer) maxLag() int64 {
	if x.driver.activeRunner() == x.running {
		return runner.MaxUnstoredOffsets
	}

	return 0
}
