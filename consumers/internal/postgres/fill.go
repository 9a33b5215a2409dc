package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// maxFailureTime is how long fill waits for a partition that fails, for example because a key is missing.
const maxFailureTime = 10 * time.Second

// fill fills a version up to the checkpoints in ends.
func (v *Versions) fill(
	ctx context.Context,
	projection readmodel.Projection,
	base runner.Config,
	version int,
	ends []rebuild.Checkpoint,
	progress func(done, total int64),
) error {
	if _, err := v.Prepare(ctx, version); err != nil {
		return err
	}

	sink, err := v.store.Sink(projection.Model, version) // The model of a trial wraps v.model.
	if err != nil {
		return err
	}

	cfg, err := runner.ConfigOf(projection, base)
	if err != nil {
		return err
	}

	// The version with these checkpoints can belong to a release that has read further logs.
	ends = slices.DeleteFunc(slices.Clone(ends), func(end rebuild.Checkpoint) bool {
		return cfg.Aggregates[end.Aggregate] == nil
	})
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	bounded := newBoundedSink(sink, ends, progress, stop)
	if bounded == nil {
		return nil
	}

	cfg.Version = version
	cfg.Sink = bounded
	cfg.Sources = []readmodel.Source{readmodel.Events}
	filler, err := runner.New(cfg)
	if err != nil {
		return err
	}

	filler.SetExactCheckpoints(true)
	go v.watch(running, filler, version, ends, stop)
	if err := filler.Run(running); err != nil {
		return err
	}

	if err := context.Cause(running); !errors.Is(err, context.Canceled) {
		return err
	}

	return ctx.Err()
}

// watch stops the runner of fill if it would otherwise wait forever: if a partition has stopped or keeps failing, if
// the version is no longer being filled, or if another member of its consumer group has reached the ends.
func (v *Versions) watch(
	ctx context.Context, r *runner.Runner, version int, ends []rebuild.Checkpoint, stop context.CancelCauseFunc,
) {
	isBeingFilled := func(other rebuild.Version) bool {
		return other.Number == version &&
			(other.State == operator.VersionVerifying || other.State == operator.VersionBuilding)
	}
	for backoff.Sleep(ctx, time.Second) == nil {
		for _, p := range r.Status().Partitions {
			keepsFailing := !p.FailingSince.IsZero() && time.Since(p.FailingSince) > maxFailureTime
			switch {
			case keepsFailing && p.Unavailable:
				stop(fmt.Errorf("%w: %s: %s", event.ErrUnavailable, p.Partition, p.Reason))
			case keepsFailing, p.State == runner.Stopped:
				stop(fmt.Errorf("%s: %s", p.Partition, p.Reason))
			}
		}

		// After an error, the next iteration tries again.
		if versions, err := v.Versions(ctx); err == nil && !slices.ContainsFunc(versions, isBeingFilled) {
			stop(fmt.Errorf("%w: another verification of %s has begun, or version %d was dropped or deployed",
				event.ErrUnavailable, v.model.Name(), version))
		}

		if reached, err := v.Checkpoints(ctx, version); err == nil && len(beyond(ends, reached)) == 0 {
			stop(nil)
		}
	}
}

// beyond returns those of the checkpoints that are further than the other checkpoint of their partition.
func beyond(checkpoints, others []rebuild.Checkpoint) []rebuild.Checkpoint {
	reached := byPartition(others)
	return slices.DeleteFunc(slices.Clone(checkpoints), func(c rebuild.Checkpoint) bool {
		return c.Next <= reached[partitionKeyOf(c)].Next
	})
}

func byPartition(checkpoints []rebuild.Checkpoint) map[partitionKey]rebuild.Checkpoint {
	indexed := map[partitionKey]rebuild.Checkpoint{}
	for _, checkpoint := range checkpoints {
		indexed[partitionKeyOf(checkpoint)] = checkpoint
	}

	return indexed
}
