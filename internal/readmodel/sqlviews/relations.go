package sqlviews

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/access/policy"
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

// UseTables lets the subqueries of conditions name the tables in a version's schema, until the transaction ends.
func UseTables(ctx context.Context, tx pgx.Tx, schema string) error {
	_, err := tx.Exec(ctx, `SELECT set_config('search_path',
		concat_ws(', ', quote_ident($1), nullif(current_setting('search_path'), '')), true)`, schema)
	return err
}

// Select returns a query for those rows of another query that meet a condition. The condition knows the rows by the
// name of their view.
func Select(query, view, condition string) string {
	// The subquery hides the ID from the planner. A prepared statement would otherwise keep the plan for its first
	// user, which scans the table if that user has many rows.
	condition = userPlaceholder.ReplaceAllLiteralString(condition, "(SELECT current_setting('cqrsflow.user'))")
	return "SELECT * FROM (" + query + `) AS "` + view + `" WHERE ` + condition
}
