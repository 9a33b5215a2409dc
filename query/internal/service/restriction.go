package service

import (
	"fmt"
	"slices"
	"strings"
)

// restriction says which rows the statements of a custom query must leave out. Its check finds the mistakes of the
// query's author. It cannot stop an author who wants to get around it.
type restriction struct {
	// scope is query.Request.Scope, or empty if the caller may see the rows of all users.
	scope string
	// hasTenant is true if the query runs in a tenant.
	hasTenant bool
	// views is Operation.Views. A view with any name can show a table of all tenants.
	views map[string]View
	// fillingViews are the views of the read models that are being filled for the first time.
	fillingViews []string
}

// hidesRows reports whether there are rows that the caller may not see.
func (r restriction) hidesRows() bool { return r.scope != "" || r.hasTenant }

// allTenantsPrefix begins the names of the tables and views that have the rows of all tenants.
const allTenantsPrefix = "all_"

// check returns an error if a statement can read rows that the caller may not see. That error has no category, because
// it is a bug of the application. The error for a view that is being filled wraps query.ErrBehind.
func (r restriction) check(sql string) error {
	selects := parseSelects(sql, r.scope)
	for _, selection := range selects {
		for _, table := range selection.tables() {
			hasAllTenants := strings.HasPrefix(table, allTenantsPrefix) ||
				strings.HasPrefix(r.views[table].Table, allTenantsPrefix)
			if r.hasTenant && hasAllTenants {
				return fmt.Errorf("the caller has a tenant, but a statement reads %s, with the rows of all tenants",
					table)
			}
			if slices.Contains(r.fillingViews, table) {
				return fillingError(r.views[table].Model)
			}
		}
	}

	if r.scope == "" {
		return nil
	}

	return checkScope(selects)
}

// checkScope verifies that the scope restricts a statement that reads tables. The table to which the scope applies must
// be restricted wherever the statement reads it, for example in both halves of a UNION. The statement may look up rows
// of other tables, because the scope has no condition for them.
func checkScope(selects []sqlNodes) error {
	var scoped, unscoped []string
	for _, selection := range selects {
		tables := selection.tables()
		if !selection.isScopedSelect() {
			unscoped = append(unscoped, tables...)
		} else if len(tables) > 0 {
			scoped = append(scoped, tables[0])
		}
	}

	isAnyScoped := slices.ContainsFunc(selects, sqlNodes.isScopedSelect)
	for _, table := range unscoped {
		if !isAnyScoped || slices.Contains(scoped, table) {
			return fmt.Errorf("the caller may see only some rows, but a statement reads %s without Request.Scope; "+
				"add it to the WHERE clause with AND, and put any OR in parentheses", table)
		}
	}

	return nil
}
