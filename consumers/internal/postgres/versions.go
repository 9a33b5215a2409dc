package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Versions manages the versions of a read model. It is safe for concurrent use, also by several processes.
type Versions struct {
	store *Store
	model readmodel.ReadModel
}

var _ rebuild.Store = (*Versions)(nil)

// Versions returns the Versions of a read model, which must also be passed to Migrate. Errors wrap event.ErrConfig.
func (s *Store) Versions(m readmodel.ReadModel) (*Versions, error) {
	if err := readmodel.CheckModel(m); err != nil {
		return nil, err
	}

	return &Versions{store: s, model: m}, nil
}

// versionColumns selects the fields of rebuild.Version. The last column, the storage ID, is the OID of the version's
// schema. It is empty if a required table is missing, or if the version is active and a view is missing. An interrupted
// migration can leave tables without views.
const versionColumns = `version, schema_version, state, began_at, coalesce(switched_at, '0001-01-01 00:00:00Z'),
	EXISTS (SELECT FROM {meta}.consumers p
		WHERE p.consumer = v.consumer AND filled_version = v.version AND NOT withdrawn),
	EXISTS (SELECT FROM {meta}.consumers p WHERE p.consumer = v.consumer AND active_version = v.version AND withdrawn),
	CASE WHEN EXISTS (SELECT FROM unnest($2::text[]) AS t
				WHERE to_regclass(format('%I.%I', $3 || '_v' || v.version, t)) IS NULL)
			OR state = 'active' AND EXISTS (SELECT FROM unnest($4::text[]) AS name
				WHERE to_regclass(format('%I.%I', $5::text, name)) IS NULL)
		THEN ''
		ELSE to_regnamespace(quote_ident($3 || '_v' || v.version))::oid::text END`

// Versions implements rebuild.Store.
func (v *Versions) Versions(ctx context.Context) ([]rebuild.Version, error) {
	out, err := v.store.versionsOf(ctx, v.store.pool, v.model)
	if pg.IsMissing(pg.SQLState(err)) {
		return nil, fmt.Errorf("%w: PostgreSQL: %w", rebuild.ErrGone, err)
	}

	return out, v.store.wrapError("list the versions of "+v.model.Name(), err)
}

// querier is a pool or a transaction.
type querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// versionsOf returns the versions of a read model, oldest first.
func (s catalog) versionsOf(ctx context.Context, q querier, m readmodel.ReadModel) ([]rebuild.Version, error) {
	rows, _ := q.Query(ctx,
		s.SQL(`SELECT `+versionColumns+` FROM {meta}.versions v WHERE v.consumer = $1 ORDER BY v.version`),
		m.Name(), requiredTables(m), s.Of(m.Name()), viewNames(m), s.Views())
	return pgx.CollectRows(rows, pgx.RowToStructByPos[rebuild.Version])
}

// change calls f in a transaction that has locked the projection's row. f receives the current versions. operation
// describes the change in errors.
func (v *Versions) change(ctx context.Context, operation string, f func(pgx.Tx, []rebuild.Version) error) error {
	err := pgx.BeginFunc(ctx, v.store.pool, func(tx pgx.Tx) error {
		versions, err := v.store.lock(ctx, tx, v.model, dropTimeout)
		if err != nil {
			return err
		}

		return f(tx, versions)
	})
	return v.wrapError(operation, err)
}

// Begin implements rebuild.Store.
func (v *Versions) Begin(ctx context.Context) (version rebuild.Version, began bool, err error) {
	err = v.change(ctx, "begin a version", func(tx pgx.Tx, versions []rebuild.Version) (err error) {
		var isBuilding bool
		version, isBuilding = rebuild.Of(versions, operator.VersionBuilding)
		if isBuilding {
			return nil
		}

		active, _ := rebuild.Of(versions, operator.VersionActive)
		for _, old := range versions {
			// Without its retired version, a release that is being rolled back would take over again.
			isRolledBack := old.State == operator.VersionRetired &&
				old.SchemaVersion > max(active.SchemaVersion, v.model.SchemaVersion())
			if old.State != operator.VersionActive && !isRolledBack {
				if err := v.store.drop(ctx, tx, v.model.Name(), old.Number); err != nil {
					return err
				}
			}
		}

		began = true
		version, err = v.store.request(ctx, tx, v.model, versions)
		return err
	})
	return version, began && err == nil, err
}

// request requests a new version with the model's schema version. The projection's row must be locked, and no version
// may be in the state Building.
func (s catalog) request(
	ctx context.Context, tx pgx.Tx, model readmodel.ReadModel, versions []rebuild.Version,
) (rebuild.Version, error) {
	if active, _ := rebuild.Of(versions, operator.VersionActive); active.SchemaVersion != model.SchemaVersion() {
		if err := s.dropInactiveMirrors(ctx, tx, model.Name()); err != nil {
			return rebuild.Version{}, err
		}
	}

	return s.insertVersion(ctx, tx, model.Name(), model.SchemaVersion(), operator.VersionBuilding)
}

// insertVersion records the request for a version. The projection's row must be locked.
func (s catalog) insertVersion(
	ctx context.Context,
	tx pgx.Tx,
	projection string,
	schemaVersion int,
	state operator.VersionState,
) (rebuild.Version, error) {
	version := rebuild.Version{SchemaVersion: schemaVersion, State: state}
	err := tx.QueryRow(ctx, s.SQL(`WITH next AS (
			UPDATE {meta}.consumers SET last_version = last_version + 1 WHERE consumer = $1 RETURNING last_version
		)
		INSERT INTO {meta}.versions (consumer, version, schema_version, state)
		SELECT $1, last_version, $2, $3 FROM next
		RETURNING version, began_at`), projection, schemaVersion, string(state)).Scan(&version.Number, &version.Began)
	if err != nil {
		return version, err
	}

	// Even a new version can have tables, if the table of versions was lost but the schemas were not.
	return version, s.Names.Drop(ctx, tx, s.Version(projection, version.Number))
}

// Cancel implements rebuild.Store.
func (v *Versions) Cancel(ctx context.Context) (version int, err error) {
	err = v.change(ctx, "cancel a version", func(tx pgx.Tx, versions []rebuild.Version) error {
		building, ok := rebuild.Of(versions, operator.VersionBuilding)
		if !ok {
			return fmt.Errorf("%w: no version of %s is being built", event.ErrNotFound, v.model.Name())
		}

		version = building.Number
		if !building.Switched.IsZero() { // it was active before, so keep it for another rollback
			return v.setState(ctx, tx, version, operator.VersionRetired)
		}

		return v.store.drop(ctx, tx, v.model.Name(), version)
	})
	if err != nil {
		return 0, err
	}

	return version, nil
}

// Drop implements rebuild.Store.
func (v *Versions) Drop(ctx context.Context, version int) error {
	return v.change(ctx, "drop a version", func(tx pgx.Tx, versions []rebuild.Version) error {
		if err := rebuild.CheckDroppable(versions, v.model.Name(), version); err != nil {
			return err
		}

		return v.store.drop(ctx, tx, v.model.Name(), version)
	})
}

// dropTimeout is how long a drop waits for the version's readers and writers.
const dropTimeout = 10 * time.Second

// lock locks the projection's row, so that only one transaction at a time changes its versions, and returns the
// versions. timeout limits the wait for the lock.
func (s catalog) lock(
	ctx context.Context,
	tx pgx.Tx,
	model readmodel.ReadModel,
	timeout time.Duration,
) ([]rebuild.Version, error) {
	if err := setLockTimeout(ctx, tx, timeout); err != nil {
		return nil, err
	}

	var active int
	err := tx.QueryRow(ctx, s.SQL(`SELECT active_version FROM {meta}.consumers WHERE consumer = $1 FOR UPDATE`),
		model.Name()).Scan(&active)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("%w: there is no projection %s in this database", event.ErrNotFound, model.Name())
	}
	if err != nil {
		return nil, err
	}

	return s.versionsOf(ctx, tx, model)
}

// setLockTimeout limits how long each further statement of the transaction waits for a lock. It lifts the
// database's limit for statements, because a switch may have to copy many rows.
func setLockTimeout(ctx context.Context, tx pgx.Tx, timeout time.Duration) error {
	const sql = `SELECT set_config('lock_timeout', $1::text, true), set_config('statement_timeout', '0', true)`
	_, err := tx.Exec(ctx, sql, fmt.Sprint(timeout.Milliseconds()))
	return err
}

// blockWriters waits until no transaction writes to a version, and blocks new writers until the transaction ends.
const blockWriters = `SELECT pg_advisory_xact_lock(hashtext($1::text), $2::int)`

// drop removes a version with its tables, checkpoints and dead letters. It locks the version's row first, as prepare
// does. In another order, drop and prepare could deadlock. PostgreSQL would not detect that deadlock, because prepare
// uses two connections.
func (s catalog) drop(ctx context.Context, tx pgx.Tx, projection string, version int) error {
	if _, err := tx.Exec(ctx, s.SQL(`DELETE FROM {meta}.versions WHERE consumer = $1 AND version = $2`), projection,
		version); err != nil {
		return err
	}

	if err := s.deleteProgress(ctx, tx, projection, version); err != nil {
		return err
	}

	return s.Names.Drop(ctx, tx, s.Version(projection, version))
}

// progressTables are the tables whose rows refer to offsets in a log.
var progressTables = []string{"checkpoints", "dead_letters", "dropped"}

// deleteProgress deletes a version's checkpoints and jobs, and blocks its writers until the transaction ends.
func (s catalog) deleteProgress(ctx context.Context, tx pgx.Tx, projection string, version int) error {
	if err := s.markEmpty(ctx, tx, projection, version); err != nil {
		return err
	}

	if _, err := tx.Exec(ctx, blockWriters, s.Of(projection), version); err != nil {
		return err
	}

	for _, table := range progressTables {
		if _, err := tx.Exec(ctx, s.SQL("DELETE FROM {meta}."+table+" WHERE consumer = $1 AND version = $2"),
			projection, version); err != nil {
			return err
		}
	}

	return jobqueue.DiscardAll(ctx, tx, s.Names, projection)
}

// Prepare implements rebuild.Store.
func (v *Versions) Prepare(ctx context.Context, version int) (runner.Sink, error) {
	v.store.migrateMu.Lock()
	defer v.store.migrateMu.Unlock()
	if err := v.store.prepare(ctx, v.store.cfg, v.model, version); err != nil {
		return nil, err
	}

	if err := v.recordSources(ctx, version); err != nil {
		return nil, err
	}

	return v.store.Sink(v.model, version)
}

// Checkpoints implements rebuild.Store.
func (v *Versions) Checkpoints(ctx context.Context, version int) ([]rebuild.Checkpoint, error) {
	out, err := v.store.checkpointsOf(ctx, v.store.pool, v.model.Name(), version)
	return out, v.store.wrapError("read the checkpoints of "+v.model.Name(), err)
}

// checkpointsOf returns the checkpoints of all partitions of a version.
func (s catalog) checkpointsOf(
	ctx context.Context,
	q querier,
	projection string,
	version int,
) ([]rebuild.Checkpoint, error) {
	rows, _ := q.Query(ctx, s.SQL(`SELECT aggregate, source, partition, topic_id, next_offset, command_offset,
			leader_epoch + 1
		FROM {meta}.checkpoints WHERE consumer = $1 AND version = $2`), projection, version)
	return pgx.CollectRows(rows, pgx.RowToStructByPos[rebuild.Checkpoint])
}

// wrapError adds the operation and the projection's name to an error of the database. Errors about the caller's request
// or the configuration are returned unchanged, because they already explain the problem.
func (v *Versions) wrapError(operation string, err error) error {
	if errors.Is(err, event.ErrNotFound) || errors.Is(err, event.ErrInvalid) || errors.Is(err, event.ErrConfig) {
		return err
	}

	return v.store.wrapError(operation+" of "+v.model.Name(), err)
}
