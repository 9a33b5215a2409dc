package rebuild

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// MaxSwitchLag is how many records of each partition the new version may still lack when a switch begins to block
	// the old version.
	MaxSwitchLag = 1000
	// SwitchTimeout is how long a switch may block the old version.
	SwitchTimeout = 2 * time.Second
)

// CaughtUp reports whether the version that is being built has reached the old version, or the log's end, in every
// partition. It may be up to maxLag records behind. If the old version has read another log, or is beyond the log's end
// (as after an accepted data loss), only the log's end counts.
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
	for _, e := range ends {
		total += e.End - e.Start
		if checkpoint, ok := findCheckpoint(checkpoints, e.Partition); ok {
			next := min(max(checkpoint.Next, e.Start), e.End)
			done += next - e.Start
		}
	}

	return done, total
}

func findCheckpoint(checkpoints []Checkpoint, p runner.Partition) (Checkpoint, bool) {
	for _, checkpoint := range checkpoints {
		if checkpoint.Aggregate == p.Aggregate && checkpoint.Source == p.Source && checkpoint.Partition == p.Number {
			return checkpoint, true
		}
	}

	return Checkpoint{}, false
}

// Await waits until a version has caught up with the old version, whose writers the caller has blocked. It returns
// false and no error if that takes longer than SwitchTimeout.
func Await(
	ctx context.Context,
	ends Ends,
	old []Checkpoint,
	building func(context.Context) ([]Checkpoint, error),
) (bool, error) {
	const pollInterval = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, SwitchTimeout)
	defer cancel()

	// Only the new version will process the records that are written after this point.
	logEnds, err := ends(ctx)
	if err != nil {
		return false, ignoreTimeout(ctx, err)
	}

	for {
		checkpoints, err := building(ctx)
		if err != nil {
			return false, ignoreTimeout(ctx, err)
		}

		if CaughtUp(logEnds, old, checkpoints, 0) {
			// Meanwhile, the log may have lost records that the new version has read.
			logEnds, err = ends(ctx)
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
