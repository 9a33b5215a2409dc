package scheduler

import (
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmigrate"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

//go:embed migrations/*.sql
var migrations embed.FS

// schemaSuffix follows the system's prefix in the name of the schema.
const schemaSuffix = "schedules"

// Migrate creates or updates the table of schedules. Several processes may call it at the same time.
func Migrate(ctx context.Context, database pgschema.Database, names pgschema.Names) error {
	schema := pgmigrate.Schema{Names: names, Name: names.Of(schemaSuffix), Purpose: "the schedules", Files: migrations}
	return schema.Up(ctx, database)
}

// Table returns the quoted name of a system's table of schedules.
func Table(names pgschema.Names) string {
	return pgx.Identifier{names.Of(schemaSuffix), "schedules"}.Sanitize()
}

// store reads and writes the rows of schedules. It is safe for concurrent use.
type store struct {
	pool    *pgxpool.Pool
	table   string
	clock   clock.Clock
	journal Journal
	log     *slog.Logger
}

// row is a state, as it was read at some time.
type row struct {
	state
	name string
	// revision is a random text that changes with every write.
	revision string
	readAt   clocks
}

// selectRows returns the rows that match an SQL condition, sorted by name.
func (s store) selectRows(ctx context.Context, condition string, args ...any) ([]row, error) {
	rows, _ := s.pool.Query(ctx, `
		SELECT name, revision, done_until, requested_at, last_success, attempts, last_error, retry_at,
		       lease, lease_owner, lease_until, running_at, clock_timestamp()
		FROM `+s.table+` WHERE `+condition+` ORDER BY name`, args...)
	found, err := pgx.CollectRows(rows, func(source pgx.CollectableRow) (r row, err error) {
		err = source.Scan(&r.name, &r.revision, &r.doneUntil, nullable(&r.requestedAt), nullable(&r.lastSuccess),
			&r.attempts, &r.lastError, nullable(&r.retryAt), &r.lease.token, &r.lease.owner, nullable(&r.lease.until),
			nullable(&r.lease.at), &r.readAt.database)
		r.readAt.app = s.clock.Reached(r.readAt.database)
		r.readAt.shared = s.clock.At(r.readAt.database)
		return r, err
	})
	return found, readstore.StoreError(ctx, "read schedules", err)
}

// nullable maps the zero time to NULL, and back.
func nullable(t *time.Time) *zeronull.Timestamptz { return (*zeronull.Timestamptz)(t) }

// insertSQL returns the statement that creates the row of a schedule, unless that row exists.
func insertSQL(table string) string {
	return `INSERT INTO ` + table + ` (name, revision, done_until) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`
}

// load returns the row of a schedule. If there is none, it creates a row (see firstProgress).
func (s store) load(ctx context.Context, name string) (row, error) {
	for {
		rows, err := s.selectRows(ctx, "name = $1", name)
		if err != nil {
			return row{}, err
		}

		if len(rows) == 1 {
			return rows[0], nil
		}

		doneUntil, err := s.firstProgress(ctx, name)
		if err != nil {
			return row{}, err
		}

		tag, err := s.pool.Exec(ctx, insertSQL(s.table), name, rand.Text(), doneUntil)
		if err != nil {
			return row{}, readstore.StoreError(ctx, "create the schedule "+name, err)
		}
		if tag.RowsAffected() > 0 {
			s.writeJournal(ctx, name, doneUntil)
		}
	}
}

// update applies a transition to the row of a schedule, and returns the resulting row. If another process writes the
// row in the meantime, the transition is applied again, to the new row. A transition that changes nothing causes no
// write.
func (s store) update(ctx context.Context, name string, transition func(*state, clocks) error) (row, error) {
	for {
		current, err := s.load(ctx, name)
		if err != nil {
			return row{}, err
		}

		changed := current
		if err := transition(&changed.state, current.readAt); err != nil {
			return row{}, err
		}

		if changed.state == current.state {
			return current, nil
		}

		err = s.swap(ctx, changed)
		if err == nil && !changed.doneUntil.Equal(current.doneUntil) {
			s.writeJournal(ctx, name, changed.doneUntil)
		}
		if !errors.Is(err, errChanged) {
			return changed, err
		}
	}
}

// errChanged means that a row no longer has the revision with which it was read.
var errChanged = errors.New("the schedule was changed concurrently")

// swap writes a row, unless it was changed since it was read.
func (s store) swap(ctx context.Context, r row) error {
	tag, err := s.pool.Exec(ctx, `
		UPDATE `+s.table+`
		SET revision = $3, done_until = $4, requested_at = $5, last_success = $6, attempts = $7, last_error = $8,
		    retry_at = $9, lease = $10, lease_owner = $11, lease_until = $12, running_at = $13
		WHERE name = $1 AND revision = $2`,
		r.name, r.revision, rand.Text(), r.doneUntil, nullable(&r.requestedAt), nullable(&r.lastSuccess), r.attempts,
		r.lastError, nullable(&r.retryAt), r.lease.token, r.lease.owner, nullable(&r.lease.until),
		nullable(&r.lease.at))
	if err != nil {
		return readstore.StoreError(ctx, "write the schedule "+r.name, err)
	}

	if tag.RowsAffected() == 0 {
		return errChanged
	}

	return nil
}

// deleteIdle deletes the row of a schedule that is not running, and reports whether there was such a row.
func (s store) deleteIdle(ctx context.Context, name string) (bool, error) {
	tag, err := s.pool.Exec(ctx, `DELETE FROM `+s.table+`
		WHERE name = $1 AND (lease_until IS NULL OR lease_until <= clock_timestamp())`, name)
	return tag.RowsAffected() > 0, readstore.StoreError(ctx, "delete the schedule "+name, err)
}
