package readstore

import "fmt"

// An enum has one index, of its words, which SQL clients share. A list is sorted by the numbers of the values, so a
// page is read from one range of that index for each word.

// valueRanges selects these ranges.
type valueRanges struct {
	// values selects the words that the rows have, and their numbers, from the cursor on.
	values string
	// condition selects the rows that follow the cursor, among those with the word enum_value.word.
	condition string
}

// newValueRanges adds arguments to the request. after is nil on the first page.
func (s *States) newValueRanges(r *pageRequest, after *cursor) *valueRanges {
	enum := r.order.key.enum
	word := enum.UntruncatedSQL()
	inTenant := ""
	if s.list.Type.Tenanted {
		inTenant = " AND tenant = " + r.clause.arg(r.tenant)
	}

	// The words come from the index, because rows can have values that the schema does not define. The empty word
	// is not looked up, because the index also has it for all hidden rows.
	values := fmt.Sprintf(`WITH RECURSIVE present (word) AS (
			SELECT ''::text UNION ALL
			SELECT (SELECT %[1]s%[2]sWHERE %[1]s > present.word%[3]s ORDER BY 1 LIMIT 1)
			FROM present WHERE word IS NOT NULL
		) SELECT word, number FROM present, LATERAL (SELECT %[4]s) AS numbered (number) WHERE word IS NOT NULL`,
		word, s.from, inTenant, enum.NumberSQL("word"))

	follows, precedes := ">", "<"
	start := "''"
	if r.order.desc {
		follows, precedes = precedes, follows
		start = "'~'" // greater than any character of an ID
	}

	if after != nil {
		number := r.clause.arg(after.Key) + "::text::bigint"
		values += " AND number " + follows + "= " + number
		start = fmt.Sprintf("CASE enum_value.number WHEN %s THEN %s ELSE %s END", number, r.clause.arg(after.ID), start)
	}

	// With an equality, PostgreSQL could prefer the primary key for the order, and read all rows for a rare value.
	return &valueRanges{
		values: values,
		condition: fmt.Sprintf("(%[1]s, id) %[2]s (enum_value.word, %[3]s) AND %[1]s %[4]s= enum_value.word",
			word, follows, start, precedes),
	}
}

// sql returns the statement for the rows of a page. selectFrom has the SELECT list and the FROM clause.
func (v *valueRanges) sql(selectFrom string, r *pageRequest, limit string) string {
	orderBy := func(column string) string {
		return " ORDER BY " + order{key: sortKey{column: column, cast: "text"}, desc: r.order.desc}.orderBy("id")
	}
	values := v.values + " ORDER BY " + order{desc: r.order.desc}.orderBy("number")
	rows := selectFrom + r.clause.and(v.condition) + orderBy(r.order.key.enum.UntruncatedSQL()) + limit
	return "SELECT of_value.* FROM (" + values + ") AS enum_value, LATERAL (" + rows + ") AS of_value" +
		orderBy("enum_value.number") + limit
}
