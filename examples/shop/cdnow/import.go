package cdnow

import (
	"io"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/producer"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Import makes an order of each purchase, which is placed and paid on its date.
var Import = producer.Import{Name: "cdnow", Read: func(r io.Reader) ([]producer.Imported, error) {
	all, err := Parse(r)
	out := make([]producer.Imported, 0, 2*len(all))
	for i := range all {
		out = append(out, all[i].commands()...)
	}

	return out, err
}}

func (p *Purchase) commands() []producer.Imported {
	id := "cdnow-" + strconv.Itoa(p.N)
	command := func(name string, body proto.Message, done string) producer.Imported {
		return producer.Imported{
			ID:            id + "-" + name,
			Stream:        event.StreamID(id),
			Time:          p.Date,
			Body:          body,
			DuplicateCode: done,
		}
	}
	return []producer.Imported{
		command("place", &orderv1.PlaceOrder{
			Customer: "cdnow-" + p.Customer,
			Lines: []*orderv1.Line{{
				Sku: "cd", Name: "CD", Quantity: p.Quantity,
				Total: &typev1.Money{Amount: money.Format(p.Cents), Currency: "USD"},
			}},
		}, order.CodeAlreadyPlaced),
		command("pay", &orderv1.PayOrder{}, order.CodeAlreadyPaid),
	}
}
