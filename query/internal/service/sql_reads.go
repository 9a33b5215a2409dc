package service

import (
	"maps"
	"slices"
	"strings"
)

// This file finds the tables that a statement reads, and those from which it can return rows that are not tied to the
// scope. Views count as tables. A row is tied to the scope if the scope selects it, or if a join or a subquery looks it
// up by a column of such a row. The table to which the scope applies must have the scope wherever it is read.

// sqlTable is a table in a statement. Its schema may be empty.
type sqlTable struct{ schema, name string }

// sqlReads is what a statement reads.
type sqlReads struct {
	scope string
	// isOwnView reports whether a view belongs to the query's read model.
	isOwnView func(name string) bool

	// tables has an element for each time that a table is read.
	tables []sqlTable
	// scoped has an element for each of these reads to which the scope applies.
	scoped []string
	// untied are the tables whose rows are not tied to the scope.
	untied []string
}

// sqlRows describes the result of a query, or an item of a FROM clause. The zero value has no rows of tables.
type sqlRows struct {
	// open are the tables whose rows an enclosing query must still tie to the scope.
	open []string
	// isTied is true if each row is tied to the scope.
	isTied bool
	// isLookup is true if the rows depend on a row of an enclosing query.
	isLookup bool
}

func (r sqlRows) isOpen() bool { return len(r.open) > 0 }

// withQueries returns the rows of the queries in WITH clauses, by name. Each call counts as a read of their tables.
type withQueries map[string]func(*sqlReads) sqlRows

// readsOf analyzes one or more statements. The scope may be empty.
func readsOf(sql, scope string, isOwnView func(string) bool) *sqlReads {
	reads := &sqlReads{scope: scope, isOwnView: isOwnView}
	for _, statement := range parseSQL(sql, scope).splitBefore(";") {
		rows := reads.query(statement.without(";"), nil)
		reads.untied = append(reads.untied, rows.open...)
	}

	unscoped := map[string]int{}
	for _, table := range reads.tables {
		unscoped[table.name]++
	}

	for _, name := range reads.scoped {
		unscoped[name]--
	}

	for _, name := range reads.scoped {
		if unscoped[name] > 0 {
			reads.untied = append(reads.untied, name)
		}
	}

	return reads
}

// query analyzes a query, which can have a WITH clause and set operations.
func (r *sqlReads) query(nodes sqlNodes, with withQueries) sqlRows {
	nodes, with = cutWith(nodes, with)
	result := sqlRows{isTied: true, isLookup: true}
	for _, part := range nodes.splitBefore("union", "intersect", "except") {
		var rows sqlRows
		term := part.without("union", "intersect", "except", "all", "distinct")
		if _, selection := term.cut("select", "table"); selection != nil {
			rows = r.selection(selection, with)
		} else if len(term) > 0 && term[0].group.isQuery() {
			rows = r.query(term[0].group, with)
		} else { // VALUES, or a statement such as FETCH
			rows = r.selection(sqlNodes{{isGroup: true, group: term.without("values")}}, with)
		}

		if !part.startsWith("intersect", "except") { // these only remove rows
			result.open = append(result.open, rows.open...)
			result.isTied = result.isTied && rows.isTied
			result.isLookup = result.isLookup && rows.isLookup
		}
	}

	return result
}

// cutWith returns a query without its WITH clause, and the named queries that it can read.
func cutWith(nodes sqlNodes, outer withQueries) (sqlNodes, withQueries) {
	head, _ := nodes.cut("select", "table")
	isRecursive := head.index("recursive") >= 0
	rest, with := nodes, outer
	for i := 2; i < len(head); i++ {
		body := head[i+1:].without("not", "materialized")
		if head[i].word != "as" || len(body) == 0 {
			continue
		}

		_, name := head[i-1].name()
		if head[i-1].isGroup { // the names of the columns
			_, name = head[i-2].name()
		}

		visible := with
		if isRecursive {
			visible = with.and(name, func(*sqlReads) sqlRows { return sqlRows{} })
		}

		with = with.and(name, func(r *sqlReads) sqlRows { return r.query(body[0].group, visible) })
		rest = nodes[len(head)-len(body)+1:]
	}

	return rest, with
}

func (w withQueries) and(name string, read func(*sqlReads) sqlRows) withQueries {
	more := withQueries{}
	maps.Copy(more, w)
	more[name] = read
	return more
}

// sqlSelect is a SELECT without set operations.
type sqlSelect struct {
	items []fromItem
	// rows has an element for each item.
	rows []sqlRows
	// filters are the conditions of WHERE and HAVING.
	filters []sqlNodes
	// outputs are all other expressions.
	outputs sqlNodes
}

// clauseWords begin the clauses of a SELECT.
var clauseWords = []string{"from", "where", "group", "having", "window", "order", "limit", "offset", "fetch"}

// selection analyzes a SELECT.
func (r *sqlReads) selection(nodes sqlNodes, with withQueries) sqlRows {
	var s sqlSelect
	for _, clause := range nodes.splitBefore(clauseWords...) {
		switch clause[0].word {
		case "from", "table":
			s.items = append(s.items, clause[1:].fromItems()...)
		case "where", "having":
			s.filters = append(s.filters, clause[1:])
		default:
			s.outputs = append(s.outputs, clause...)
		}
	}

	result := sqlRows{isLookup: s.filtersRequire(sqlNodes.isLink)}
	for _, item := range s.items {
		rows := r.item(item, with, &s)
		s.rows = append(s.rows, rows)
		result.open = append(result.open, rows.open...)
		result.isTied = result.isTied || (rows.isTied && !item.isOptional)
		result.isLookup = result.isLookup || rows.isLookup
	}

	hasScope := s.requires(sqlNodes.isScope)
	if hasScope {
		r.scoped = append(r.scoped, r.targetsOfScope(s)...)
	}

	isFiltered := hasScope || s.requires(func(test sqlNodes) bool { return r.isTiedBySubquery(test, with) })
	r.untied = append(r.untied, s.unlinked(isFiltered)...)
	hasRows := result.isOpen() || result.isTied
	if result.isTied || isFiltered {
		result = sqlRows{isTied: true, isLookup: result.isLookup}
	}

	if s.outputs.index("over") >= 0 { // A window function reads the other rows before an enclosing scope removes them.
		for _, name := range result.open {
			r.tables = append(r.tables, sqlTable{name: name})
		}
	}

	return r.addSubqueries(result, s, hasRows, with)
}

// item analyzes an item of a FROM clause. It adds the arguments of a function to the outputs of the SELECT.
func (r *sqlReads) item(item fromItem, with withQueries, s *sqlSelect) (rows sqlRows) {
	first := item.source[0]
	schema, name := first.name()
	switch {
	case first.group.isQuery():
		rows = r.query(first.group, with)
	case first.isGroup: // a join in parentheses
		rows = r.selection(append(sqlNodes{{word: "from"}}, first.group...), with)
	case len(item.source) > 1 && item.source[1].isGroup:
		s.outputs = append(s.outputs, item.source[1])
		rows.isLookup = len(item.source[1].group.columns()) > 0
	case schema == "" && with[name] != nil:
		rows = with[name](r)
	default:
		r.tables = append(r.tables, sqlTable{schema, name})
		rows.open = []string{name}
	}

	if item.isOptional && !item.isKept && item.on.requires(sqlNodes.isScope) { // It restricts only this side.
		r.scoped = append(r.scoped, rows.open...)
		return sqlRows{isTied: true}
	}

	return rows
}

// addSubqueries analyzes the subqueries in the expressions of a SELECT, and returns its final rows. hasRows is false
// if the FROM clause has no rows of tables, so that a subquery has nothing to be tied to.
func (r *sqlReads) addSubqueries(result sqlRows, s sqlSelect, hasRows bool, with withQueries) sqlRows {
	add := func(expressions sqlNodes, isCondition bool) {
		for _, subquery := range expressions.subqueries() {
			switch rows := r.query(subquery, with); {
			case !rows.isOpen():
			case !isCondition && !rows.isLookup:
				r.untied = append(r.untied, rows.open...)
			case !hasRows:
				result = sqlRows{open: append(result.open, rows.open...), isLookup: rows.isLookup}
			}
		}
	}
	add(s.outputs, false)
	add(slices.Concat(s.filters...), true)
	for _, item := range s.items {
		add(item.on, true)
	}

	return result
}

func (s sqlSelect) filtersRequire(test func(sqlNodes) bool) bool {
	return slices.ContainsFunc(s.filters, func(filter sqlNodes) bool { return filter.requires(test) })
}

// requires is like filtersRequire, but includes the conditions of inner joins.
func (s sqlSelect) requires(test func(sqlNodes) bool) bool {
	return s.filtersRequire(test) || slices.ContainsFunc(s.items, func(item fromItem) bool {
		return !item.isOptional && !item.isKept && item.on.requires(test)
	})
}

// unlinked returns the tables that a SELECT joins without comparing columns. If isFiltered, its conditions tie one
// open item to the scope.
func (s sqlSelect) unlinked(isFiltered bool) (tables []string) {
	if s.filtersRequire(sqlNodes.isLink) {
		return nil
	}

	var earlier sqlRows
	for i, item := range s.items {
		rows := s.rows[i]
		isTied := rows.isTied && !isFiltered
		isLinked := item.hasUsing || rows.isLookup || item.on.requires(sqlNodes.isLink)
		switch {
		case isLinked:
		case rows.isOpen() && (earlier.isOpen() || earlier.isTied):
			tables = append(tables, rows.open...)
		case isTied:
			tables = append(tables, earlier.open...)
		}

		earlier = sqlRows{open: append(earlier.open, rows.open...), isTied: earlier.isTied || isTied}
	}

	return tables
}

// isTiedBySubquery reports whether a test selects rows by those of a subquery that are tied to the scope, with IN, =,
// = ANY or EXISTS.
func (r *sqlReads) isTiedBySubquery(test sqlNodes, with withQueries) bool {
	subquery := test[len(test)-1].group
	if !subquery.isQuery() || test.index("not") >= 0 {
		return false
	}

	trial := sqlReads{scope: r.scope, isOwnView: r.isOwnView} // addSubqueries counts the reads
	rows := trial.query(subquery, with)
	left, comparison := test.cut("in", "=")
	return rows.isTied && ((test.startsWith("exists") && rows.isLookup) || (comparison != nil && left.columns() != nil))
}

// targetsOfScope returns the reads of a SELECT to which its scope may apply.
func (r *sqlReads) targetsOfScope(s sqlSelect) []string {
	var named, others []string
	scopeColumns := strings.ToLower(strings.ReplaceAll(r.scope, `"`, ""))
	for i, item := range s.items {
		hasSameSource := func(other fromItem) bool { return other.source[0].word == item.source[0].word }
		isRepeated := !item.source[0].isGroup &&
			(slices.ContainsFunc(s.items[:i], hasSameSource) || slices.ContainsFunc(s.items[i+1:], hasSameSource))
		isNamed := slices.ContainsFunc(sqlToken.FindAllString(scopeColumns, -1), func(word string) bool {
			table, _ := sqlNode{word: word}.name()
			return table != "" && table == item.alias()
		})
		switch {
		case isNamed:
			named = append(named, s.rows[i].open...)
		case !isRepeated: // PostgreSQL would reject the scope's columns as ambiguous
			isCounted := func(name string) bool { return slices.Contains(others, name) }
			others = append(others, slices.DeleteFunc(slices.Clone(s.rows[i].open), isCounted)...)
		}
	}

	if named != nil {
		return named
	}
	if slices.ContainsFunc(others, r.isOwnView) {
		return slices.DeleteFunc(others, func(name string) bool { return !r.isOwnView(name) })
	}

	return others
}
