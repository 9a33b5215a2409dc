package baskets

import (
	"context"
	"encoding/json"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/query"
)

// Loyalty is the response of ByLoyalty.
type Loyalty struct {
	Orders map[string]int64 `json:"orders" doc:"The numbers of orders of new and of returning customers."`
}

// ByLoyalty is the query that shows who orders an article.
var ByLoyalty = query.Spec[Loyalty]{
	Path:    "/v1/baskets/loyalty",
	Model:   Index.Name,
	Summary: "Count the orders of new and of returning customers. It needs Elasticsearch.",
	Params:  map[string]string{"article": "Words in the name of an article. They may contain typing errors."},
	Handle:  countByLoyalty,
}

type object = elasticsearch.Object

func countByLoyalty(ctx context.Context, r *query.Request) (Loyalty, error) {
	search := object{"size": 0, "aggs": object{"loyalty": object{"terms": object{"field": "customer.loyalty"}}}}
	if article := r.Params.Get("article"); article != "" {
		search["query"] = object{"match": object{"articles": object{"query": article, "fuzziness": "AUTO"}}}
	}

	result, err := elasticsearch.Search[Basket](ctx, search)
	if err != nil {
		return Loyalty{}, err
	}

	var terms struct {
		Buckets []struct {
			Key   string
			Count int64 `json:"doc_count"`
		}
	}
	if err := json.Unmarshal(result.Aggregations["loyalty"], &terms); err != nil {
		return Loyalty{}, err
	}

	orders := map[string]int64{}
	for _, bucket := range terms.Buckets {
		orders[bucket.Key] = bucket.Count
	}

	return Loyalty{Orders: orders}, nil
}
