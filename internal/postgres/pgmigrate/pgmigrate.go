// Package pgmigrate migrates PostgreSQL schemas. Schema is for components with a single one of their own; read models
// have one for each version, to which consumers/postgres applies the migrations.
package pgmigrate

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/pressly/goose/v3"

	"github.com/pressly/goose/v3/database"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Schema is a schema to migrate.
type Schema struct {
	// Names are those of the system.
	Names pgschema.Names
	// Name is the schema's name. For is what errors say that it is for, such as "the keys".
	Name, Purpose string
	// Files contains the directory "migrations", with goose's files.
	Files fs.FS
}

// Up creates the schema and applies the migrations that are missing. If another process is migrating, Up waits for
// it. Errors wrap event.ErrConfig if the URL is invalid, and event.ErrUnavailable if the server cannot be reached.
func (s Schema) Up(ctx context.Context, db pgschema.Database) error {
	cfg, err := db.Config()
	if err != nil {
		return err
	}

	files, err := fs.Sub(s.Files, "migrations")
	if err != nil {
		return err
	}

	err = WithLock(ctx, cfg, s.Name, func(_ pgx.Tx, conn *pgx.Conn) error {
		_, err := Apply(ctx, conn, cfg, s.Names, s.Name, files)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s.Purpose, err)
	}

	return nil
}

// WithLock is pgschema.Exclusively with a second connection, for the changes.
func WithLock(ctx context.Context, cfg *pgxpool.Config, name string, f func(lock pgx.Tx, conn *pgx.Conn) error) error {
	return pgschema.WithLock(ctx, cfg, name, func(lock pgx.Tx) error {
		conn, err := pgschema.Connect(ctx, cfg)
		if err != nil {
			return pgschema.Unreachable(cfg, err)
		}
		defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
		return f(lock, conn)
	})
}

// Apply creates a schema and applies the migrations that are missing, which are goose's files. It reports whether there
// were any. The caller must keep others from doing the same at the same time. If the schema is somebody else's, the
// error wraps event.ErrConfig.
func Apply(
	ctx context.Context,
	conn *pgx.Conn,
	cfg *pgxpool.Config,
	names pgschema.Names,
	schema string,
	files fs.FS,
) (changed bool, err error) {
	if err := names.Create(ctx, conn, schema); err != nil {
		return false, err
	}

	db := sql.OpenDB(newConnector(cfg, schema))
	defer func() { _ = db.Close() }()
	store, err := database.NewStore(database.DialectPostgres, pgx.Identifier{schema, pgschema.Migrations}.Sanitize())
	if err != nil {
		return false, err
	}

	p, err := goose.NewProvider(goose.DialectCustom, db, files, goose.WithStore(versionStore{store}),
		goose.WithDisableGlobalRegistry(true))
	if errors.Is(err, goose.ErrNoMigrations) {
		err = fmt.Errorf("%w; their names must begin with a number, such as 00001_create.sql", err)
	}
	if err != nil {
		return false, fmt.Errorf("migrate schema %s: %w", schema, err)
	}

	if changed, err = p.HasPending(ctx); err == nil && changed { // HasPending creates goose's table
		err = pgschema.UpdateInventory(ctx, conn, schema, func() error { _, err := p.Up(ctx); return err })
	}
	if err != nil {
		return false, fmt.Errorf("migrate schema %s: %w", schema, err)
	}

	return changed, nil
}
