package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// A switch waits up to viewAttempts times, each for viewTimeout, for queries that have locked a view. A query that uses
// two views could deadlock with the switch. PostgreSQL would detect the deadlock after a second and abort either
// transaction. With these short timeouts, the switch gives up first.
const (
	viewAttempts = 20
	viewTimeout  = 100 * time.Millisecond
)

// createViewsWithRetry calls createViews through changeViews.
func (s catalog) createViewsWithRetry(ctx context.Context, tx pgx.Tx, m readmodel.ReadModel, version int) error {
	return changeViews(ctx, tx, func(tx pgx.Tx) error { return s.createViews(ctx, tx, m, version) })
}

// guardViews adds the guards to the views that release 0.2.0 has created, whichever version they show.
func (s catalog) guardViews(ctx context.Context, conn *pgx.Conn, model string) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		return changeViews(ctx, tx, func(tx pgx.Tx) error { return sqlviews.Guard(ctx, tx, s.Names, model) })
	})
}

// changeViews calls change, and tries again if a query holds the lock on a view for too long.
func changeViews(ctx context.Context, tx pgx.Tx, change func(pgx.Tx) error) error {
	if err := setLockTimeout(ctx, tx, viewTimeout); err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		// The nested transaction is a savepoint, so a lock timeout does not abort the outer transaction.
		err := pgx.BeginFunc(ctx, tx, change)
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
func (s catalog) createViews(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel, version int) error {
	for _, view := range viewNames(model) {
		name := pgx.Identifier{s.Views(), view}.Sanitize()
		var hasOtherOwner bool
		err := tx.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL
			AND NOT starts_with(coalesce(obj_description(to_regclass($1), 'pg_class'), ''), $2)`,
			name, s.Mark()).Scan(&hasOtherOwner)
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
		if hasOtherOwner {
			return s.NameConflict("the table or view " + s.Views() + "." + view)
		}

		err = replaceView(ctx, tx, name, viewQuery(model, s.Version(model.Name(), version), view))
		if pg.SQLState(err) == codeUndefinedTable {
			err = fmt.Errorf("%w; readers see the table or view of that name, so add one in a new migration", err)
		}
		if err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}

		if _, err := tx.Exec(ctx, s.Comment("VIEW "+name, model.Name())); err != nil {
			return fmt.Errorf("view %s: %w", view, err)
		}
	}

	return sqlviews.Guard(ctx, tx, s.Names, model.Name())
}

// viewQuery returns the query of one of the model's views, for the version in a schema.
func viewQuery(model readmodel.ReadModel, schema, view string) string {
	columns := strings.Join(append([]string{"*"}, computedColumns(model)...), ", ")
	return fmt.Sprintf("SELECT %s FROM %s.%s", columns, quote(schema), quote(model.Views()[view]))
}

// computedColumns returns the columns that the views contain in addition to those of the tables.
func computedColumns(m readmodel.ReadModel) []string {
	if t, ok := m.(readmodel.Typed); ok {
		return t.Columns()
	}

	return nil
}

// checkRelations returns an error if a condition of a relation does not fit the tables of a version. Otherwise, only
// the first query of a restricted caller would reveal that.
func (s catalog) checkRelations(ctx context.Context, conn *pgx.Conn, model readmodel.ReadModel, version int) error {
	relations := readmodel.RelationsOf(model)
	schema := s.Version(model.Name(), version)
	for _, view := range slices.Sorted(maps.Keys(relations)) {
		for _, name := range slices.Sorted(maps.Keys(relations[view])) {
			err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
				query := viewQuery(model, schema, view)
				return sqlviews.CheckCondition(ctx, tx, schema, view, query, relations[view][name])
			})
			if pg.SQLState(err) != "" && classify(err) != classUnavailable {
				return fmt.Errorf("%w: the projection %s: the condition of the view %s for the relation %q: %w",
					event.ErrConfig, model.Name(), view, name, err)
			}
			if err != nil {
				return err
			}
		}
	}

	return nil
}
