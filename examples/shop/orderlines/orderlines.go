// Package orderlines contains an Elasticsearch index of events, with a document for each line that has been ordered,
// and a query that shows the demand over time.
package orderlines

import (
	_ "embed"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

//go:embed index.json
var definition string

// Index has a Line for each line that was added to an order, even if it was removed or cancelled later.
var Index = elasticsearch.Index{
	Name:       "order_lines",
	Version:    1,
	Definition: definition,
	Documents:  elasticsearch.FromEvents(elasticsearch.On(placedLines), elasticsearch.On(addedLine)),
}

// Line is the document of one line of an order.
type Line struct {
	Order     event.StreamID `json:"order"`
	SKU       string         `json:"sku"`
	Name      string         `json:"name"`
	Quantity  int32          `json:"quantity"`
	OrderedAt time.Time      `json:"orderedAt"`
}

func placedLines(e *event.Recorded, placed *orderv1.OrderPlaced) []Line {
	var lines []Line
	for _, item := range placed.GetLines() {
		lines = append(lines, lineOf(e, item))
	}

	return lines
}

func addedLine(e *event.Recorded, added *orderv1.LineAdded) []Line {
	return []Line{lineOf(e, added.GetLine())}
}

func lineOf(e *event.Recorded, item *orderv1.LineItem) Line {
	return Line{
		Order:     e.Stream,
		SKU:       item.GetSku(),
		Name:      item.GetName(),
		Quantity:  item.GetQuantity(),
		OrderedAt: e.Time,
	}
}
