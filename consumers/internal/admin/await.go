package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// awaitInterval is the time between two reads of a projection's checkpoints in AwaitProjection.
const awaitInterval = 100 * time.Millisecond

// AwaitProjection waits until the active version of a projection has applied the events that the log has now.
func (a *Admin) AwaitProjection(ctx context.Context, projection *Versioned) error {
	return a.awaitSource(ctx, projection, readmodel.Events)
}

func (a *Admin) awaitSource(ctx context.Context, projection *Versioned, source readmodel.Source) error {
	ends, err := projection.Runner.Ends(ctx, a.Kafka)
	if err != nil {
		return err
	}

	for _, end := range ends {
		if end.Partition.Source != source {
			continue
		}

		if err := projection.awaitEnd(ctx, end); err != nil {
			return err
		}
	}

	return nil
}

// awaitEnd waits until the active version has applied the events of one partition.
func (s *Versioned) awaitEnd(ctx context.Context, end runner.End) error {
	// wanted is the offset of an event that the projection must apply. Kafka is read again only after that.
	wanted := int64(-1)
	for {
		next, err := s.nextOffset(ctx, end)
		if err != nil {
			return err
		}

		if next > wanted {
			if wanted, err = s.Runner.FirstWanted(ctx, s.admin.Client, end, next); err != nil {
				return err
			}
		}
		if wanted >= end.End {
			return nil
		}

		if err := backoff.Sleep(ctx, awaitInterval); err != nil {
			return fmt.Errorf("it is %d records behind in %s/%d; check the role project: %w",
				end.End-next, end.Partition.Topic, end.Partition.Number, err)
		}
	}
}

// nextOffset returns the stored checkpoint of the active version in a partition.
func (s *Versioned) nextOffset(ctx context.Context, end runner.End) (int64, error) {
	versions, err := s.Store.Versions(ctx)
	if err != nil {
		return 0, err
	}

	var checkpoints []rebuild.Checkpoint
	isActive := func(v rebuild.Version) bool { return v.State == operator.VersionActive }
	if i := slices.IndexFunc(versions, isActive); i >= 0 {
		checkpoints, err = s.Store.Checkpoints(ctx, versions[i].Number)
		if err != nil {
			return 0, err
		}
	}

	done, _ := rebuild.Progress([]runner.End{end}, checkpoints)
	return end.Start + done, nil
}
