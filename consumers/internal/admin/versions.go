package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// ListVersions returns the versions of all projections and search indexes. It needs PostgreSQL. If Kafka fails or
// hangs, the result says what is unknown.
func (a *Admin) ListVersions(ctx context.Context) (operator.VersionList, error) {
	models := slices.DeleteFunc(a.Versioned(), func(s *Versioned) bool { return !s.Kind().IsReadModel() })
	list := []operator.ProjectionVersion{}
	if len(models) == 0 {
		return operator.VersionList{Items: list}, nil
	}

	for i, extent := range a.readExtents(ctx, models) {
		versions, err := a.versionsOf(ctx, models[i], extent)
		if err != nil {
			return operator.VersionList{}, err
		}

		list = append(list, versions...)
	}

	a.addGroupStates(ctx, list)
	a.addVersionProblems(ctx, list)
	return operator.VersionList{Items: list}, nil
}

// extent contains the ends of the partitions that a read model reads, or the reason why they are unknown.
type extent struct {
	ends []runner.End
	err  error
}

// readExtents reads concurrently, because each read may have to wait for a timeout.
func (a *Admin) readExtents(ctx context.Context, models []*Versioned) []extent {
	ctx, cancel := context.WithTimeout(ctx, ListingStepTimeout)
	defer cancel()

	extents := make([]extent, len(models))
	var reads sync.WaitGroup
	for i, model := range models {
		reads.Go(func() { extents[i].ends, extents[i].err = model.Runner.Ends(ctx, a.Kafka) })
	}

	reads.Wait()
	return extents
}

// versionsOf returns the versions of one projection, without the states of their consumer groups and their problems.
func (a *Admin) versionsOf(
	ctx context.Context, projection *Versioned, log extent,
) ([]operator.ProjectionVersion, error) {
	versions, err := projection.Store.Versions(ctx)
	if err != nil {
		return nil, err
	}

	var list []operator.ProjectionVersion
	for _, version := range versions {
		item := operator.ProjectionVersion{
			Projection:    projection.Runner.Name,
			Version:       version.Number,
			SchemaVersion: version.SchemaVersion,
			State:         version.State,
			Group:         consumerinfo.GroupID(projection.Runner.Prefix, projection.Runner.Name, version.Number),
			Began:         version.Began.UTC(),
		}
		if !version.Switched.IsZero() {
			item.Switched = new(version.Switched.UTC())
		}

		checkpoints, err := projection.Store.Checkpoints(ctx, version.Number)
		if err := cmp.Or(log.err, err); err != nil {
			item.Done = operator.Unknown
			item.Total = operator.Unknown
			item.Lag = operator.Unknown
			item.Unknown = err.Error()
		} else {
			item.Done, item.Total = rebuild.Progress(log.ends, checkpoints)
			item.Lag = item.Total - item.Done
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
func (a *Admin) addGroupStates(ctx context.Context, versions []operator.ProjectionVersion) {
	ctx, cancel := context.WithTimeout(ctx, ListingStepTimeout)
	defer cancel()

	var ids []string
	for _, version := range versions {
		ids = append(ids, version.Group)
	}

	groups, _ := describeGroups(ctx, a.Kafka, ids) // Each group has its own error.
	for i, id := range ids {
		if err := groups[id].err; err != nil {
			versions[i].GroupState = operator.StateUnknown
			versions[i].Members = operator.Unknown
			versions[i].Unknown = cmp.Or(versions[i].Unknown, err.Error())
			continue
		}

		// "Dead" is Kafka's name for the state of a group that does not exist.
		versions[i].GroupState = cmp.Or(groups[id].state, "Dead")
		versions[i].Members = groups[id].members
	}
}

// addVersionProblems sets Problem of the versions that are active or being built. It takes the problems from Kafka,
// because other processes may update these versions.
func (a *Admin) addVersionProblems(ctx context.Context, versions []operator.ProjectionVersion) {
	ctx, cancel := context.WithTimeout(ctx, ListingStepTimeout)
	defer cancel()

	state, err := a.readState(ctx)
	for i := range versions {
		version := &versions[i]
		_, isPaused := state.Pauses[version.Projection]
		switch {
		case version.State != operator.VersionActive && version.State != operator.VersionBuilding:
		case err != nil:
			version.Unknown = cmp.Or(version.Unknown, err.Error())
		case isPaused:
			version.Problem = "it is paused until `cqrsflow consumer resume " + version.Projection + "`"
		case version.State == operator.VersionActive:
			version.Problem = state.Problem(version.Projection)
		default:
			published := state.Problem(consumerstate.RebuildOf(version.Projection))
			version.Problem = cmp.Or(published, a.ifAbandoned(*version))
		}
	}
}

// ifAbandoned explains a version that another release has requested and that no process builds, or returns "".
func (a *Admin) ifAbandoned(building operator.ProjectionVersion) string {
	progress := postgres.Progress{
		Consumer:      building.Projection,
		Version:       building.Version,
		SchemaVersion: building.SchemaVersion,
	}
	model, err := a.ReadModel(building.Projection)
	if err != nil || building.Members != 0 || !model.belongsToAnotherRelease(progress) {
		return ""
	}

	return describeAbandonedRebuild(progress)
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
func (a *Admin) CountRows(ctx context.Context, request operator.VersionRequest) (operator.RowCountList, error) {
	list := operator.RowCountList{Items: []operator.RowCount{}}
	projection, err := a.ReadModel(request.Projection)
	// The table of a search index contains only the name of the index.
	if err != nil || projection.Kind() == consumerinfo.Index {
		return list, err
	}

	counts, err := a.Store.Counts(ctx, request.Projection)
	list.Items = append(list.Items, counts...)
	return list, err
}

// sizer is a rebuild.Store that has rows or documents.
type sizer interface {
	Size(ctx context.Context) (operator.Size, error)
}

// Size returns the numbers of rows or documents in the active version of a read model. Unlike CountRows, it is cheap
// enough to call often, because it estimates large tables.
func (a *Admin) Size(ctx context.Context, request operator.VersionRequest) (operator.Size, error) {
	projection, err := a.ReadModel(request.Projection)
	if err != nil {
		return operator.Size{}, err
	}

	store, ok := projection.Store.(sizer)
	if !ok {
		return operator.Size{}, nil
	}

	return store.Size(ctx)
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
