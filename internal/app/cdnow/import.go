package cdnow

import (
	"io"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Part adds the subcommand `import cdnow FILE`, and `dev --import FILE`. Each purchase becomes an order that is placed
// and paid on the date of the purchase.
func Part() cqrsflow.Part {
	return program.PartOf(catalog.Entry{Import: &catalog.Import{Name: "cdnow", Read: readCommands}})
}

func readCommands(r io.Reader) ([]catalog.Imported, error) {
	purchases, err := Parse(r)
	commands := make([]catalog.Imported, 0, 2*len(purchases))
	for i := range purchases {
		commands = append(commands, purchases[i].commands()...)
	}

	return commands, err
}

func (p *Purchase) commands() []catalog.Imported {
	id := "cdnow-" + strconv.Itoa(p.N)
	command := func(name string, body proto.Message, duplicateCode string) catalog.Imported {
		return catalog.Imported{
			ID:            id + "-" + name,
			Stream:        event.StreamID(id),
			Time:          p.Date,
			Body:          body,
			DuplicateCode: duplicateCode,
		}
	}
	return []catalog.Imported{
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
