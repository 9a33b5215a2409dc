package bench

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// SQL configures the database of a benchmark.
type SQL struct {
	Run
	// URL is the connection URL of a PostgreSQL user who may create databases. The benchmark creates a database and
	// removes it afterwards. Required.
	URL string
}

// Database is the temporary database of a benchmark.
type Database struct {
	// SQL contains the URL of this database.
	SQL
	Store *consumerserver.Store
	List  *listing.List

	name  string    // the name of the database, once it has been created
	admin *pgx.Conn // the connection that creates and drops the database
}

// Open creates a database with an empty list of orders. The caller must close it.
func (c SQL) Open(ctx context.Context) (db *Database, err error) {
	databaseURL, err := url.Parse(c.URL)
	if err != nil {
		// The error does not quote the URL, which may contain a password.
		return nil, fmt.Errorf("%w: the PostgreSQL URL is not valid", event.ErrConfig)
	}

	db = &Database{SQL: SQL{Run: c.Run.withDefaults()}}
	if db.List, err = listing.New(orderType, listOptions); err != nil {
		return nil, err
	}

	admin, err := pg.Database{URL: c.URL}.Config() // the URL may contain parameters of a pool
	if err != nil {
		return nil, err
	}

	if db.admin, err = pgx.ConnectConfig(ctx, admin.ConnConfig); err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL: %w", event.ErrUnavailable, err)
	}

	database := Name("_")
	if _, err := db.admin.Exec(ctx, "CREATE DATABASE "+database); err != nil {
		db.Close()
		return nil, fmt.Errorf("a database for the benchmark: %w", err)
	}

	db.name = database
	databaseURL.Path = "/" + database
	db.URL = databaseURL.String()
	db.Store, err = consumerserver.OpenMigratedStore(ctx, db.settings(""), db.Logger, db.listModel())
	if err != nil {
		db.Close()
		return nil, err
	}

	return db, nil
}

// settings returns the settings of a store in this database. An empty prefix selects the default.
func (d *Database) settings(prefix string) *config.Settings {
	var settings config.Settings
	settings.Postgres.URL = d.URL
	settings.General.Prefix = prefix
	return &settings
}

// listModel returns the read model of the list of orders.
func (d *Database) listModel() readmodel.Indexed {
	return consumerserver.ListProjection(d.List).Model.(readmodel.Indexed)
}

// Close removes the database, even if the benchmark was interrupted.
func (d *Database) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if d.Store != nil {
		d.Store.Close()
	}

	var err error
	if d.name != "" {
		_, err = d.admin.Exec(ctx, "DROP DATABASE "+d.name+" WITH (FORCE)")
	}

	if err = errors.Join(err, d.admin.Close(ctx)); err != nil {
		d.Logger.Warn("cannot remove the benchmark's database", "database", d.name, "error", err)
	}
}

// checkpoint makes the server write the pending data of one side to disk, so that those writes do not slow down the
// next side. If the user lacks the permission, the measurements are noisier.
func (d *Database) checkpoint(ctx context.Context) { _, _ = d.Store.Pool().Exec(ctx, "CHECKPOINT") }

// bareUpsert writes the rows of a batch, given as one array per column.
const bareUpsert = `INSERT INTO bare.states (id, version, owner, state, created_at, updated_at, snapshot, words, bytes)
	SELECT id, version, owner, state::jsonb, created_at, updated_at, snapshot, words::tsvector, octet_length(state)
	FROM unnest($1::text[], $2::bigint[], $3::text[], $4::text[], $5::timestamptz[], $6::timestamptz[],
		$7::bytea[], $8::text[])
		AS u (id, version, owner, state, created_at, updated_at, snapshot, words)
	ON CONFLICT (id, tenant) DO UPDATE SET version = excluded.version, owner = excluded.owner, state = excluded.state,
		updated_at = excluded.updated_at, snapshot = excluded.snapshot, words = excluded.words, bytes = excluded.bytes`

// columnsOf returns the values that the list stores for the rows, as one array per column.
func columnsOf(list *listing.List, rows []Row) ([]any, error) {
	n := len(rows)
	ids := make([]string, n)
	versions := make([]int64, n)
	owners := make([]string, n)
	views := make([]string, n)
	created := make([]time.Time, n)
	updated := make([]time.Time, n)
	snapshots := make([][]byte, n)
	words := make([]string, n)
	for i, row := range rows {
		state, err := list.Type.Codec.JSON(list.Type.View(row.State))
		if err != nil {
			return nil, err
		}

		snapshots[i], err = list.Type.Codec.EncodeState(nil, row.State)
		if err != nil {
			return nil, err
		}

		ids[i] = string(row.ID)
		versions[i] = int64(row.Version)
		owners[i] = strings.Join(list.Type.MembersOf(row.ID, row.State)[aggregates.Owner], "") // at most one
		views[i] = string(state)
		created[i] = row.Created
		updated[i] = row.RecordedTime
		words[i] = list.Vector(row.ID, snapshots[i]) // an order is its own view
	}

	return []any{ids, versions, owners, views, created, updated, snapshots, words}, nil
}
