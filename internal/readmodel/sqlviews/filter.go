package sqlviews

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// filter describes the filtered views of a read model for a scope.
type filter struct {
	model, schema string
	// conditions contains a condition for each view that can be filtered.
	conditions map[string]string
}

func filterFor(names pg.Names, model Model) filter {
	conditions := model.Relations.conditionsFor(model.Scope)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", model.Name, conditions)) // fmt sorts the keys of a map
	return filter{model: model.Name, schema: names.Of(fmt.Sprintf("rows_%x", sum[:6])), conditions: conditions}
}

// filterNote is the note in the comments of a read model's filters and of their views.
func filterNote(model string) string { return "filter of " + model }

// create creates the filter unless it exists. The read model must be locked, and its views must have their guards.
func (f filter) create(ctx context.Context, tx pgx.Tx, names pg.Names) error {
	if _, exists, err := names.Note(ctx, tx, f.schema); err != nil || exists {
		return err
	}

	var active int
	err := tx.QueryRow(ctx, names.SQL(`SELECT coalesce(max(active_version), 0) FROM {meta}.consumers
		WHERE consumer = $1`), f.model).Scan(&active)
	if err != nil {
		return err
	}
	if err := useTables(ctx, tx, names.Version(f.model, active)); err != nil {
		return err
	}

	views, err := plainViews(ctx, tx, names, f.model)
	if err != nil {
		return err
	}
	if len(views) == 0 {
		return fmt.Errorf("%w: the read model does not exist yet, or was removed", event.ErrUnavailable)
	}

	schema := "SCHEMA " + pgx.Identifier{f.schema}.Sanitize()
	if _, err := tx.Exec(ctx, "CREATE "+schema+"; "+names.Comment(schema, filterNote(f.model))); err != nil {
		return err
	}

	for _, view := range views {
		condition, canFilter := f.conditions[view.Name]
		if !canFilter {
			continue
		}

		// Without the barrier, a condition of the statement could run on another user's row, and quote it in an error.
		object := "VIEW " + pgx.Identifier{f.schema, view.Name}.Sanitize()
		create := fmt.Sprintf(`CREATE %s WITH (security_barrier) AS SELECT * FROM (%s) AS "%s" %s AND %s`,
			object, view.withoutGuard(), view.Name, where(condition), view.guard(names, "NULL"))
		if _, err := tx.Exec(ctx, create+"; "+names.Comment(object, filterNote(f.model))); err != nil {
			return fmt.Errorf("view %s: %w", view.Name, err)
		}
	}

	return nil
}

// DropFilters drops the filters of a read model, which must be locked.
func DropFilters(ctx context.Context, tx pgx.Tx, names pg.Names, model string) error {
	rows, _ := tx.Query(ctx, `SELECT nspname FROM pg_namespace WHERE obj_description(oid, 'pg_namespace') = $1`,
		names.MarkOf(filterNote(model)))
	schemas, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return err
	}

	for _, schema := range schemas {
		if err := names.Drop(ctx, tx, schema); err != nil {
			return err
		}
	}

	return nil
}
