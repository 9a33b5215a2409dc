package readstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// newestSQL defines "examined", the matches that are ranked and whose facets are counted. These are the newest ones, so
// that all pages of a search have the same candidates, unless it has more than maxUnordered matches. "newest" has one
// more row if matches were left out.
func (s *States) newestSQL(filter StateFilter, clause *where) string {
	columns := "id, tenant, created_at"
	if filter.isRanked() {
		columns += ", " + relevanceSQL(clause.arg(listing.Query(filter.Words))) + " AS relevance"
	}

	if filter.hasFacets() {
		for i, field := range filter.Facets {
			columns += fmt.Sprintf(", %s AS facet_%d", facetColumn(field), i)
		}
	}

	const newestFirst = " ORDER BY created_at DESC, id DESC LIMIT "
	matches := "SELECT " + columns + s.from + clause.String()
	if len(filter.Words) > 0 && !filter.hasCommonWords {
		matches = fmt.Sprintf("SELECT * FROM (%s LIMIT %d) AS unordered", matches, maxUnordered)
	}

	return fmt.Sprintf("WITH newest AS MATERIALIZED (%s%s%d), examined AS NOT MATERIALIZED (TABLE newest LIMIT %d) ",
		matches, newestFirst, MaxExamined+1, MaxExamined)
}

// relevanceSQL ranks a row for the result of listing.Query. The array contains the weights of the four ranks of search
// fields, from the last rank to the first.
func relevanceSQL(query string) string {
	return "ts_rank('{0.1, 0.2, 0.4, 1}', words, " + query + "::tsquery)"
}

// maxUnordered limits the matches that are read through the index of the words, which does not know the newest ones.
const maxUnordered = 3 * MaxExamined

// facetColumn returns the value of a field as text, or the values of a repeated field as a JSON array.
func facetColumn(field listing.Field) string {
	switch {
	case field.Repeated && field.Kind == listing.Enum:
		return field.Elements() + " - '" + listing.Unspecified + "'"
	case field.Repeated:
		return field.Elements()
	case field.Kind == listing.Text, field.Kind == listing.Enum:
		return field.UntruncatedSQL()
	default:
		value, _ := field.SQL()
		return "(" + value + ")::text"
	}
}

// facetsSQL selects Found.Facets as JSON. A row counts once for each of its distinct values.
func facetsSQL(fields []listing.Field) string {
	var members []string
	for i, field := range fields {
		values := fmt.Sprintf("SELECT facet_%d", i)
		if field.Repeated {
			values = fmt.Sprintf("SELECT DISTINCT jsonb_array_elements_text(facet_%d)", i)
		}

		tieBreaker := `value COLLATE "C"` // the same order as in a search index
		if field.Kind == listing.Integer {
			tieBreaker = "value::numeric"
		}

		members = append(members, fmt.Sprintf(`('%s', ARRAY(
			SELECT json_build_object('value', value, 'count', count(*)) FROM examined, LATERAL (%s) AS one (value)
			WHERE length(value) BETWEEN 1 AND %d GROUP BY value ORDER BY count(*) DESC, %s LIMIT %d))`,
			field.Name, values, listing.PrefixLength, tieBreaker, MaxFacet))
	}

	return "SELECT json_object_agg(name, counts) FROM (VALUES " + strings.Join(members, ", ") + ") AS f (name, counts)"
}

// probeWords reports whether the words of a search are common both in the newest and in the oldest rows. It is then
// faster to test the rows in order than to use the index of the words. PostgreSQL often cannot tell that: it guesses
// for prefixes, and a list with personal data has no statistics of its words.
func (s *States) probeWords(ctx context.Context, tenant string, filter StateFilter) (areCommon bool, err error) {
	if len(filter.Words) == 0 || filter.IsRestricted() {
		return false, nil
	}

	const sampleRows, minMatches = 50, 10
	clause, _ := s.conditions(tenant, StateFilter{})
	words := clause.arg(listing.Query(filter.Words))
	areCommonAt := func(direction string) string {
		return fmt.Sprintf(`(SELECT count(*) >= %d FROM (SELECT words%s%s ORDER BY created_at %s LIMIT %d) AS sample
			WHERE words @@ %s::tsquery)`, minMatches, s.from, clause, direction, sampleRows, words)
	}
	err = s.pool.QueryRow(ctx, "SELECT "+areCommonAt("DESC")+" AND "+areCommonAt("ASC"),
		clause.args...).Scan(&areCommon)
	return areCommon, s.wrapError(StoreError(ctx, "sample the words", err))
}
