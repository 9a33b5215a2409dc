package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// This file has the operations with which `cqrsflow dev` discards data after an edit. No role may be running. Each
// operation can be repeated after an interruption.

// waitForDisk makes a transaction, and all earlier ones, survive a crash of the embedded PostgreSQL.
const waitForDisk = `SELECT set_config('synchronous_commit', 'on', true)`

// Replace replaces all versions of a read model with an empty active version, and returns its number. Unlike with
// Reset, the tables may differ from the former ones. The views are replaced in place, as after a rebuild. If the
// database does not have the read model, Replace does nothing and returns 0.
func (s *Store) Replace(ctx context.Context, model readmodel.ReadModel) (version int, err error) {
	var former []rebuild.Version
	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
		if former, err = s.lock(ctx, tx, model, dropTimeout); err != nil {
			return err
		}

		version, err = s.activateEmpty(ctx, tx, model)
		return err
	})
	if errors.Is(err, event.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, s.wrapError("replace the read model "+model.Name(), err)
	}

	// The views must show the new version before the former versions are dropped.
	if err := s.migrate(ctx, s.cfg, model); err != nil {
		return 0, err
	}

	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		for _, v := range former {
			if err := s.drop(ctx, tx, model.Name(), v.Number); err != nil {
				return err
			}
		}

		_, err := tx.Exec(ctx, waitForDisk)
		return err
	})
	if err != nil {
		return 0, s.wrapError("drop the former versions of "+model.Name(), err)
	}

	return version, nil
}

// activateEmpty retires all versions of a read model, and adds an active version that has no tables yet.
func (s *Store) activateEmpty(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel) (int, error) {
	_, err := tx.Exec(ctx, s.SQL(`UPDATE {meta}.versions SET state = 'retired' WHERE consumer = $1`), model.Name())
	if err != nil {
		return 0, err
	}

	version, err := s.insertVersion(ctx, tx, model.Name(), model.SchemaVersion(), operator.VersionActive)
	if err != nil {
		return 0, err
	}

	_, err = tx.Exec(ctx, s.SQL(`WITH switched AS (
			UPDATE {meta}.versions SET switched_at = now() WHERE consumer = $1 AND version = $2
		)
		UPDATE {meta}.consumers SET active_version = $2, withdrawn = false WHERE consumer = $1`),
		model.Name(), version.Number)
	return version.Number, err
}

// ReadersOf returns the names of the consumers that have a checkpoint in one of the logs.
func (s *Store) ReadersOf(ctx context.Context, logs []string) ([]string, error) {
	rows, _ := s.pool.Query(ctx, `SELECT DISTINCT consumer FROM {meta}.checkpoints WHERE aggregate = ANY($1)`, logs)
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return names, s.wrapError("read the checkpoints", err)
}

// ForgetLogs deletes the checkpoints, dead letters and waiting events that any consumer has in the logs.
func (s *Store) ForgetLogs(ctx context.Context, logs []string) error {
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		for _, table := range progressTables {
			statement := s.SQL("DELETE FROM {meta}." + table + " WHERE aggregate = ANY($1)")
			if _, err := tx.Exec(ctx, statement, logs); err != nil {
				return err
			}
		}

		_, err := tx.Exec(ctx, waitForDisk)
		return err
	})
	return s.wrapError("delete the progress in the logs that are reset", err)
}
