package elastic

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRestrictToTenantAddsAFilter(t *testing.T) {
	const filter = `"filter":{"term":{"cqrsflow.tenant":"acme"}}`
	for body, want := range map[string]string{
		`{}`: `{"query":{"bool":{` + filter + `}}}`,
		`{"query":{"term":{"n":9007199254740993}}}`: `{"query":{"bool":{` + filter +
			`,"must":{"term":{"n":9007199254740993}}}}}`,
	} {
		got, err := RestrictToTenant([]byte(body), "acme")
		require.NoError(t, err)
		assert.Equal(t, want, string(got))
	}
}

func TestRestrictToTenantAllowsUsualSearches(t *testing.T) {
	_, err := RestrictToTenant([]byte(`{
		"query": {"bool": {
			"must": {"match": {"title": "blue"}},
			"filter": [{"terms": {"tag": ["a"], "boost": 2}}, {"geo_distance": {"distance": "5km", "at": [1, 2]}}]}},
		"sort": ["_score", {"price": "desc"}, {"_geo_distance": {"at": {"lat": 1, "lon": 2}, "unit": "km"}}],
		"aggs": {"tags": {"terms": {"field": "tag", "min_doc_count": 2}, "aggs": {"sum": {"sum": {"field": "n"}}}}},
		"highlight": {"fields": {"title": {}}}}`), "acme")

	assert.NoError(t, err)
}

func TestRestrictToTenantRefusesWhatBypassesAFilter(t *testing.T) {
	const lookup = `{"terms": {"tag": {"index": "x", "id": "zenith/1", "path": "tag"}}}`
	for body, place := range map[string]string{
		`null`:                     "body must be",
		`{"suggest": {}}`:          "body.suggest",
		`{"knn": {}}`:              "body.knn",
		`{"explain": true}`:        "body.explain",
		`{"runtime_mappings": {}}`: "body.runtime_mappings",

		`{"query": {"wrapper": {}}}`:                             "query.wrapper",
		`{"query": {"more_like_this": {}}}`:                      "query.more_like_this",
		`{"query": {"bool": {"should": [` + lookup + `]}}}`:      "should[0].terms.tag",
		`{"post_filter": ` + lookup + `}`:                        "post_filter.terms.tag",
		`{"query": {"geo_shape": {"a": {"indexed_shape": {}}}}}`: "a.indexed_shape",

		`{"aggs": {"a": {"global": {}}}}`:                            "a.global",
		`{"aggs": {"a": {"significant_terms": {}}}}`:                 "a.significant_terms",
		`{"aggs": {"a": {"terms": {"min_doc_count": 0}}}}`:           "min_doc_count",
		`{"aggs": {"a": {"terms": {"min_doc_count": "0"}}}}`:         "min_doc_count",
		`{"aggs": {"a": {"terms": {"min_doc_count": 0.5}}}}`:         "min_doc_count",
		`{"aggs": {"a": {"aggs": {"b": {"sum": {"script": "1"}}}}}}`: "b.sum.script",

		`{"sort": {"_script": {"script": "1"}}}`:                    "_script.script",
		`{"sort": {"_geo_distance": {"nested": {"filter": {}}}}}`:   "nested.filter",
		`{"collapse": {"inner_hits": {}}}`:                          "collapse.inner_hits",
		`{"highlight": {"fields": {"a": {"highlight_query": {}}}}}`: "a.highlight_query",
	} {
		_, err := RestrictToTenant([]byte(body), "acme")
		assert.ErrorContains(t, err, place, body)
	}
}

func TestDocumentCannotNameAnotherTenant(t *testing.T) {
	for _, fields := range []string{`{"cqrsflow.tenant":"zenith"}`, `{"a":1,"\u0063qrsflow":{"tenant":"zenith"}}`} {
		_, err := AppendCustom(nil, Metadata{ID: "a", Tenant: "acme"}, []byte(fields))
		assert.ErrorContains(t, err, "reserved", fields)
	}
}
