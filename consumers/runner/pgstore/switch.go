package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

// errBehind ends a transaction that cannot switch yet.
var errBehind = errors.New("not caught up")

// Switch implements rebuild.Store. The old version's writers wait during the comparison, for at most
// rebuild.SwitchTimeout. Readers wait while the views are replaced.
func (v *Versions) Switch(ctx context.Context, version int, ends rebuild.Ends) (switched bool, err error) {
	near, active, err := v.isNearlyCaughtUp(ctx, version, ends)
	if err != nil || active || !near {
		return active, err
	}

	err = pgx.BeginFunc(ctx, v.store.pool, func(tx pgx.Tx) error {
		// Another process that is switching already holds the old version still. Give up soon, because holding it
		// again right afterwards would not let its writers continue in between.
		all, err := v.store.lock(ctx, tx, v.model, viewTimeout)
		if err != nil {
			return err
		}

		building, ok := rebuild.Of(all, rebuild.Building)
		old, _ := rebuild.Of(all, rebuild.Active)
		if !ok || building.Number != version {
			switched = old.Number == version // by another process
			return errBehind
		}

		if err := setLockTimeout(ctx, tx, rebuild.SwitchTimeout); err != nil {
			return err
		}

		if _, err := tx.Exec(ctx, blockWriters, v.store.Of(v.model.Name()), old.Number); err != nil {
			return err
		}

		checkpoints, err := v.store.checkpointsOf(ctx, tx, v.model.Name(), old.Number)
		if err != nil {
			return err
		}

		caught, err := rebuild.Await(ctx, ends, checkpoints, func(ctx context.Context) ([]rebuild.Checkpoint, error) {
			return v.Checkpoints(ctx, version)
		})
		if err != nil {
			return err
		}
		if !caught {
			return errBehind
		}

		if m, ok := v.model.(pgmodel.Retained); ok && old.SchemaVersion == building.SchemaVersion {
			if err := v.inherit(ctx, tx, m, old.Number, version); err != nil {
				return err
			}
		}

		return v.activate(ctx, tx, old.Number, version)
	})
	switch {
	case errors.Is(err, errBehind), isLockTimeout(err):
		return switched, nil
	case err != nil:
		return false, v.wrapError(fmt.Sprintf("switch readers to version %d", version), err)
	}

	v.store.notify.signal() // so that waiting readers check the new version's checkpoints
	return true, nil
}

// isNearlyCaughtUp reports whether the version is close enough to hold the old one still, and whether it is already
// active.
func (v *Versions) isNearlyCaughtUp(
	ctx context.Context,
	version int,
	ends rebuild.Ends,
) (near, active bool, err error) {
	all, err := v.Versions(ctx)
	if err != nil {
		return false, false, err
	}

	old, _ := rebuild.Of(all, rebuild.Active)
	if old.Number == version {
		return false, true, nil
	}

	log, err := ends(ctx)
	if err != nil {
		return false, false, err
	}

	before, err := v.Checkpoints(ctx, old.Number)
	if err != nil {
		return false, false, err
	}

	now, err := v.Checkpoints(ctx, version)
	return err == nil && rebuild.CaughtUp(log, before, now, rebuild.MaxSwitchLag), false, err
}

func (v *Versions) inherit(ctx context.Context, tx pgx.Tx, m pgmodel.Retained, old, version int) error {
	if _, err := tx.Exec(ctx, setSearchPath, v.store.Version(m.Name(), version)); err != nil {
		return err
	}

	return m.Inherit(ctx, tx, v.store.Version(m.Name(), old))
}

func (v *Versions) activate(ctx context.Context, tx pgx.Tx, old, version int) error {
	for _, s := range []struct {
		sql  string
		args []any
	}{
		{
			`UPDATE {meta}.versions SET state = 'retired' WHERE projection = $1 AND version = $2`,
			[]any{v.model.Name(), old},
		},
		{
			`UPDATE {meta}.versions SET state = 'active', switched_at = now() WHERE projection = $1 AND version = $2`,
			[]any{v.model.Name(), version},
		},
		{`UPDATE {meta}.projections SET active_version = $2 WHERE projection = $1`, []any{v.model.Name(), version}},
	} {
		if _, err := tx.Exec(ctx, v.store.SQL(s.sql), s.args...); err != nil {
			return err
		}
	}

	if err := v.renewMirror(ctx, tx, old, version); err != nil {
		return err
	}

	return v.store.createViewsWithRetry(ctx, tx, v.model, version)
}

// renewMirror requests a new version of the read model that mirrors this one, if there is one. One that is being built
// will do if it was requested after this version, because it has waited for it.
func (v *Versions) renewMirror(ctx context.Context, tx pgx.Tx, old, version int) error {
	mirror := v.model.Name() + pgmodel.MirrorSuffix
	var schemaVersion int // changes with that of the rows
	err := tx.QueryRow(ctx,
		v.store.SQL(`SELECT m.schema_version - o.schema_version + n.schema_version FROM {meta}.projections p
		JOIN {meta}.versions m ON m.projection = p.projection AND m.version = p.active_version
		JOIN {meta}.versions o ON o.projection = $2 AND o.version = $3
		JOIN {meta}.versions n ON n.projection = $2 AND n.version = $4
		WHERE p.projection = $1 FOR UPDATE OF p`), mirror, v.model.Name(), old, version).Scan(&schemaVersion)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}

	type other struct {
		Version int
		Waited  bool
	}
	rows, _ := tx.Query(ctx,
		v.store.SQL(`SELECT m.version, m.state = 'building' AND m.began_at >= n.began_at FROM {meta}.versions m, {meta}.versions n
		WHERE m.projection = $1 AND m.state IN ('building', 'retired') AND n.projection = $2 AND n.version = $3`),
		mirror, v.model.Name(), version)
	others, err := pgx.CollectRows(rows, pgx.RowToStructByPos[other])
	if err != nil || slices.ContainsFunc(others, func(o other) bool { return o.Waited }) {
		return err
	}

	for _, o := range others {
		if err := v.store.drop(ctx, tx, mirror, o.Version); err != nil {
			return err
		}
	}

	_, err = v.store.insertVersion(ctx, tx, mirror, schemaVersion, rebuild.Building)
	return err
}

// A switch waits this often, and this long at a time, for queries that have locked a view. A query that uses two
// views could deadlock with the switch. PostgreSQL would detect that after a second and abort either of them. With
// these short timeouts, the switch gives up first.
const (
	viewAttempts = 20
	viewTimeout  = 100 * time.Millisecond
)

func (s catalog) createViewsWithRetry(ctx context.Context, tx pgx.Tx, m pgmodel.ReadModel, version int) error {
	if err := setLockTimeout(ctx, tx, viewTimeout); err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		// a savepoint
		err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return s.createViews(ctx, tx, m, version) })
		if !isLockTimeout(err) || attempt == viewAttempts {
			return err
		}

		if err := backoff.Sleep(ctx, viewTimeout/4); err != nil {
			return err
		}
	}
}

// createViews creates the model's views, or replaces those of another version. It all happens in one transaction, so
// readers see one version or the other. If the columns are the same, views are replaced in place, which keeps the
// privileges granted on them, and views based on them. If the columns change, the views are dropped and created again.
func (s catalog) createViews(ctx context.Context, tx pgx.Tx, m pgmodel.ReadModel, version int) error {
	schema := quote(s.Version(m.Name(), version))
	columns := append([]string{"*"}, computedColumns(m)...)
	for _, view := range viewNames(m) {
		name := pgx.Identifier{s.Views(), view}.Sanitize()
		var foreign bool
		err := tx.QueryRow(ctx,
			`SELECT to_regclass($1) IS NOT NULL AND NOT starts_with(coalesce(obj_description(to_regclass($1), 'pg_class'), ''), $2)`, name, s.Mark()).Scan(&foreign)
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
		if foreign {
			return s.NameConflict("the table or view " + s.Views() + "." + view)
		}

		of := fmt.Sprintf("VIEW %s AS SELECT %s FROM %s.%s", name, strings.Join(columns, ", "), schema,
			quote(m.Views()[view]))
		err = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "CREATE OR REPLACE "+of)
			return err
		})
		if pgerror.Code(err) == "42P16" { // invalid_table_definition
			if _, err = tx.Exec(ctx, "DROP VIEW "+name); err == nil {
				_, err = tx.Exec(ctx, "CREATE "+of)
			}
		}

		if err == nil {
			_, err = tx.Exec(ctx, s.Comment("VIEW "+name, m.Name()))
		}
		if pgerror.Code(err) == "42P01" { // undefined_table
			err = fmt.Errorf("%w; readers see the table or view of that name, so add one in a new migration", err)
		}
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
	}

	return nil
}

// computedColumns returns the columns that the views have besides those of the tables.
func computedColumns(m pgmodel.ReadModel) []string {
	if t, ok := m.(pgmodel.Typed); ok {
		return t.Columns()
	}

	return nil
}

func isLockTimeout(err error) bool { return pgerror.Code(err) == "55P03" } // lock_not_available
