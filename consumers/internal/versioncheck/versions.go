package versioncheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// models returns the read models of the program.
func (c Checker) models() (all []readmodel.ReadModel) {
	for _, list := range c.Lists {
		all = append(all, lists.Model{List: list})
	}

	for _, projection := range c.Projections {
		all = append(all, projection.Model)
	}

	for _, index := range c.Indexes {
		all = append(all, index.Model)
	}

	return all
}

// storedVersions returns the versions of a read model, oldest first. A new database has none.
func (c Checker) storedVersions(ctx context.Context, model readmodel.ReadModel) ([]rebuild.Version, error) {
	manager, err := c.Store.Versions(model)
	if err != nil {
		return nil, err
	}

	versions, err := manager.Versions(ctx)
	if errors.Is(err, rebuild.ErrGone) || pg.IsMissing(pg.SQLState(err)) {
		return nil, nil
	}

	return versions, err
}

// continued returns the version whose data the program would keep, and false if there is none.
func continued(versions []rebuild.Version, model readmodel.ReadModel) (rebuild.Version, bool) {
	own := slices.DeleteFunc(slices.Clone(versions), func(v rebuild.Version) bool {
		return v.SchemaVersion != model.SchemaVersion() || v.StorageID == ""
	})
	slices.Reverse(own)
	for _, state := range []operator.VersionState{
		operator.VersionActive, operator.VersionBuilding, operator.VersionRetired,
	} {
		if version, exists := rebuild.Of(own, state); exists {
			return version, true
		}
	}

	return rebuild.Version{}, false
}

// isDisposable reports whether no deployed release shows a version to its readers.
func (c Checker) isDisposable(model readmodel.ReadModel, version rebuild.Version) bool {
	return version.State != operator.VersionActive || slices.Contains(c.Undeployed, model.Name())
}

// versionToCompare returns the number of the version that a task must compare, or 0.
func (r *run) versionToCompare(ctx context.Context, f *findings, model readmodel.ReadModel) (int, error) {
	versions, err := r.storedVersions(ctx, model)
	version, exists := continued(versions, model)
	if err != nil || !exists || !r.isDisposable(model, version) {
		return version.Number, err
	}

	if slices.Contains(r.stale, model.Name()) || (r.IsResumed && version.State != operator.VersionRetired) {
		return 0, nil
	}

	f.disposable = model.Name()
	return version.Number, nil
}

// checkDefinitions finds the changes that need no comparison, such as an edited migration, and the new read models.
func (c Checker) checkDefinitions(ctx context.Context) (result Result, _ error) {
	if c.Store == nil {
		return result, nil
	}

	var conflicts []error
	for _, model := range c.models() {
		versions, err := c.storedVersions(ctx, model)
		if err != nil {
			return result, err
		}
		if len(versions) == 0 || slices.Contains(c.Undeployed, model.Name()) {
			result.NewModels = append(result.NewModels, model.Name())
		}

		changes, err := c.Store.CompareModels(ctx, model)
		if err != nil {
			return result, err
		}

		version, exists := continued(versions, model)
		if exists && len(changes.Conflicts) > 0 && c.isDisposable(model, version) {
			result.Stale = append(result.Stale, model.Name())
			continue
		}

		for _, conflict := range changes.Conflicts {
			conflicts = append(conflicts, fmt.Errorf("%w: %s", event.ErrConfig, conflict))
		}
	}

	return result, errors.Join(conflicts...)
}

// Discard removes the versions that differ, but that no reader sees, so that the release builds them again.
func (c Checker) Discard(ctx context.Context, result Result) error {
	for _, model := range c.models() {
		isStale := func(name string) bool { return slices.Contains(result.Stale, name) }
		index, isIndex := model.(readmodel.SearchIndex)
		if !isStale(model.Name()) && !(isIndex && slices.ContainsFunc(index.Sources(), isStale)) {
			continue
		}

		if err := c.discard(ctx, model); err != nil {
			return fmt.Errorf("discard what an earlier release has built of %s: %w", model.Name(), err)
		}
	}

	return nil
}

// discard removes the disposable versions that the program would continue.
func (c Checker) discard(ctx context.Context, model readmodel.ReadModel) error {
	manager, err := c.Store.Versions(model)
	if err != nil {
		return err
	}

	for {
		versions, err := c.storedVersions(ctx, model)
		version, exists := continued(versions, model)
		if err != nil || !exists || !c.isDisposable(model, version) {
			return err
		}

		c.Log.Info("discarding a version that another release has built with the same number",
			"consumer", model.Name(), "version", version.Number)
		switch version.State {
		case operator.VersionActive:
			_, err := c.Store.Replace(ctx, model)
			return err
		case operator.VersionBuilding:
			_, err = manager.Cancel(ctx) // It retires a version that has been active before.
		default:
			err = manager.Drop(ctx, version.Number)
		}
		if err != nil {
			return err
		}
	}
}
