package sqlviews

import (
	"context"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"
)

// A materialized view, and a view or a function that names the tables, would get past the guards. So the check of a
// statement's text also applies to the definitions of all objects of the application that the statement can reach.

// object is a view or a function that a text names.
type object struct {
	Kind, Name string
	// Definition is empty for the views of cqrsflow, which have guards.
	Definition string
}

const materializedView = "materialized view"

// namedObjectsSQL selects the objects whose names occur in the text $1, and that the text can mean: they are in the
// search path, or it also names their schema. Lower IDs than 16384 are those of built-in objects.
const namedObjectsSQL = `WITH named AS MATERIALIZED (
		SELECT o.*, nspname FROM (
			SELECT tableoid AS catalog, oid, relname AS name, relnamespace AS schema, pg_table_is_visible(oid) AS visible,
				CASE relkind WHEN 'v' THEN 'view' ELSE '` + materializedView + `' END AS kind
			FROM pg_class WHERE oid >= 16384 AND relkind IN ('v', 'm')
			UNION ALL
			SELECT tableoid, oid, proname, pronamespace, pg_function_is_visible(oid), 'function'
			FROM pg_proc WHERE oid >= 16384 AND prokind IN ('f', 'p')
		) o JOIN pg_namespace n ON n.oid = schema, regexp_split_to_array(lower(' ' || $1), '\W+') words
		WHERE regexp_split_to_array(lower(name), '\W+') <@ words
			AND (visible OR regexp_split_to_array(lower(nspname), '\W+') <@ words)
			AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (catalog, o.oid, 'e')))
	SELECT kind, nspname || '.' || name, CASE
		WHEN kind = 'function' THEN pg_get_functiondef(oid)
		WHEN starts_with(obj_description(oid, 'pg_class'), $2) THEN ''
		ELSE pg_get_viewdef(oid) END
	FROM named`

// checkObjects reports the mistakes in the objects that a text names, and in those that they name in turn. copiedBy is
// the materialized view through which the text was reached, if any.
func (tx restrictedTx) checkObjects(ctx context.Context, text, copiedBy string, seen map[visit]bool) error {
	rows, _ := tx.Tx.Query(ctx, namedObjectsSQL, text, tx.names.MarkOf(""))
	objects, err := pgx.CollectRows(rows, pgx.RowToStructByPos[object])
	if err != nil {
		return err
	}

	for _, o := range objects {
		next := visit{object: o, copiedBy: copiedBy}
		if o.Kind == materializedView {
			next.copiedBy = o.Name
		}
		if seen[next] {
			continue
		}

		seen[next] = true
		if o.Definition == "" {
			if copiedBy != "" {
				tx.report(fmt.Errorf("the materialized view %s has a copy of all rows of %s", copiedBy, o.Name))
			}

			continue
		}

		tx.checkText("the "+o.Kind+" "+o.Name, o.Definition)
		if err := tx.checkObjects(ctx, o.Definition, next.copiedBy, seen); err != nil {
			return err
		}
	}

	return nil
}

// visit is a step of checkObjects.
type visit struct {
	object   object
	copiedBy string
}

// Checked remembers the statements whose objects have recently passed the check, so that most queries need not read
// the catalog. It is safe for concurrent use.
type Checked struct {
	times *lru.Cache[string, time.Time]
}

// recheckAfter is how long a changed definition can go unnoticed.
const recheckAfter = 5 * time.Second

// NewChecked returns an empty Checked, for the statements of one database.
func NewChecked() Checked {
	const statements = 1000
	times, _ := lru.New[string, time.Time](statements) // fails only for a size below 1
	return Checked{times: times}
}

func (c Checked) contains(statement string) bool {
	if c.times == nil {
		return false
	}

	checked, _ := c.times.Get(statement)
	return time.Since(checked) < recheckAfter
}

func (c Checked) add(statement string) {
	if c.times != nil {
		c.times.Add(statement, time.Now())
	}
}
