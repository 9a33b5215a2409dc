package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// ListVersions returns the versions of all projections and search indexes.
func (a *Admin) ListVersions(ctx context.Context) ([]operator.ProjectionVersion, error) {
	list := []operator.ProjectionVersion{}
	for _, stored := range a.Versioned() {
		if !stored.Kind().IsReadModel() {
			continue
		}

		versions, err := a.versionsOf(ctx, stored)
		if err != nil {
			return nil, err
		}

		list = append(list, versions...)
	}

	return list, a.addGroupStates(ctx, list)
}

// versionsOf returns the versions of one projection, without the states of their consumer groups.
func (a *Admin) versionsOf(ctx context.Context, projection *Versioned) ([]operator.ProjectionVersion, error) {
	versions, err := projection.Store.Versions(ctx)
	if err != nil {
		return nil, err
	}

	ends, err := projection.Runner.Ends(ctx, a.Kafka)
	if err != nil {
		return nil, err
	}

	var list []operator.ProjectionVersion
	for _, version := range versions {
		// A version that is being created or dropped may have no checkpoints.
		checkpoints, err := projection.Store.Checkpoints(ctx, version.Number)
		if err != nil && version.State == operator.VersionActive {
			return nil, err
		}

		done, total := rebuild.Progress(ends, checkpoints)
		item := operator.ProjectionVersion{
			Projection:    projection.Runner.Name,
			Version:       version.Number,
			SchemaVersion: version.SchemaVersion,
			State:         version.State,
			Done:          done,
			Total:         total,
			Lag:           total - done,
			Group:         consumerinfo.GroupID(projection.Runner.Prefix, projection.Runner.Name, version.Number),
			Began:         version.Began.UTC(),
		}
		if !version.Switched.IsZero() {
			item.Switched = new(version.Switched.UTC())
		}

		if version.State == operator.VersionBuilding {
			if item.NewDeadLetters, err = a.Store.NewDeadLetters(ctx, item.Projection); err != nil {
				return nil, err
			}
		}

		list = append(list, item)
	}

	return list, nil
}

// addGroupStates sets GroupState and Members of each version.
func (a *Admin) addGroupStates(ctx context.Context, versions []operator.ProjectionVersion) error {
	var ids []string
	for _, version := range versions {
		ids = append(ids, version.Group)
	}

	groups, err := describeGroups(ctx, a.Kafka, ids)
	if err != nil {
		return err
	}

	for i, id := range ids {
		// "Dead" is Kafka's name for the state of a group that does not exist.
		versions[i].GroupState = cmp.Or(groups[id].state, "Dead")
		versions[i].Members = groups[id].members
	}

	return nil
}

// Rebuild requests a new version of a projection for the author of ctx, unless a version is already being built.
func (a *Admin) Rebuild(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return a.changeVersion(ctx, "projection rebuild", request, (*Versioned).beginRebuild)
}

// RebuildUnrecorded is like Rebuild, for a rebuild that no operator has asked for.
func (a *Admin) RebuildUnrecorded(
	ctx context.Context, request operator.VersionRequest,
) (operator.VersionResult, error) {
	projection, err := a.ReadModel(request.Projection)
	if err != nil {
		return operator.VersionResult{}, err
	}

	defer projection.wakeDriver()
	return projection.beginRebuild(ctx)
}

// RollBack requests that queries return to the previous version of a projection.
func (a *Admin) RollBack(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return a.changeVersion(ctx, "projection rollback", request, (*Versioned).rollBack)
}

// CancelRebuild cancels the version of a projection that is being built.
func (a *Admin) CancelRebuild(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	return a.changeVersion(ctx, "projection cancel", request, (*Versioned).cancelRebuild)
}

// changeVersion records a verb, and applies it to the projection of a request.
func (a *Admin) changeVersion(
	ctx context.Context,
	verb jobs.Verb,
	request operator.VersionRequest,
	change func(*Versioned, context.Context) (operator.VersionResult, error),
) (result operator.VersionResult, _ error) {
	projection, err := a.ReadModel(request.Projection)
	if err != nil {
		return result, err
	}

	defer projection.wakeDriver()
	err = a.Perform(ctx, jobs.Action{Verb: verb, Consumer: request.Projection}, func() (err error) {
		result, err = change(projection, ctx)
		return err
	})
	return result, err
}

func (s *Versioned) beginRebuild(ctx context.Context) (operator.VersionResult, error) {
	version, began, err := s.Store.Begin(ctx)
	return operator.VersionResult{Projection: s.Name(), Version: version.Number, Began: began}, err
}

func (s *Versioned) rollBack(ctx context.Context) (operator.VersionResult, error) {
	version, err := s.Store.Rollback(ctx)
	return operator.VersionResult{Projection: s.Name(), Version: version, Began: true}, err
}

func (s *Versioned) cancelRebuild(ctx context.Context) (operator.VersionResult, error) {
	version, err := s.Store.Cancel(ctx)
	return operator.VersionResult{Projection: s.Name(), Version: version}, err
}

// CountRows counts the rows of a projection's tables, in the active version and in the version that it replaced. It
// returns nil for a search index.
func (a *Admin) CountRows(ctx context.Context, request operator.VersionRequest) ([]operator.RowCount, error) {
	projection, err := a.ReadModel(request.Projection)
	if err != nil {
		return nil, err
	}

	if projection.Kind() == consumerinfo.Index { // The table of a search index contains only the name of the index.
		return nil, nil
	}

	return a.Store.Counts(ctx, request.Projection)
}

// DropVersion drops one retired version of a projection.
func (a *Admin) DropVersion(ctx context.Context, request operator.VersionRequest) (operator.VersionResult, error) {
	projection, err := a.ReadModel(request.Projection)
	if err != nil {
		return operator.VersionResult{}, fmt.Errorf("%w; to delete a consumer that was removed from the program, run "+
			"`cqrsflow consumer forget`", err)
	}

	if request.Version == 0 {
		return operator.VersionResult{}, fmt.Errorf(
			"%w: %s is part of the program, so only a retired version can be dropped: name it with --version",
			event.ErrInvalid, request.Projection)
	}

	action := jobs.Action{
		Verb:     "projection drop",
		Consumer: request.Projection,
		Details:  fmt.Sprintf("version %d", request.Version),
	}
	if err := a.Perform(ctx, action, func() error { return projection.Store.Drop(ctx, request.Version) }); err != nil {
		return operator.VersionResult{}, err
	}

	a.deleteGroup(ctx, request.Projection, request.Version)
	return operator.VersionResult{Projection: request.Projection, Version: request.Version}, nil
}

// deleteGroup deletes the consumer group of a dropped version. If that fails, Kafka removes the group after a while.
func (a *Admin) deleteGroup(ctx context.Context, projection string, version int) {
	group := consumerinfo.GroupID(a.Prefix, projection, version)
	if _, err := a.Kafka.DeleteGroup(ctx, group); err != nil {
		a.Log.Debug("cannot delete the consumer group of a dropped version", "group", group, "error", err)
	}
}

// wakeDriver makes the driver in this process check for requests immediately. Other processes check periodically.
func (s *Versioned) wakeDriver() {
	if s.Driver != nil {
		s.Driver.Wake()
	}
}
