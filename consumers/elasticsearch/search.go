package elasticsearch

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/event"
)

// Object is a JSON object in the body of a search.
type Object = map[string]any

// Result is the response to a search in an index whose documents have the type D.
type Result[D any] struct {
	// Total is the number of matches. Elasticsearch counts up to 10,000, unless the search sets "track_total_hits".
	Total int64
	Hits  []Hit[D]
	// Aggregations contains the JSON result of each aggregation, by name.
	Aggregations map[string]json.RawMessage
	// Raw is the whole response.
	Raw json.RawMessage
}

// Hit is a document that matches a search.
type Hit[D any] struct {
	// ID is the ID of the stream, without its tenant. In an index of events, several hits can have the same ID.
	ID       event.StreamID
	Document D
	// Score is 0 if the search is sorted by fields.
	Score float64
	// Sort contains the values by which the hit is sorted. Pass those of the last hit as "search_after" to get the
	// next page.
	Sort []json.RawMessage
	// Highlight contains the passages that the search has requested with "highlight", by field.
	Highlight map[string][]string
}

// Search searches an [Index]. Call it in the handler of a query.Spec whose Model is the index's Name, with the
// handler's context. body is the request as Elasticsearch documents it, in a form that encoding/json encodes, such as
// an [Object] or a json.RawMessage. The documents are decoded with encoding/json, too. Let D be a struct rather than a
// map, which would also contain the field "cqrsflow" that cqrsflow adds to each document for its own use.
//
// query.Request.Tx is nil in such a handler. If it also needs rows of a list, use cqrsflow.Read with
// cqrsflow.FromContext.
//
// If the streams belong to tenants, the search sees only the documents of the caller's tenant. Search then refuses all
// parts of a request that are not known to respect that limit, such as suggesters and global aggregations. It allows
// these parts, without scripts and without lookups of other documents:
//
//   - In the request: query, post_filter, aggs, sort, highlight, collapse, size, from, search_after, min_score,
//     track_total_hits, track_scores and _source.
//   - Queries: match and its variants, multi_match, simple_query_string, term, terms, range, prefix, wildcard, regexp,
//     fuzzy, exists, geo_distance, geo_bounding_box, geo_shape, distance_feature, bool, constant_score, dis_max,
//     boosting and nested.
//   - Buckets: terms with a min_doc_count of at least 1, filter, filters, histogram, date_histogram, range, date_range,
//     geo_distance, geohash_grid, geotile_grid, missing, nested and reverse_nested.
//   - Metrics: avg, sum, min, max, stats, value_count, cardinality, percentiles, geo_bounds, geo_centroid and top_hits.
//
// The error wraps [event.ErrUnavailable] if the index cannot be used at the moment, query.ErrTimeout if the search
// takes too long, [event.ErrInvalid] if it is too large or has too many buckets, and [event.ErrConfig] if the
// credentials or the certificate are not accepted. Return it, and the caller gets the matching problem. Any other
// request that Elasticsearch rejects is a mistake of the handler, whose caller gets status 500, so check the caller's
// parameters first.
//
// Over HTTP, these errors become 503, 504 query_timeout, 422 query_too_large and 500 misconfigured. The 503 names its
// reason: Elasticsearch is unreachable or overloaded, or the index is turned off, is missing, does not accept writes,
// or is being filled for the first time.
func Search[D any](ctx context.Context, body any) (Result[D], error) {
	request, err := json.Marshal(body)
	if err != nil {
		return Result[D]{}, fmt.Errorf("elasticsearch.Search: encode the body: %w", err)
	}

	raw, err := indexing.Search(ctx, request)
	if err != nil {
		return Result[D]{}, fmt.Errorf("elasticsearch.Search: %w", err)
	}

	var response searchResponse[D]
	if err := json.Unmarshal(raw, &response); err != nil {
		return Result[D]{}, fmt.Errorf("elasticsearch.Search: decode the response: %w", err)
	}

	result := Result[D]{Total: response.Hits.Total.Value, Aggregations: response.Aggregations, Raw: raw}
	for _, hit := range response.Hits.Hits {
		result.Hits = append(result.Hits, Hit[D]{
			ID:        indexing.StreamOf(hit.ID),
			Document:  hit.Source,
			Score:     hit.Score,
			Sort:      hit.Sort,
			Highlight: hit.Highlight,
		})
	}

	return result, nil
}

type searchResponse[D any] struct {
	Hits struct {
		Total struct{ Value int64 }
		Hits  []struct {
			ID        string  `json:"_id"`
			Source    D       `json:"_source"`
			Score     float64 `json:"_score"`
			Sort      []json.RawMessage
			Highlight map[string][]string
		}
	}
	Aggregations map[string]json.RawMessage
}
