package rebuild

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// fixedEnds contains the log's ends at the first check. They do not move, so that a version that always lags under load
// still reaches them.
type fixedEnds map[runner.Partition]int64

// hasReached reports whether a version is at most maxLag records before the targets in all partitions, including those
// of other processes. It adds the missing targets. It reads the log's ends each time, because records can expire.
func (d *Driver) hasReached(ctx context.Context, version int, targets fixedEnds, maxLag int64) (bool, error) {
	ends, err := d.ends(ctx)
	if err != nil {
		return false, err
	}

	for i, end := range ends {
		if _, isKnown := targets[end.Partition]; !isKnown {
			targets[end.Partition] = end.End
		}

		ends[i].End = min(end.End, targets[end.Partition])
	}

	checkpoints, err := d.cfg.Store.Checkpoints(ctx, version)
	if err != nil {
		return false, err
	}

	return CaughtUp(ends, nil, checkpoints, maxLag), nil
}

// markIfFilled records that the active version has caught up. The first version is active while it is still empty, and
// so is a version that was lost. Until the mark, readers say that their results are incomplete.
func (d *Driver) markIfFilled(ctx context.Context, version Version, running *versionRunner) error {
	if version.State != Active || version.IsFilled {
		return nil
	}

	if isReached, err := d.hasReached(ctx, version.Number, running.fillTargets, 0); err != nil || !isReached {
		return err
	}

	return d.cfg.Store.MarkFilled(ctx, version.Number)
}
