package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Restore implements rebuild.Store.
func (v *Versions) Restore(ctx context.Context) error {
	v.store.migrateMu.Lock()
	defer v.store.migrateMu.Unlock()
	return v.store.migrate(ctx, v.store.cfg, v.model)
}

// requiredTables returns the tables that readers see, and the table of applied migrations. If one of them is missing,
// the version must be recreated.
func requiredTables(m readmodel.ReadModel) []string {
	names := slices.AppendSeq([]string{"migrations"}, maps.Values(m.Views()))
	slices.Sort(names)
	return slices.Compact(names)
}

// createTables creates or updates a version's tables, and reports whether it changed anything. If some tables were
// deleted, it deletes the others and the checkpoints as well, so that the version is filled again from the log's
// start.
func (s catalog) createTables(
	ctx context.Context,
	conn *pgx.Conn,
	cfg *pgxpool.Config,
	model readmodel.ReadModel,
	version int,
) (bool, error) {
	schema := s.Version(model.Name(), version)
	hasMigrations, err := hasTables(ctx, conn, schema, "migrations")
	if err != nil {
		return false, err
	}

	if !hasMigrations {
		if err := s.clearVersion(ctx, conn, model, version); err != nil {
			return false, err
		}
	}

	changed, err := s.applyMigrations(ctx, conn, cfg, model, schema)
	if err != nil {
		return false, err
	}

	// Check this only now, because a migration may have added a table.
	complete, err := hasTables(ctx, conn, schema, requiredTables(model)...)
	if err != nil || complete {
		return changed, err
	}

	// A table is missing. The cause may be that a migration file was edited after it had run, and not that the table
	// was deleted. In that case, report the edit instead of clearing the version.
	if err := s.checkUnchanged(ctx, conn, model, version); err != nil {
		return false, err
	}

	if err := s.clearVersion(ctx, conn, model, version); err != nil {
		return false, err
	}

	return s.applyMigrations(ctx, conn, cfg, model, schema)
}

// applyMigrations applies the missing migrations, and reports whether there were any. A migration can raise an
// exception to report a wrong definition, as the check for tenant isolation does. The error then wraps event.ErrConfig.
func (s catalog) applyMigrations(
	ctx context.Context, conn *pgx.Conn, cfg *pgxpool.Config, m readmodel.ReadModel, schema string,
) (bool, error) {
	changed, err := pg.Migrate(ctx, conn, cfg, s.Names, schema, m.Migrations())
	if pg.SQLState(err) == codeRaiseException {
		return false, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	return changed, err
}

// hasTables reports whether the schema contains all the named tables or views.
func hasTables(ctx context.Context, conn *pgx.Conn, schema string, names ...string) (complete bool, err error) {
	err = conn.QueryRow(ctx,
		`SELECT NOT EXISTS (SELECT FROM unnest($2::text[]) AS t
			WHERE to_regclass(format('%I.%I', $1::text, t)) IS NULL)`, schema, names).Scan(&complete)
	if err != nil {
		return false, fmt.Errorf("find the tables of schema %s: %w", schema, err)
	}

	return complete, nil
}

// clearVersion deletes a version's remaining tables and its checkpoints. This must happen before the tables are
// created again, or a runner would continue in the new tables at the old checkpoints.
func (s catalog) clearVersion(ctx context.Context, conn *pgx.Conn, m readmodel.ReadModel, version int) error {
	schema := s.Version(m.Name(), version)
	err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if err := s.deleteProgress(ctx, tx, m.Name(), version); err != nil {
			return err
		}

		return s.Names.Drop(ctx, tx, schema)
	})
	if err != nil {
		return fmt.Errorf("clear schema %s: %w", schema, err)
	}

	return nil
}
