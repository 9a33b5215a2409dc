package rebuild

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// fixedEnds contains the log's ends at the first check. They do not move, so that a version that always lags under load
// still reaches them.
type fixedEnds map[readmodel.Partition]int64

// targets returns the log's ends, limited to the fixed ends, to which it adds the missing partitions. It reads the
// log's ends each time, because records can expire.
func (d *Driver) targets(ctx context.Context, fixed fixedEnds) ([]runner.End, error) {
	ends, err := d.ends(ctx)
	if err != nil {
		return nil, err
	}

	for i, end := range ends {
		if _, isKnown := fixed[end.Partition]; !isKnown {
			fixed[end.Partition] = end.End
		}

		ends[i].End = min(end.End, fixed[end.Partition])
	}

	return ends, nil
}

// hasReached reports whether a version is at most maxLag records before the targets in all partitions, including those
// of other processes.
func (d *Driver) hasReached(ctx context.Context, version int, targets []runner.End, maxLag int64) (bool, error) {
	checkpoints, err := d.cfg.Store.Checkpoints(ctx, version)
	if err != nil {
		return false, err
	}

	return CaughtUp(targets, nil, checkpoints, maxLag), nil
}

// markIfFilled records that the active version has caught up. The first version is active while it is still empty, and
// so is a version that was lost. Until the mark, queries wait, and then fail.
func (d *Driver) markIfFilled(ctx context.Context, version Version, running *versionRunner) error {
	if version.State != operator.VersionActive || version.IsFilled {
		return nil
	}

	targets, err := d.targets(ctx, running.fillTargets)
	if err != nil {
		return err
	}

	// MarkFilled repeats this check under a lock. Checking here first avoids that lock while the version lags.
	if isReached, err := d.hasReached(ctx, version.Number, targets, 0); err != nil || !isReached {
		return err
	}

	return d.cfg.Store.MarkFilled(ctx, version.Number, targets)
}
