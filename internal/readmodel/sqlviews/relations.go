package sqlviews

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Relations contains, by view and by relation, the SQL condition that the user $user is in the relation with a row.
type Relations map[string]map[string]string

// Names returns the sorted names of the relations that any view has.
func (r Relations) Names() []string {
	var names []string
	for _, conditions := range r {
		names = slices.AppendSeq(names, maps.Keys(conditions))
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// conditionsFor returns the condition that a row is in a scope, for each view that has all relations of the scope.
func (r Relations) conditionsFor(scope policy.Scope) map[string]string {
	conditions := map[string]string{}
	for view, own := range r {
		if !slices.ContainsFunc(scope.Relations(), func(relation string) bool { return own[relation] == "" }) {
			// A condition may end with a comment.
			conditions[view] = scope.SQL(func(relation string) string { return own[relation] + "\n" })
		}
	}

	return conditions
}

var userPlaceholder = regexp.MustCompile(`\$user\b`)

// NamesUser reports whether a condition contains $user.
func NamesUser(condition string) bool { return userPlaceholder.MatchString(condition) }

// useTables lets the subqueries of conditions name the tables in a version's schema, until the transaction ends.
func useTables(ctx context.Context, tx pgx.Tx, schema string) error {
	_, err := tx.Exec(ctx, `SELECT set_config('search_path',
		concat_ws(', ', quote_ident($1), nullif(current_setting('search_path'), '')), true)`, schema)
	return err
}

// where returns the WHERE clause for a condition.
func where(condition string) string {
	// The subquery hides the ID from the planner. A prepared statement would otherwise keep the plan for its first
	// user, which scans the table if that user has many rows.
	return " WHERE " + userPlaceholder.ReplaceAllLiteralString(condition, "(SELECT current_setting('cqrsflow.user'))")
}

var hasSubquery = regexp.MustCompile(`(?i)\b(select|values)\b`)

const codeAmbiguousColumn = "42702"

// CheckCondition returns an error if a condition does not fit a view with this query, and the tables in a schema.
func CheckCondition(ctx context.Context, tx pgx.Tx, schema, view, query, condition string) error {
	if err := useTables(ctx, tx, schema); err != nil {
		return err
	}

	// If the table of a subquery lacks a column, SQL silently takes the view's, and "a IN (SELECT a …)" is true for
	// all rows. A second copy of the view makes that an error.
	from := fmt.Sprintf(`(%s) AS "%s"`, query, view)
	if hasSubquery.MatchString(condition) {
		from += ", (" + query + `) AS "second copy"`
	}

	const unnamed = ""
	_, err := tx.Conn().PgConn().Prepare(ctx, unnamed, "SELECT FROM "+from+where("("+condition+"\n)"), nil)
	if pg.SQLState(err) == codeAmbiguousColumn {
		return fmt.Errorf("%w; beside a subquery, write the view's own columns as %s.COLUMN", err, view)
	}

	return err
}
