package consumeradmin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// awaitInterval is the time between two reads of a projection's checkpoints in AwaitReadModels.
const awaitInterval = 100 * time.Millisecond

// AwaitReadModels waits until all read models in PostgreSQL have processed the events that the log had at the time of
// the call. The projections may run in other processes. If ctx ends first, the error names a read model that is behind.
func (a *Admin) AwaitReadModels(ctx context.Context) error {
	for i := range a.Projections {
		projection := &a.Projections[i]
		if projection.Kind != Rows {
			continue
		}

		if err := a.awaitProjection(ctx, projection); err != nil {
			return fmt.Errorf("wait for the read model %s: %w", projection.Runner.Name, err)
		}
	}

	return nil
}

// awaitProjection waits until the active version of a projection has reached the current end of the log.
func (a *Admin) awaitProjection(ctx context.Context, projection *Projection) error {
	ends, err := projection.Runner.Ends(ctx, a.Kafka)
	if err != nil {
		return err
	}

	for {
		lag, err := projection.activeLag(ctx, ends)
		if err != nil || lag == 0 {
			return err
		}

		if err := backoff.Sleep(ctx, awaitInterval); err != nil {
			return fmt.Errorf("it is %d records behind; check the role project: %w", lag, err)
		}
	}
}

// activeLag returns the number of records before ends that the active version has not processed.
func (p *Projection) activeLag(ctx context.Context, ends []runner.End) (int64, error) {
	versions, err := p.Store.Versions(ctx)
	if err != nil {
		return 0, err
	}

	var checkpoints []rebuild.Checkpoint
	if i := slices.IndexFunc(versions, func(v rebuild.Version) bool { return v.State == rebuild.Active }); i >= 0 {
		checkpoints, err = p.Store.Checkpoints(ctx, versions[i].Number)
		if err != nil {
			return 0, err
		}
	}

	done, total := rebuild.Progress(ends, checkpoints)
	return total - done, nil
}
