package orderlines

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

func TestEachPlacedLineHasADocument(t *testing.T) {
	noon := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	e := &event.Recorded{Envelope: event.Envelope{Stream: "o-1", Time: noon}}
	placed := &orderv1.OrderPlaced{Lines: []*orderv1.LineItem{{Sku: "cd", Quantity: 2}, {Sku: "lp", Quantity: 1}}}

	assert.Equal(t, []Line{
		{Order: "o-1", SKU: "cd", Quantity: 2, OrderedAt: noon},
		{Order: "o-1", SKU: "lp", Quantity: 1, OrderedAt: noon},
	}, placedLines(e, placed))
}
