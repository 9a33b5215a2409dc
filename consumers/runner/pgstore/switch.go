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
		// If another process is switching, it already blocks the old version's writers. Give up soon, because
		// blocking them again immediately afterwards would not let them continue in between.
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

		caughtUp, err := rebuild.Await(ctx, ends, checkpoints, func(ctx context.Context) ([]rebuild.Checkpoint, error) {
			return v.Checkpoints(ctx, version)
		})
		if err != nil {
			return err
		}
		if !caughtUp {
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

// isNearlyCaughtUp reports whether the version is so close to the active version that the switch can block the active
// version's writers. It also reports whether the version is already active.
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

	logEnds, err := ends(ctx)
	if err != nil {
		return false, false, err
	}

	oldCheckpoints, err := v.Checkpoints(ctx, old.Number)
	if err != nil {
		return false, false, err
	}

	newCheckpoints, err := v.Checkpoints(ctx, version)
	if err != nil {
		return false, false, err
	}

	return rebuild.CaughtUp(logEnds, oldCheckpoints, newCheckpoints, rebuild.MaxSwitchLag), false, nil
}

func (v *Versions) inherit(ctx context.Context, tx pgx.Tx, m pgmodel.Retained, old, version int) error {
	if _, err := tx.Exec(ctx, setSearchPath, v.store.Version(m.Name(), version)); err != nil {
		return err
	}

	return m.Inherit(ctx, tx, v.store.Version(m.Name(), old))
}

func (v *Versions) activate(ctx context.Context, tx pgx.Tx, old, version int) error {
	statements := []struct {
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
	}
	for _, s := range statements {
		if _, err := tx.Exec(ctx, v.store.SQL(s.sql), s.args...); err != nil {
			return err
		}
	}

	if err := v.renewMirror(ctx, tx, old, version); err != nil {
		return err
	}

	return v.store.createViewsWithRetry(ctx, tx, v.model, version)
}

// renewMirror requests a new version of the read model that mirrors this read model, if there is such a mirror. A
// mirror version that is being built is kept if it was requested after this version, because it has waited for this
// version.
func (v *Versions) renewMirror(ctx context.Context, tx pgx.Tx, old, version int) error {
	mirror := v.model.Name() + pgmodel.MirrorSuffix
	var schemaVersion int // changes with the schema version of the mirrored read model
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

	type mirrorVersion struct {
		Version int
		Waited  bool
	}
	rows, _ := tx.Query(ctx,
		v.store.SQL(`SELECT m.version, m.state = 'building' AND m.began_at >= n.began_at
		FROM {meta}.versions m, {meta}.versions n
		WHERE m.projection = $1 AND m.state IN ('building', 'retired') AND n.projection = $2 AND n.version = $3`),
		mirror, v.model.Name(), version)
	others, err := pgx.CollectRows(rows, pgx.RowToStructByPos[mirrorVersion])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(others, func(m mirrorVersion) bool { return m.Waited }) {
		return nil
	}

	for _, o := range others {
		if err := v.store.drop(ctx, tx, mirror, o.Version); err != nil {
			return err
		}
	}

	_, err = v.store.insertVersion(ctx, tx, mirror, schemaVersion, rebuild.Building)
	return err
}

// A switch waits up to viewAttempts times, each for viewTimeout, for queries that have locked a view. A query that uses
// two views could deadlock with the switch. PostgreSQL would detect the deadlock after a second and abort either
// transaction. With these short timeouts, the switch gives up first.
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

// createViews creates the model's views, or replaces the views of another version. It uses one transaction, so readers
// never see a mix of two versions.
func (s catalog) createViews(ctx context.Context, tx pgx.Tx, m pgmodel.ReadModel, version int) error {
	schema := quote(s.Version(m.Name(), version))
	columns := strings.Join(append([]string{"*"}, computedColumns(m)...), ", ")
	for _, view := range viewNames(m) {
		name := pgx.Identifier{s.Views(), view}.Sanitize()
		var foreign bool
		err := tx.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL
			AND NOT starts_with(coalesce(obj_description(to_regclass($1), 'pg_class'), ''), $2)`,
			name, s.Mark()).Scan(&foreign)
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
		if foreign {
			return s.NameConflict("the table or view " + s.Views() + "." + view)
		}

		query := fmt.Sprintf("SELECT %s FROM %s.%s", columns, schema, quote(m.Views()[view]))
		err = replaceView(ctx, tx, name, query)
		if pgerror.Code(err) == "42P01" { // undefined_table
			err = fmt.Errorf("%w; readers see the table or view of that name, so add one in a new migration", err)
		}
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}

		if _, err := tx.Exec(ctx, s.Comment("VIEW "+name, m.Name())); err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
	}

	return nil
}

// replaceView creates or replaces the view with the quoted name. If the columns are the same, the view is replaced in
// place, which keeps its privileges and the views that are based on it. Otherwise it is dropped and created again.
func replaceView(ctx context.Context, tx pgx.Tx, name, query string) error {
	definition := "VIEW " + name + " AS " + query
	err := pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
		_, err := savepoint.Exec(ctx, "CREATE OR REPLACE "+definition)
		return err
	})
	if pgerror.Code(err) != "42P16" { // invalid_table_definition
		return err
	}

	if _, err := tx.Exec(ctx, "DROP VIEW "+name); err != nil {
		return err
	}

	_, err = tx.Exec(ctx, "CREATE "+definition)
	return err
}

// computedColumns returns the columns that the views have besides those of the tables.
func computedColumns(m pgmodel.ReadModel) []string {
	if t, ok := m.(pgmodel.Typed); ok {
		return t.Columns()
	}

	return nil
}

func isLockTimeout(err error) bool { return pgerror.Code(err) == "55P03" } // lock_not_available
