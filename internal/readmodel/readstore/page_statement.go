package readstore

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// pageStatement contains the parts of the one statement that reads a page of a list. The rows, the total and the facets
// thus have one snapshot, without a transaction. Only rows and args are required.
type pageStatement struct {
	// with is the WITH clause that defines "newest" (see newestSQL).
	with string
	// rows selects the columns of selectRows, in the order of the page.
	rows string
	// matches is the number of matches, and facets is a JSON object. Each is NULL in all rows but at most one.
	matches, facets string
	// earlier selects the IDs that precede the page, for Found.CheckEarlier.
	earlier string
	// needsOwnPlan is true if the best plan depends on the arguments.
	needsOwnPlan bool
	args         []any
}

// byRelevance is the order of a search without StateFilter.Sort.
var byRelevance = order{key: sortKey{column: "best.relevance", cast: "real"}, desc: true}

func (f StateFilter) isRanked() bool { return f.Sort == "" && len(f.Words) > 0 }

func (f StateFilter) hasFacets() bool { return f.Cursor == "" && len(f.Facets) > 0 }

func (f StateFilter) hasTotal() bool { return f.hasFacets() || (f.Cursor == "" && f.Count) }

// pageRequest is a StateFilter in SQL.
type pageRequest struct {
	StateFilter
	tenant string
	// clause has the conditions of the filter, and all arguments. ranges is the result of order.ranges.
	clause *where
	ranges []string
	order  order
	// eachValue replaces ranges if the rows are read for each value of an enum.
	eachValue *valueRanges
	// queryHash is the fingerprint of the cursors.
	queryHash uint32
}

func (s *States) parseRequest(tenant string, filter StateFilter) (r *pageRequest, err error) {
	clause, hashParts := s.conditions(tenant, filter)
	r = &pageRequest{StateFilter: filter, tenant: tenant, clause: clause, order: byRelevance}
	r.queryHash = fingerprint(append(hashParts, filter.Sort)...)
	if !filter.isRanked() {
		if r.order, err = parseSort(cmp.Or(filter.Sort, "id"), s.sortKeys); err != nil {
			return nil, err
		}
	}

	var after *cursor
	if filter.Cursor != "" {
		parsed, err := parseCursor(filter.Cursor, r.queryHash, r.order.key)
		if err != nil {
			return nil, err
		}

		after = &parsed
	}

	// The few matches of rare words are found faster through the index of the words, and then sorted.
	if r.order.key.enum != nil && (len(filter.Words) == 0 || filter.hasCommonWords) {
		r.eachValue = s.newValueRanges(r, after)
	} else {
		r.ranges = r.order.ranges(after, clause)
	}

	return r, nil
}

func (r *pageRequest) needsOwnPlan() bool {
	return r.hasFacets() || len(r.Words) > 0 || r.eachValue != nil ||
		slices.ContainsFunc(r.Where, Condition.needsOwnPlan)
}

// statementFor adds arguments to the request, so it must be called only once.
func (s *States) statementFor(r *pageRequest) pageStatement {
	p := pageStatement{rows: s.rowsSQL(selectRows(r.order.key), r), needsOwnPlan: r.needsOwnPlan()}
	switch {
	case r.isRanked() || r.hasFacets():
		p.with = s.newestSQL(r.StateFilter, r.clause)
		p.matches = onlyInRow(1, "SELECT count(*) FROM newest")
	case r.hasTotal(): // Unless there are more matches than the limit, the rows themselves are the count.
		count := fmt.Sprintf("SELECT count(*) FROM (SELECT%s%s LIMIT %d) AS counted", s.from, r.clause, MaxTotal+1)
		p.matches = onlyInRow(r.Limit+1, count)
	}

	if r.isRanked() && r.Cursor != "" {
		p.earlier = "CASE row_number() OVER () WHEN 1 THEN ARRAY(SELECT id FROM examined AS best WHERE NOT " +
			r.ranges[0] + ") END"
	}

	if r.hasFacets() {
		p.facets = onlyInRow(1, facetsSQL(r.Facets))
	}

	p.args = r.clause.args
	return p
}

// onlyInRow returns a column that has the result of a query in one row, counted from 1. If the page lacks that row,
// PostgreSQL does not run the query.
func onlyInRow(number int, query string) string {
	return "CASE row_number() OVER so_far WHEN " + strconv.Itoa(number) + " THEN (" + query + ") END"
}

// selectRows returns the beginning of pageStatement.rows.
func selectRows(sortBy sortKey) string {
	return "SELECT id, tenant, version, state, bytes, created_at, updated_at, " + sortBy.selected() + " AS key"
}

// selected returns the column for stateRow.key.
func (k sortKey) selected() string {
	switch k.cast {
	case "":
		return "NULL"
	case "date": // Its text would depend on the settings of the session.
		return "to_char(" + k.column + ", 'YYYY-MM-DD')"
	case "timestamptz": // The same.
		return k.column
	default:
		return "(" + k.column + ")::text"
	}
}

// rowsSQL completes a SELECT list, so that it reads the rows of a page and one more. The limit is no argument, because
// PostgreSQL would then plan each execution.
func (s *States) rowsSQL(selectList string, r *pageRequest) string {
	orderBy := " ORDER BY " + r.order.orderBy("id")
	limit := " LIMIT " + strconv.Itoa(r.Limit+1)
	if r.isRanked() {
		best := "SELECT id, tenant, relevance FROM examined AS best WHERE " + r.ranges[0] + orderBy + limit
		return selectList + s.from + "JOIN (" + best + ") AS best USING (id, tenant)" + orderBy
	}

	if r.eachValue != nil {
		return r.eachValue.sql(selectList+s.from, r, limit)
	}

	selectRange := func(condition string) string {
		return selectList + s.from + r.clause.and(condition) + orderBy + limit
	}
	if len(r.ranges) == 1 {
		return selectRange(r.ranges[0])
	}

	// PostgreSQL reads the parts in order, because a subquery with a limit is never run by a parallel worker.
	return "(" + selectRange(r.ranges[0]) + ") UNION ALL (" + selectRange(r.ranges[1]) + ")" + limit
}

// sql returns the whole statement. It has at least one row, so that an empty page also has the status of the list.
// Rows beyond PageBytes lack their states, so that the server need not load them. The first row always has its state.
func (p pageStatement) sql(s *States) string {
	return p.with + `SELECT other_version, has_dead_letters,
			` + cmp.Or(p.earlier, "NULL::text[]") + `, page.*
		FROM (SELECT coalesce((` + s.otherSchema + `), 0), ` + s.hasDeadLetters + ` OFFSET 0)
			AS status (other_version, has_dead_letters)
		LEFT JOIN (
			SELECT id, tenant, version,
				CASE WHEN sum(bytes) OVER so_far <= greatest(bytes, ` + strconv.Itoa(PageBytes) + `) THEN state END,
				created_at, updated_at, key, ` + s.hasDeadLetters + ` AND ` + s.deadLettered + `,
				` + cmp.Or(p.matches, "NULL::bigint") + `, ` + cmp.Or(p.facets, "NULL::json") + `
			FROM (` + p.rows + `) AS listed WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)
		) AS page ON true`
}
