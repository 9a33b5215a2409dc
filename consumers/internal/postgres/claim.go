package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Claim implements rebuild.Store.
func (v *Versions) Claim(ctx context.Context) error {
	own := v.model.SchemaVersion()
	return v.change(ctx, "request this release's version", func(tx pgx.Tx, versions []rebuild.Version) error {
		active, _ := rebuild.Of(versions, operator.VersionActive)
		building, isBuilding := rebuild.Of(versions, operator.VersionBuilding)
		if isBuilding && building.SchemaVersion != own {
			if err := v.abandon(ctx, tx, building, active); err != nil {
				return err
			}
		}

		if own > active.SchemaVersion { // A rollback deletes nothing, so that it has one reason less to fail.
			if err := v.dropPredecessors(ctx, tx, versions, active); err != nil {
				return err
			}
		}

		if own == active.SchemaVersion {
			return nil
		}

		if !isBuilding || building.SchemaVersion != own {
			if err := v.continueOrBegin(ctx, tx, versions); err != nil {
				return err
			}
		}

		return v.retryNewDeadLetters(ctx, tx)
	})
}

// abandon ends the build of another release. Its version is retired, so that processes of that release which are still
// running do not request it again (see rebuild.NeedsRequest). The release of the active version never does that.
func (v *Versions) abandon(ctx context.Context, tx pgx.Tx, building, active rebuild.Version) error {
	if building.SchemaVersion == active.SchemaVersion && building.Switched.IsZero() {
		return v.store.drop(ctx, tx, v.model.Name(), building.Number)
	}

	return v.setState(ctx, tx, building.Number, operator.VersionRetired)
}

// dropPredecessors drops the retired versions of the active version's release and of earlier releases. Otherwise each
// upgrade would leave another copy of the read model.
func (v *Versions) dropPredecessors(
	ctx context.Context, tx pgx.Tx, versions []rebuild.Version, active rebuild.Version,
) error {
	for _, version := range versions {
		if version.State != operator.VersionRetired || version.SchemaVersion > active.SchemaVersion {
			continue
		}

		if err := v.store.drop(ctx, tx, v.model.Name(), version.Number); err != nil {
			return err
		}
	}

	return nil
}

// continueOrBegin builds on this release's retired version, which has kept its checkpoints, or requests a new version.
func (v *Versions) continueOrBegin(ctx context.Context, tx pgx.Tx, versions []rebuild.Version) error {
	own := slices.DeleteFunc(slices.Clone(versions), func(version rebuild.Version) bool {
		return version.SchemaVersion != v.model.SchemaVersion()
	})
	retired, isRetired := lastRetired(own)
	if !isRetired {
		retired, isRetired = rebuild.Of(own, operator.VersionRetired) // It was abandoned before it became active.
	}

	if isRetired {
		return v.setState(ctx, tx, retired.Number, operator.VersionBuilding)
	}

	_, err := v.store.request(ctx, tx, v.model, versions)
	return err
}

// errOnlyChecking rolls back the transaction of CheckViews.
var errOnlyChecking = errors.New("the views were only checked")

// CheckViews implements rebuild.Store. It replaces the views as a switch does, and rolls that back.
func (v *Versions) CheckViews(ctx context.Context, version int) error {
	err := v.change(ctx, "check the views", func(tx pgx.Tx, versions []rebuild.Version) error {
		if building, _ := rebuild.Of(versions, operator.VersionBuilding); building.Number != version {
			return nil // It has become active meanwhile, or was cancelled.
		}

		err := v.store.createViewsWithRetry(ctx, tx, v.model, version)
		if pg.SQLState(err) == codeUndefinedTable { // The migrations do not create a table that readers need.
			return fmt.Errorf("%w: %w", event.ErrConfig, err)
		}

		return cmp.Or(err, errOnlyChecking)
	})
	switch {
	case errors.Is(err, errOnlyChecking):
		return nil
	case isLockTimeout(err):
		return fmt.Errorf("%w: a long query uses a view of %s", event.ErrUnavailable, v.model.Name())
	default:
		return err
	}
}
