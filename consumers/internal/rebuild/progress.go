package rebuild

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

const (
	// MaxSwitchLag is how many records of each partition the new version may still lack when a switch begins to block
	// the old version.
	MaxSwitchLag = 1000
	// SwitchTimeout is how long a switch may block the old version.
	SwitchTimeout = 2 * time.Second
)

// CaughtUp reports whether the version that is being built is at most maxLag records behind its target in every
// partition. old and building contain the checkpoints of the two versions.
//
// The target is the old version's checkpoint. It is the log's end instead if that checkpoint is beyond the end, or
// belongs to another topic ID. Both can happen after the log has lost records.
func CaughtUp(ends []runner.End, old, building []Checkpoint, maxLag int64) bool {
	for _, end := range ends {
		target := end.End
		reached := end.Start
		if current, ok := findCheckpoint(building, end.Partition); ok {
			reached = max(reached, current.Next)
			if previous, ok := findCheckpoint(old, end.Partition); ok && previous.TopicID == current.TopicID {
				target = min(target, previous.Next)
			}
		}

		if reached+maxLag < target {
			return false
		}
	}

	return len(ends) > 0
}

// isWithinLog reports whether the log still contains all records that a version has processed. ends must have been read
// after checkpoints.
func isWithinLog(ends []runner.End, checkpoints []Checkpoint) bool {
	for _, end := range ends {
		if checkpoint, ok := findCheckpoint(checkpoints, end.Partition); ok && checkpoint.Next > end.End {
			return false
		}
	}

	return true
}

// Progress returns how many records of the log a version has processed, and how many there are.
func Progress(ends []runner.End, checkpoints []Checkpoint) (done, total int64) {
	for _, end := range ends {
		total += end.End - end.Start
		if checkpoint, ok := findCheckpoint(checkpoints, end.Partition); ok {
			next := min(max(checkpoint.Next, end.Start), end.End)
			done += next - end.Start
		}
	}

	return done, total
}

// findCheckpoint returns the checkpoint of a partition, and false if there is none.
func findCheckpoint(checkpoints []Checkpoint, p readmodel.Partition) (Checkpoint, bool) {
	for _, checkpoint := range checkpoints {
		if checkpoint.Aggregate == p.Aggregate && checkpoint.Source == p.Source && checkpoint.Partition == p.Number {
			return checkpoint, true
		}
	}

	return Checkpoint{}, false
}

// Await waits until a version has caught up with the old version, whose writers the caller has blocked. It returns
// false and no error if that takes longer than SwitchTimeout. old contains the old version's checkpoints, and
// readCheckpoints reads those of the new version.
func Await(
	ctx context.Context,
	readEnds Ends,
	old []Checkpoint,
	readCheckpoints func(context.Context) ([]Checkpoint, error),
) (bool, error) {
	const pollInterval = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, SwitchTimeout)
	defer cancel()

	// The old version is blocked, so it cannot get beyond these ends. They need to be read only once.
	logEnds, err := readEnds(ctx)
	if err != nil {
		return false, ignoreTimeout(ctx, err)
	}

	for {
		checkpoints, err := readCheckpoints(ctx)
		if err != nil {
			return false, ignoreTimeout(ctx, err)
		}

		if CaughtUp(logEnds, old, checkpoints, 0) {
			// Meanwhile, the log may have lost records that the new version has read.
			logEnds, err = readEnds(ctx)
			if err != nil {
				return false, ignoreTimeout(ctx, err)
			}

			return isWithinLog(logEnds, checkpoints), nil
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return false, ignoreTimeout(ctx, err)
		}
	}
}

// ignoreTimeout returns nil if ctx has ended, because a timeout is not an error.
func ignoreTimeout(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}

	return err
}
