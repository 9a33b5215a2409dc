package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// removedCheckInterval is how often a process checks whether another process still writes a removed projection.
const removedCheckInterval = 5 * time.Second

// findRemoved returns the versions of the projections and subscribers that are in the database, but not in this
// program. The map running contains an entry for each such consumer, by name. The entry is true if a process of another
// release still runs the consumer, as during a rolling update.
func (a *Admin) findRemoved(
	ctx context.Context,
) (versions []postgres.StoredVersion, running map[string]bool, err error) {
	versions, err = a.Store.OtherVersions(ctx, a.Names)
	if err != nil || len(versions) == 0 {
		return nil, nil, err
	}

	ids := make([]string, len(versions))
	for i, version := range versions {
		ids[i] = consumerinfo.GroupID(a.Prefix, version.Consumer, version.Version)
	}

	groups, err := describeGroups(ctx, a.Kafka, ids)
	if err != nil {
		return nil, nil, err
	}

	running = map[string]bool{}
	for i, version := range versions {
		running[version.Consumer] = running[version.Consumer] || groups[ids[i]].members > 0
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
		versions = slices.DeleteFunc(versions, func(v postgres.StoredVersion) bool { return v.Withdrawn })
		if err == nil && len(versions) == 0 {
			return nil
		}

		onePerProjection := slices.CompactFunc(versions, func(a, b postgres.StoredVersion) bool {
			return a.Consumer == b.Consumer
		})
		for _, version := range onePerProjection {
			wasRunning, checkedBefore := runningBefore[version.Consumer]
			idleTwice := checkedBefore && !wasRunning && !running[version.Consumer]
			if idleTwice {
				err = errors.Join(err, a.withdraw(ctx, version.Consumer))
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
		"to delete its tables, run `cqrsflow consumer forget "+name+"`", "consumer", name)
	return nil
}

// RemovedVersioned returns the projections, search indexes and subscribers that are in the database, but not in the
// program.
func (a *Admin) RemovedVersioned(ctx context.Context) (removed []Consumer, err error) {
	versions, err := a.Store.OtherVersions(ctx, a.Names)
	var last *Versioned
	for _, version := range versions {
		if last == nil || last.Name() != version.Consumer {
			last = a.NewVersioned(removedKind(version), nil, runner.Config{Name: version.Consumer})
			removed = append(removed, last)
		}

		last.removedVersions = append(last.removedVersions, version.Version)
	}

	return removed, err
}

func removedKind(version postgres.StoredVersion) consumerinfo.Kind {
	switch {
	case version.IsSubscriber:
		return consumerinfo.Subscriber
	case version.IsSearchIndex:
		return consumerinfo.Index
	}

	return consumerinfo.Projection
}
