package elastic

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A filter alone does not confine a search to a tenant. Global aggregations, suggesters, lookups of other documents,
// knn and min_doc_count: 0 all bypass it, and each release of Elasticsearch adds options. So this file lists the parts
// of a search that are known to be safe, and everything else is refused.

// RestrictToTenant returns the body of a search that sees only a tenant's documents of a custom index.
func RestrictToTenant(body []byte, tenant string) ([]byte, error) {
	var search any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&search); err != nil {
		return nil, err
	}

	if err := checkSearch("body", search); err != nil {
		return nil, err
	}

	restricted := search.(object) // checkSearch accepts only objects
	clauses := object{"filter": object{"term": object{metadataField + ".tenant": tenant}}}
	if original, isSet := restricted["query"]; isSet {
		clauses["must"] = original
	}

	restricted["query"] = object{"bool": clauses}
	return json.Marshal(restricted)
}

// rule checks a JSON value. path is the place of the value in the search.
type rule func(path string, value any) error

// keys contains a rule for each key that an object may have. The rule of anyKey applies to all other keys.
type keys map[string]rule

const anyKey = "*"

func notAllowed(path string) error {
	return fmt.Errorf("%s is not allowed in an index with tenants, because it could reveal other tenants' data; "+
		"the documentation of elasticsearch.Search lists what is allowed", path)
}

// with adds keys that have the same rule. Their names are separated by spaces.
func (k keys) with(names string, check rule) keys {
	for name := range strings.FieldsSeq(names) {
		k[name] = check
	}

	return k
}

// check is the rule for an object with these keys.
func (k keys) check(path string, value any) error {
	members, isObject := value.(object)
	if !isObject {
		return fmt.Errorf("%s must be a JSON object", path)
	}

	for _, name := range slices.Sorted(maps.Keys(members)) {
		check, isListed := k[name]
		if !isListed {
			check = k[anyKey]
		}
		if check == nil {
			return notAllowed(path + "." + name)
		}

		if err := check(path+"."+name, members[name]); err != nil {
			return err
		}
	}

	return nil
}

// options returns keys whose values can contain neither a query nor a script.
func options(names string) keys { return keys{}.with(names, anything) }

func anything(string, any) error { return nil }

// named returns the rule for an object whose keys the caller chooses, such as the names of fields.
func named(check rule) rule { return keys{anyKey: check}.check }

// oneOrMany applies a rule to a value, or to each element of an array.
func oneOrMany(check rule) rule {
	return func(path string, value any) error {
		elements, isArray := value.([]any)
		if !isArray {
			return check(path, value)
		}

		for i, element := range elements {
			if err := check(fmt.Sprintf("%s[%d]", path, i), element); err != nil {
				return err
			}
		}

		return nil
	}
}

// scalarOr accepts a value that is neither an object nor an array, and applies a rule to all others.
func scalarOr(check rule) rule {
	return func(path string, value any) error {
		switch value.(type) {
		case object, []any:
			return check(path, value)
		default:
			return nil
		}
	}
}

func positiveInteger(path string, value any) error {
	number, _ := value.(json.Number)
	if n, err := number.Int64(); err != nil || n < 1 {
		return notAllowed(fmt.Sprintf("%s = %v", path, value))
	}

	return nil
}

func checkSearch(path string, value any) error {
	return options("size from search_after track_total_hits track_scores min_score _source").
		with("query post_filter", checkQuery).
		with("aggs aggregations", named(checkAggregation)).
		with("sort", checkSort).
		with("highlight", checkHighlight).
		with("collapse", options("field").check).
		check(path, value)
}

func checkQuery(path string, value any) error {
	compound := options("boost _name minimum_should_match tie_breaker negative_boost path score_mode").
		with("must should filter must_not queries query positive negative", oneOrMany(checkQuery))
	return options(`match match_all match_none match_phrase match_phrase_prefix match_bool_prefix multi_match
		simple_query_string term range prefix wildcard regexp fuzzy exists geo_distance geo_bounding_box
		distance_feature`).
		with("terms", named(oneOrMany(scalarOr(keys{}.check)))). // An object would look up another document.
		with("geo_shape", named(scalarOr(options("shape relation").check))).
		with("bool constant_score dis_max boosting nested", compound.check).
		check(path, value)
}

func checkAggregation(path string, value any) error {
	terms := options("field size shard_size order missing include exclude").with("min_doc_count", positiveInteger)
	buckets := options(`field format missing keyed order offset time_zone interval calendar_interval fixed_interval
		min_doc_count extended_bounds hard_bounds ranges origin unit precision size bounds path`)
	metric := options("field format missing percents keyed precision_threshold")
	filters := options("other_bucket other_bucket_key").with("filters", named(checkQuery))
	return keys{"terms": terms.check, "filter": checkQuery, "filters": filters.check}.
		with(`histogram date_histogram range date_range geo_distance geohash_grid geotile_grid missing nested
			reverse_nested`, buckets.check).
		with("avg sum min max stats value_count cardinality percentiles geo_bounds geo_centroid", metric.check).
		with("top_hits", options("size from _source").with("sort", checkSort).check).
		with("aggs aggregations", named(checkAggregation)).
		check(path, value)
}

func checkSort(path string, value any) error {
	byField := scalarOr(options("order mode missing format numeric_type unmapped_type").check)
	byDistance := named(oneOrMany(scalarOr(options("lat lon").check)))
	return oneOrMany(scalarOr(keys{anyKey: byField, "_geo_distance": byDistance}.check))(path, value)
}

func checkHighlight(path string, value any) error {
	return options("pre_tags post_tags encoder fragment_size number_of_fragments no_match_size require_field_match").
		with("fields", named(checkHighlight)).
		check(path, value)
}
