package postgres

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Migrate creates or updates the tables of the sinks and of the read models, and the views that readers use. If another
// process is migrating, Migrate waits for that process.
//
// A projection's first version is active immediately. If the model belongs to a later release (rebuild.NeedsRequest),
// Migrate requests a new version, which a rebuild.Driver fills. Until then, readers continue to see the active version.
//
// Errors wrap event.ErrUnavailable if the server cannot be reached, and event.ErrConfig if a required schema or view
// does not belong to this system.
func Migrate(ctx context.Context, cfg Config, models ...readmodel.ReadModel) error {
	poolConfig, err := cfg.database().Config()
	if err != nil {
		return err
	}

	for _, model := range models {
		if err := readmodel.CheckModel(model); err != nil {
			return err
		}
	}

	return catalog{pg.Names{Prefix: cfg.Prefix}}.migrate(ctx, poolConfig, models...)
}

// VersionsTable returns the quoted name of the table that lists the versions of all read models.
func VersionsTable(cfg Config) string {
	return pgx.Identifier{pg.Names{Prefix: cfg.Prefix}.Meta(), "versions"}.Sanitize()
}

// migrate does the work of Migrate, while it holds the lock for migrations.
func (s catalog) migrate(ctx context.Context, cfg *pgxpool.Config, models ...readmodel.ReadModel) error {
	return pg.WithMigrationLock(ctx, cfg, s.Meta(), func(_ pgx.Tx, conn *pgx.Conn) error {
		files, err := fs.Sub(migrations, "migrations")
		if err != nil {
			return err
		}

		if err := s.Create(ctx, conn, s.Views()); err != nil {
			return err
		}

		if _, err := pg.Migrate(ctx, conn, cfg, s.Names, s.Meta(), files); err != nil {
			return err
		}

		// Check all models first, so that a release with a mistake changes none of them.
		if err := s.checkModels(ctx, conn, models); err != nil {
			return err
		}

		for _, model := range models {
			if err := s.migrateModel(ctx, conn, cfg, model); err != nil {
				return err
			}
		}

		return nil
	})
}

// migrateModel updates the tables and views of the active version, if that version has the model's schema version.
// Versions.Prepare updates a version that is being built.
func (s catalog) migrateModel(
	ctx context.Context, conn *pgx.Conn, cfg *pgxpool.Config, model readmodel.ReadModel,
) error {
	versions, err := s.register(ctx, conn, model)
	if err != nil {
		return fmt.Errorf("versions of %s: %w", model.Name(), err)
	}

	if err := s.guardViews(ctx, conn, model.Name()); err != nil {
		return fmt.Errorf("views of %s: %w", model.Name(), err)
	}

	for _, version := range versions {
		if version.SchemaVersion != model.SchemaVersion() || version.State != operator.VersionActive {
			continue
		}

		if err := s.migrateVersion(ctx, conn, cfg, model, version.Number, version.State); err != nil {
			return err
		}
	}

	return nil
}

// migrateVersion creates or updates the tables of a version, and the views if the version is active.
func (s catalog) migrateVersion(
	ctx context.Context,
	conn *pgx.Conn,
	cfg *pgxpool.Config,
	model readmodel.ReadModel,
	version int,
	state operator.VersionState,
) error {
	changed, err := s.createTables(ctx, conn, cfg, model, version)
	if err != nil {
		return err
	}

	if err := s.checkUnchanged(ctx, conn, model, version); err != nil {
		return err
	}

	if err := s.checkRelations(ctx, conn, model, version); err != nil {
		return err
	}

	if state != operator.VersionActive {
		return nil
	}

	if err := s.publish(ctx, conn, model, version, changed); err != nil {
		return fmt.Errorf("views of %s: %w", model.Name(), err)
	}

	return nil
}

// prepare migrates a version before it is written. That includes the active version, which Migrate has already
// migrated, because a failover can lose that migration.
func (s catalog) prepare(ctx context.Context, cfg *pgxpool.Config, model readmodel.ReadModel, version int) error {
	return pg.WithMigrationLock(ctx, cfg, s.Meta(), func(lock pgx.Tx, conn *pgx.Conn) error {
		// Hold the version's row until the tables exist, so that a concurrent drop waits and then drops them, too.
		var state operator.VersionState
		err := lock.QueryRow(ctx,
			s.SQL(`SELECT state FROM {meta}.versions WHERE consumer = $1 AND version = $2 FOR SHARE`),
			pgx.QueryExecModeSimpleProtocol, model.Name(), version).Scan(&state)
		if errors.Is(err, pgx.ErrNoRows) {
			return fmt.Errorf("%w: there is no version %d of %s", event.ErrNotFound, version, model.Name())
		}
		if err != nil {
			return err
		}

		return s.migrateVersion(ctx, conn, cfg, model, version, state)
	})
}

// register records a projection's first version as active, and returns all versions.
//
// If rebuild.NeedsRequest returns true, register requests a new version, and drops the version that is being built.
func (s catalog) register(
	ctx context.Context,
	conn *pgx.Conn,
	model readmodel.ReadModel,
) (versions []rebuild.Version, err error) {
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx,
			s.SQL(`INSERT INTO {meta}.consumers (consumer, active_version, last_version) VALUES ($1, 1, 1)
			ON CONFLICT (consumer) DO NOTHING`), model.Name())
		if err != nil {
			return err
		}

		// The projection is new if the row was inserted.
		if tag.RowsAffected() > 0 {
			if _, err := tx.Exec(ctx,
				s.SQL(`INSERT INTO {meta}.versions (consumer, version, schema_version, state, switched_at)
				VALUES ($1, 1, $2, 'active', now())`), model.Name(), model.SchemaVersion()); err != nil {
				return err
			}

			// An old schema may exist if the table of versions was lost. Its rows would have no checkpoints.
			if err := s.Names.Drop(ctx, tx, s.Version(model.Name(), 1)); err != nil {
				return err
			}
		}

		if versions, err = s.lock(ctx, tx, model, dropTimeout); err != nil {
			return err
		}

		if !rebuild.NeedsRequest(versions, model.SchemaVersion()) {
			return nil
		}

		// An earlier release is being replaced, so nobody would finish the version that it was building.
		if building, isBuilding := rebuild.Of(versions, operator.VersionBuilding); isBuilding {
			if err := s.drop(ctx, tx, model.Name(), building.Number); err != nil {
				return err
			}
		}

		if _, err := s.request(ctx, tx, model, versions); err != nil {
			return err
		}

		versions, err = s.versionsOf(ctx, tx, model)
		return err
	})
	return versions, err
}

// publish creates or replaces the views of the active version. It does nothing unless the tables have changed, or a
// view is missing or outdated. The views that Store.Withdraw has disabled stay so until Versions.MarkFilled.
func (s catalog) publish(
	ctx context.Context,
	conn *pgx.Conn,
	model readmodel.ReadModel,
	version int,
	tablesChanged bool,
) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		missing, err := s.missingViews(ctx, tx, model)
		if err != nil {
			return err
		}

		outdated, err := s.outdatedViews(ctx, tx, model, version)
		if err != nil {
			return err
		}

		var isWithdrawn bool
		err = tx.QueryRow(ctx, s.SQL(`SELECT withdrawn FROM {meta}.consumers WHERE consumer = $1`), model.Name()).
			Scan(&isWithdrawn)
		needsViews := missing || (!isWithdrawn && (tablesChanged || outdated))
		if err != nil || !needsViews {
			return err
		}

		return s.createViewsWithRetry(ctx, tx, model, version)
	})
}

// missingViews reports whether a view does not exist, does not belong to the read model, or lacks one of the model's
// computed columns.
func (s catalog) missingViews(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel) (bool, error) {
	names := viewNames(model)
	columns := []string{}
	for _, column := range computedColumns(model) {
		// Each computed column is an SQL expression that ends with its name.
		alias := column[strings.LastIndexByte(column, ' ')+1:]
		columns = append(columns, alias)
	}

	var complete bool
	err := tx.QueryRow(ctx,
		`SELECT (SELECT count(*) FROM pg_class
			WHERE relnamespace = to_regnamespace(quote_ident($3)) AND relname = ANY($1)
			AND obj_description(oid, 'pg_class') = $4) = cardinality($1)
		AND NOT EXISTS (SELECT FROM unnest($1) AS v, unnest($2::text[]) AS c WHERE NOT EXISTS (
			SELECT FROM information_schema.columns WHERE table_schema = $3 AND table_name = v AND column_name = c))`,
		names, columns, s.Views(), s.MarkOf(model.Name())).Scan(&complete)
	return !complete, err
}

// outdatedViews reports whether a version is still active, and one of its tables has a column that the table's view
// lacks. That happens if a process has applied a migration, but has failed to replace the views afterwards.
func (s catalog) outdatedViews(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel, version int) (bool, error) {
	var views, tables []string
	for view, table := range model.Views() {
		views = append(views, pgx.Identifier{s.Views(), view}.Sanitize())
		tables = append(tables, pgx.Identifier{s.Version(model.Name(), version), table}.Sanitize())
	}

	var outdated bool
	err := tx.QueryRow(ctx,
		s.SQL(`SELECT active_version = $2 AND EXISTS (
			SELECT FROM unnest($3::text[], $4::text[]) AS pair (view_name, table_name)
			JOIN pg_attribute t ON t.attrelid = to_regclass(table_name) AND t.attnum > 0 AND NOT t.attisdropped
			WHERE NOT EXISTS (
				SELECT FROM pg_attribute v WHERE v.attrelid = to_regclass(view_name) AND v.attname = t.attname))
		FROM {meta}.consumers WHERE consumer = $1`), model.Name(), version, views, tables).Scan(&outdated)
	return outdated, err
}

// viewNames returns the sorted names of the model's views.
func viewNames(m readmodel.ReadModel) []string {
	names := slices.AppendSeq([]string{}, maps.Keys(m.Views())) // nil would be NULL in a query
	slices.Sort(names)
	return names
}
