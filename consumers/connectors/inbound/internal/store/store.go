// Package store keeps the state of inbound topics in PostgreSQL: the progress, and the lease of the process that reads
// the topic (docs/format/inbound.md). The records that are not done are jobs in package jobqueue.
//
// # Invariants
//
//   - Every record before the stored offsets is done, or has a job. Jobs and offsets change in one transaction.
//   - The owner's transactions first lock the inbound's row and check the lease, so a former owner can change nothing.
//   - A lease ends if the revision goes back, as after a failover to a standby that lacks the last transactions.
package store

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

//go:embed migrations/*.sql
var migrations embed.FS

// schemaSuffix follows the system's prefix in the name of the schema.
const schemaSuffix = "inbound"

// Migrate creates or updates the tables, including those of jobs. Several processes can call it at the same time.
func Migrate(ctx context.Context, database pg.Database, names pg.Names) error {
	jobsDatabase := postgres.Config{URL: database.URL, PoolConfig: database.PoolConfig, Prefix: names.Prefix}
	if err := postgres.Migrate(ctx, jobsDatabase); err != nil {
		return err
	}

	schema := pg.Schema{Names: names, Name: names.Of(schemaSuffix), Purpose: "inbound topics", Files: migrations}
	return schema.Up(ctx, database)
}

// Table returns the quoted name of a system's table of inbounds.
func Table(names pg.Names) string {
	return pgx.Identifier{names.Of(schemaSuffix), "inbounds"}.Sanitize()
}

// Exists reports whether Migrate has created the schema. The error wraps event.ErrConfig if another system owns it.
func Exists(ctx context.Context, conn *pgx.Conn, names pg.Names) (bool, error) {
	_, exists, err := names.Note(ctx, conn, names.Of(schemaSuffix))
	return exists, err
}

// tables is a transaction whose statements have the placeholder {s} for the schema.
type tables struct {
	tx     pgx.Tx
	names  pg.Names
	schema string
}

func tablesIn(tx pgx.Tx, names pg.Names) tables {
	return tables{tx: tx, names: names, schema: pgx.Identifier{names.Of(schemaSuffix)}.Sanitize()}
}

func (t tables) expand(statement string) string {
	return strings.ReplaceAll(t.names.SQL(statement), "{s}", t.schema)
}

// exec returns the number of affected rows.
func (t tables) exec(ctx context.Context, statement string, args ...any) (int, error) {
	tag, err := t.tx.Exec(ctx, t.expand(statement), args...)
	return int(tag.RowsAffected()), err
}

// query returns rows that report any error of the query when they are read.
func (t tables) query(ctx context.Context, statement string, args ...any) pgx.Rows {
	rows, _ := t.tx.Query(ctx, t.expand(statement), args...)
	return rows
}

func (t tables) queryRow(ctx context.Context, statement string, args ...any) pgx.Row {
	return t.tx.QueryRow(ctx, t.expand(statement), args...)
}

// Store is the state of one inbound topic. It is safe for concurrent use. Unless a method says otherwise, its errors
// wrap event.ErrUnavailable.
type Store struct {
	db   pg.DB
	name string
}

// New returns the store of the inbound with the given name.
func New(db pg.DB, name string) *Store {
	db = jobqueue.WithIndexScans(db)

	// The progress is copied to Kafka after its commit, so a crash of PostgreSQL must not undo that commit.
	db.Local += "; SELECT set_config('synchronous_commit', 'on', true) " +
		"WHERE current_setting('synchronous_commit') = 'off'"
	return &Store{db: db, name: name}
}

// Of returns the store of another inbound in the same database.
func (s *Store) Of(name string) *Store { return &Store{db: s.db, name: name} }

// transact runs f in a transaction. operation describes it in errors.
func (s *Store) transact(ctx context.Context, operation string, f func(tables) error) error {
	err := pgx.BeginFunc(ctx, s.db, func(tx pgx.Tx) error { return f(tablesIn(tx, s.db.Names)) })
	if err == nil || errors.Is(err, wire.ErrFenced) {
		return err
	}

	return fmt.Errorf("%w: %s in PostgreSQL: %w", event.ErrUnavailable, operation, err)
}

// lock locks the inbound's row until the end of the transaction. It creates the row if necessary.
func (s *Store) lock(ctx context.Context, t tables) error {
	_, err := t.exec(ctx,
		`INSERT INTO {s}.inbounds (name) VALUES ($1) ON CONFLICT (name) DO UPDATE SET name = excluded.name`, s.name)
	return err
}
