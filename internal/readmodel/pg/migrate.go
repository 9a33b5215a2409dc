package pg

import (
	"context"
	"database/sql"
	"fmt"
	"io/fs"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
)

// This file migrates schemas. Schema is for components that have a single schema. Read models have a
// schema for each version, which package postgres migrates with Migrate.

// Schema is a schema to migrate.
type Schema struct {
	// Names are the names of the system's schemas.
	Names Names
	// Name is the schema's name.
	Name string
	// Purpose describes the schema in errors, such as "the keys".
	Purpose string
	// Files contains the directory "migrations", with SQL files in the format of the migration tool goose.
	Files fs.FS
}

// Up creates the schema and applies the migrations that are missing. If another process is migrating, Up waits for that
// process. Errors wrap event.ErrConfig if the URL is invalid, and event.ErrUnavailable if the server cannot be reached.
func (s Schema) Up(ctx context.Context, db Database) error {
	cfg, err := db.Config()
	if err != nil {
		return err
	}

	files, err := fs.Sub(s.Files, "migrations")
	if err != nil {
		return err
	}

	err = WithMigrationLock(ctx, cfg, s.Name, func(_ pgx.Tx, conn *pgx.Conn) error {
		_, err := Migrate(ctx, conn, cfg, s.Names, s.Name, files)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s.Purpose, err)
	}

	return nil
}

// WithMigrationLock calls f while it holds the lock of pg.WithLock. The transaction with the lock is rolled back, so f
// also receives a second connection for its changes.
func WithMigrationLock(
	ctx context.Context, cfg *pgxpool.Config, name string, f func(lock pgx.Tx, conn *pgx.Conn) error,
) error {
	return WithLock(ctx, cfg, name, func(lock pgx.Tx) error {
		conn, err := Connect(ctx, cfg)
		if err != nil {
			return Unreachable(cfg, err)
		}
		defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

		if !Pooled(conn) {
			if _, err := conn.Exec(ctx, LiftSessionTimeouts); err != nil {
				return err
			}
		}

		return f(lock, conn)
	})
}

// Migrate creates a schema and applies the missing migrations from files, which are in goose's format. It reports
// whether any were missing. The caller must prevent concurrent calls for the same schema. If the schema does not belong
// to this system, the error wraps event.ErrConfig.
func Migrate(
	ctx context.Context,
	conn *pgx.Conn,
	cfg *pgxpool.Config,
	names Names,
	schema string,
	files fs.FS,
) (changed bool, err error) {
	if err := names.Create(ctx, conn, schema); err != nil {
		return false, err
	}

	db := sql.OpenDB(newConnector(cfg, schema))
	defer func() { _ = db.Close() }()
	store, err := database.NewStore(database.DialectPostgres, pgx.Identifier{schema, Migrations}.Sanitize())
	if err != nil {
		return false, err
	}

	provider, err := goose.NewProvider(goose.DialectCustom, db, files, goose.WithStore(versionStore{store}),
		goose.WithDisableGlobalRegistry(true))
	if err != nil {
		return false, fmt.Errorf("migrate schema %s: %w", schema, err)
	}

	pending, err := provider.HasPending(ctx) // this also creates goose's table
	if err != nil {
		return false, fmt.Errorf("migrate schema %s: %w", schema, err)
	}
	if !pending {
		return false, nil
	}

	err = UpdateInventory(ctx, conn, schema, func() error {
		_, err := provider.Up(ctx)
		return err
	})
	if err != nil {
		return false, fmt.Errorf("migrate schema %s: %w", schema, err)
	}

	return true, nil
}
