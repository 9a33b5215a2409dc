package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Rollback implements rebuild.Store. The version has kept its checkpoints, so it continues where it was retired.
func (v *Versions) Rollback(ctx context.Context) (version int, err error) {
	name := v.model.Name()
	err = v.change(ctx, "go back to a version", func(tx pgx.Tx, versions []rebuild.Version) error {
		building, isBuilding := rebuild.Of(versions, operator.VersionBuilding)
		retired, hasRetired := lastRetired(versions)
		switch {
		case isBuilding && !building.Switched.IsZero(): // it was active before, so this is a repeated request
			version = building.Number
			return nil
		case isBuilding:
			return fmt.Errorf(
				"%w: version %d of %s is being built; to cancel it, run `cqrsflow projection cancel %s`",
				event.ErrInvalid, building.Number, name, name)
		case !hasRetired:
			return fmt.Errorf("%w: %s has no retired version to go back to; one is kept until it is dropped, or the "+
				"next rebuild begins", event.ErrNotFound, name)
		case retired.SchemaVersion != v.model.SchemaVersion():
			return fmt.Errorf("%w: version %d of %s has schema version %d, and this program fills schema version "+
				"%d: to go back, deploy the release that built it",
				event.ErrInvalid, retired.Number, name, retired.SchemaVersion, v.model.SchemaVersion())
		case retired.StorageID == "":
			return fmt.Errorf("%w: tables of version %d of %s were deleted", event.ErrNotFound, retired.Number, name)
		}

		version = retired.Number
		return v.setState(ctx, tx, version, operator.VersionBuilding)
	})
	if err != nil {
		return 0, err
	}

	return version, nil
}

// lastRetired returns the retired version that readers saw last. It ignores versions that have never been active.
func lastRetired(all []rebuild.Version) (last rebuild.Version, found bool) {
	for _, v := range all {
		if v.State == operator.VersionRetired && v.Switched.After(last.Switched) {
			last = v
			found = true
		}
	}

	return last, found
}

// setState changes the state of a version, and resets the time at which the version began.
func (v *Versions) setState(ctx context.Context, tx pgx.Tx, version int, state operator.VersionState) error {
	_, err := tx.Exec(ctx,
		v.store.SQL(`UPDATE {meta}.versions SET state = $3, began_at = now() WHERE consumer = $1 AND version = $2`),
		v.model.Name(), version, string(state))
	return err
}

// Counts counts the rows of the tables that exist both in the active version of a projection and in the version that it
// replaced. The result is empty if the replaced version was dropped. Counts reads the whole tables.
func (s *Store) Counts(ctx context.Context, projection string) ([]operator.RowCount, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT version FROM {meta}.versions WHERE consumer = $1 AND state IN ('active', 'retired')
			AND switched_at IS NOT NULL
		ORDER BY state, switched_at DESC LIMIT 2`, projection)
	versions, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil {
		return nil, s.wrapError("list the versions of "+projection, err)
	}
	if len(versions) < 2 {
		return nil, nil
	}

	// The query has sorted the active version before the retired version.
	activeSchema := s.Version(projection, versions[0])
	formerSchema := s.Version(projection, versions[1])
	rows, _ = s.pool.Query(ctx,
		`SELECT tablename FROM pg_tables WHERE schemaname IN ($1, $2) AND tablename <> 'migrations'
		GROUP BY 1 HAVING count(*) = 2`, activeSchema, formerSchema)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, s.wrapError("list the tables of "+activeSchema, err)
	}

	slices.Sort(tables)
	var out []operator.RowCount
	for _, table := range tables {
		count := operator.RowCount{Table: table, FormerVersion: versions[1]}
		countBoth := fmt.Sprintf("SELECT (SELECT count(*) FROM %s), (SELECT count(*) FROM %s)",
			pgx.Identifier{activeSchema, table}.Sanitize(), pgx.Identifier{formerSchema, table}.Sanitize())
		if err := pg.ScanWithoutTimeouts(ctx, s.pool, countBoth, nil, &count.Rows, &count.Former); err != nil {
			return nil, s.wrapError("count the rows of "+table, err)
		}

		out = append(out, count)
	}

	return out, nil
}
