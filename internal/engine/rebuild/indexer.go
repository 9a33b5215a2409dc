package rebuild

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// indexer creates the indexes of a version when all of its partitions have caught up, including those of other
// processes. A row costs several times as much once the indexes exist.
//
// It has its own goroutine, because creating an index can take hours, and the driver must go on following the versions.
type indexer struct {
	driver  *Driver
	version int
	running *versionRunner
	// targets contains the log's ends at the first check. They do not move, so that a version that always lags under
	// load still gets its indexes.
	targets map[runner.Partition]int64
}

// run returns when the indexes exist, or when ctx ends.
func (x *indexer) run(ctx context.Context) {
	x.targets = map[runner.Partition]int64{}
	for backoff.Sleep(ctx, x.driver.cfg.PollInterval) == nil {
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

func (x *indexer) indexIfCaughtUp(ctx context.Context) (isIndexed bool, err error) {
	if ready, _ := x.running.Ready(); !ready {
		return false, nil
	}

	ends, err := x.targetEnds(ctx)
	if err != nil {
		return false, err
	}

	store := x.driver.cfg.Store
	checkpoints, err := store.Checkpoints(ctx, x.version)
	if err != nil {
		return false, err
	}
	if !CaughtUp(ends, nil, checkpoints, x.maxLag()) {
		return false, nil
	}

	if err := store.Index(ctx, x.version); err != nil {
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

// targetEnds returns the log's ends, limited to the targets. It reads them each time, because records can expire.
func (x *indexer) targetEnds(ctx context.Context) ([]runner.End, error) {
	ends, err := x.driver.ends(ctx)
	if err != nil {
		return nil, err
	}

	for i, end := range ends {
		if _, isKnown := x.targets[end.Partition]; !isKnown {
			x.targets[end.Partition] = end.End
		}

		ends[i].End = min(end.End, x.targets[end.Partition])
	}

	return ends, nil
}
