package orderlines

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"
)

// Demand is the response of OverTime.
type Demand struct {
	Periods []Period `json:"periods" doc:"The periods in which something was ordered, oldest first."`
}

// Period is the demand in one day, week, month or year.
type Period struct {
	Start time.Time `json:"start" doc:"The beginning of the period, in UTC."`
	Lines int64     `json:"lines" doc:"The number of order lines."`
	Units int64     `json:"units" doc:"The sum of their quantities."`
}

// OverTime is the query that shows how much was ordered in each period.
var OverTime = query.Spec[Demand]{
	Path:    "/v1/order-lines/demand",
	Model:   Index.Name,
	Summary: "Sum up the ordered units for each period. It needs Elasticsearch.",
	Params: map[string]string{
		"per": "The length of a period: day (the default), week, month or year.",
		"sku": "Count only this article.",
	},
	Handle: sumPerPeriod,
}

type object = elasticsearch.Object

func sumPerPeriod(ctx context.Context, r *query.Request) (Demand, error) {
	per := cmp.Or(r.Params.Get("per"), "day")
	if !slices.Contains([]string{"day", "week", "month", "year"}, per) {
		return Demand{}, fmt.Errorf("%w: per must be day, week, month or year", event.ErrInvalid)
	}

	search := object{"size": 0, "aggs": object{"periods": object{
		"date_histogram": object{"field": "orderedAt", "calendar_interval": per, "min_doc_count": 1},
		"aggs":           object{"units": object{"sum": object{"field": "quantity"}}},
	}}}
	if sku := r.Params.Get("sku"); sku != "" {
		search["query"] = object{"term": object{"sku": sku}}
	}

	result, err := elasticsearch.Search[Line](ctx, search)
	if err != nil {
		return Demand{}, err
	}

	return demandOf(result.Aggregations["periods"])
}

// demandOf converts the result of the date histogram.
func demandOf(aggregation json.RawMessage) (Demand, error) {
	var histogram struct {
		Buckets []struct {
			Start time.Time `json:"key_as_string"`
			Lines int64     `json:"doc_count"`
			Units struct{ Value float64 }
		}
	}
	if err := json.Unmarshal(aggregation, &histogram); err != nil {
		return Demand{}, err
	}

	periods := []Period{}
	for _, bucket := range histogram.Buckets {
		periods = append(periods, Period{Start: bucket.Start, Lines: bucket.Lines, Units: int64(bucket.Units.Value)})
	}

	return Demand{Periods: periods}, nil
}
