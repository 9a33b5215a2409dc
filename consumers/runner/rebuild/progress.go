package rebuild

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Near is how many records of each partition may be missing when a switch begins to hold the old version still, and
// Patience is how long it may do so.
const (
	Near     = 1000
	Patience = 2 * time.Second
)

// CaughtUp reports whether the version that is being built has reached the old one, or the log's end, in every
// partition, except for at most missing records. If the old version has read another log, or is beyond the log's end,
// as after an accepted data loss, only the log's end counts.
func CaughtUp(ends []runner.End, old, building []Checkpoint, missing int64) bool {
	for _, e := range ends {
		need, have := e.End, e.Start
		if now, ok := at(building, e.Partition); ok {
			have = max(have, now.Next)
			if before, ok := at(old, e.Partition); ok && before.TopicID == now.TopicID {
				need = min(need, before.Next)
			}
		}

		if have+missing < need {
			return false
		}
	}

	return len(ends) > 0
}

// within reports whether the log still has everything that a version has processed. ends must be newer than
// checkpoints.
func within(ends []runner.End, checkpoints []Checkpoint) bool {
	for _, e := range ends {
		if p, ok := at(checkpoints, e.Partition); ok && p.Next > e.End {
			return false
		}
	}

	return true
}

// Progress returns how many records of the log a version has processed, and how many there are.
func Progress(ends []runner.End, checkpoints []Checkpoint) (done, total int64) {
	for _, e := range ends {
		total += e.End - e.Start
		if p, ok := at(checkpoints, e.Partition); ok {
			done += min(max(p.Next, e.Start), e.End) - e.Start
		}
	}

	return done, total
}

func at(checkpoints []Checkpoint, p runner.Partition) (Checkpoint, bool) {
	for _, x := range checkpoints {
		if x.Aggregate == p.Aggregate && x.Source == p.Source && x.Partition == p.Number {
			return x, true
		}
	}

	return Checkpoint{}, false
}

// Await waits, for at most Patience, until a version has caught up with the old one, which is held still, and reports
// whether it has.
func Await(
	ctx context.Context,
	ends Ends,
	old []Checkpoint,
	building func(context.Context) ([]Checkpoint, error),
) (bool, error) {
	const lookEvery = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	// Records written after this are only for the new version.
	log, err := ends(ctx)
	if err != nil {
		return false, late(ctx, err)
	}

	for {
		checkpoints, err := building(ctx)
		if err != nil {
			return false, late(ctx, err)
		}

		if CaughtUp(log, old, checkpoints, 0) {
			// Meanwhile, the log may have lost records that the new version has read.
			if log, err = ends(ctx); err != nil {
				return false, late(ctx, err)
			}

			return within(log, checkpoints), nil
		}

		if err := backoff.Sleep(ctx, lookEvery); err != nil {
			return false, late(ctx, err)
		}
	}
}

// late returns nil if ctx has ended, because a timeout is not an error.
func late(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}

	return err
}
