package scheduler

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Progress is the part of a schedule's row that a backup contains. Its JSON is durable (docs/format/schedules.md).
type Progress struct {
	Name        string    `json:"name"`
	DoneUntil   time.Time `json:"doneUntil"`
	RequestedAt time.Time `json:"requestedAt,omitzero"`
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
}

// ReadProgress returns the progress of all schedules. It returns nothing if the table was never created.
func ReadProgress(ctx context.Context, conn *pgx.Conn, names pgschema.Names) ([]Progress, error) {
	var exists bool
	if err := conn.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, Table(names)).Scan(&exists); err != nil {
		return nil, fmt.Errorf("look for the table of schedules: %w", err)
	}

	if !exists {
		return nil, nil
	}

	rows, _ := conn.Query(ctx, `SELECT name, done_until, requested_at, last_success FROM `+Table(names)+
		` ORDER BY name`)
	all, err := pgx.CollectRows(rows, func(source pgx.CollectableRow) (p Progress, err error) {
		err = source.Scan(&p.Name, &p.DoneUntil, nullable(&p.RequestedAt), nullable(&p.LastSuccess))
		return Progress{p.Name, p.DoneUntil.UTC(), p.RequestedAt.UTC(), p.LastSuccess.UTC()}, err
	})
	if err != nil {
		return nil, fmt.Errorf("read the schedules: %w", err)
	}

	return all, nil
}

// AddProgress creates the row of a schedule whose occurrences are done until a time, unless that row exists.
func AddProgress(ctx context.Context, conn *pgx.Conn, names pgschema.Names, name string, doneUntil time.Time) error {
	if _, err := conn.Exec(ctx, insertSQL(Table(names)), name, rand.Text(), doneUntil); err != nil {
		return fmt.Errorf("create the schedule %s: %w", name, err)
	}

	return nil
}

// ReplaceProgress replaces all rows in one transaction. No process may be running schedules.
func ReplaceProgress(ctx context.Context, conn *pgx.Conn, names pgschema.Names, all []Progress) error {
	batch := &pgx.Batch{}
	batch.Queue(`DELETE FROM ` + Table(names))
	for _, p := range all {
		batch.Queue(`INSERT INTO `+Table(names)+` (name, revision, done_until, requested_at, last_success)
			VALUES ($1, $2, $3, $4, $5)`,
			p.Name, rand.Text(), p.DoneUntil, nullable(&p.RequestedAt), nullable(&p.LastSuccess))
	}

	err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return tx.SendBatch(ctx, batch).Close() })
	if err != nil {
		return fmt.Errorf("write the schedules: %w", err)
	}

	return nil
}
