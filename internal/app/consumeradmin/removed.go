package consumeradmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// removedCheckInterval is how often a process checks whether another process still writes a removed projection.
const removedCheckInterval = 5 * time.Second

// findRemoved returns the versions of the projections and subscribers that are in the database, but not in this
// program. The map running contains an entry for each such consumer, by name. The entry is true if a process of another
// release still runs the consumer, as during a rolling update.
func (a *Admin) findRemoved(
	ctx context.Context,
) (versions []pgstore.StoredVersion, running map[string]bool, err error) {
	versions, err = a.Store.OtherVersions(ctx, a.Names)
	if err != nil || len(versions) == 0 {
		return nil, nil, err
	}

	ids := make([]string, len(versions))
	for i, version := range versions {
		ids[i] = runner.GroupID(a.Prefix, version.Projection, version.Version)
	}

	described, err := a.Kafka.DescribeGroups(ctx, ids...)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	running = map[string]bool{}
	for i, version := range versions {
		group := described[ids[i]]
		if GroupUnavailable(group.Err) {
			return nil, nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, group.Err)
		}

		running[version.Projection] = running[version.Projection] || len(group.Members) > 0
	}

	return versions, running, nil
}

// WithdrawRemoved withdraws the SQL views of each projection that was removed from the program, so that queries fail
// instead of reading outdated rows. It waits until no process runs the projection any more. It returns nil when nothing
// is left to withdraw, or when ctx ends.
//
// A projection must be idle in two consecutive checks, because a process that has just started needs a moment to join
// its consumer groups.
func (a *Admin) WithdrawRemoved(ctx context.Context) error {
	var runningBefore map[string]bool
	for {
		versions, running, err := a.findRemoved(ctx)
		versions = slices.DeleteFunc(versions, func(v pgstore.StoredVersion) bool { return v.Withdrawn })
		if err == nil && len(versions) == 0 {
			return nil
		}

		onePerProjection := slices.CompactFunc(versions, func(a, b pgstore.StoredVersion) bool {
			return a.Projection == b.Projection
		})
		for _, version := range onePerProjection {
			wasRunning, checkedBefore := runningBefore[version.Projection]
			idleTwice := checkedBefore && !wasRunning && !running[version.Projection]
			if idleTwice {
				err = errors.Join(err, a.withdraw(ctx, version.Projection))
			}
		}

		if err != nil && ctx.Err() == nil {
			a.Log.Warn("cannot withdraw read models that were removed from the program; trying again", "error", err)
		}

		runningBefore = running
		if backoff.Sleep(ctx, removedCheckInterval) != nil {
			return nil
		}
	}
}

// withdraw withdraws the SQL views of one removed projection, and logs how to delete its tables.
func (a *Admin) withdraw(ctx context.Context, name string) error {
	if err := a.Store.Withdraw(ctx, name); err != nil {
		return err
	}

	a.Log.Warn("a read model or subscriber is no longer part of the program: queries on its views now fail; "+
		"to delete its tables, run `cqrsflow projection drop "+name+"`", "projection", name)
	return nil
}

// dropRemoved drops all versions of a projection that this program does not contain. It reports whether the database
// contained such a projection.
func (a *Admin) dropRemoved(ctx context.Context, name string) (found bool, err error) {
	if a.Store == nil {
		return false, nil
	}

	versions, running, err := a.findRemoved(ctx)
	if err != nil {
		return false, err
	}

	isRunning, found := running[name]
	if !found {
		return false, nil
	}

	if isRunning {
		return true, fmt.Errorf("%w: a process of another release still feeds %s; stop it first",
			event.ErrInvalid, name)
	}

	if err := a.Store.Remove(ctx, name); err != nil {
		return true, err
	}

	for _, version := range versions {
		if version.Projection == name {
			a.deleteGroup(ctx, name, version.Version)
		}
	}

	return true, nil
}
