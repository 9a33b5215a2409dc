package imports_test

import (
	"fmt"
	"strings"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/imports"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

var Invoices = imports.Spec{
	Name:     "invoices", // never change it: the command IDs depend on it
	Columns:  []string{"invoice", "date", "customer", "article", "quantity", "price"},
	Key:      func(row *imports.Row) string { return row.Text("invoice") },
	Grouped:  true, // all rows of an invoice arrive together
	Commands: placeOrder,
}

func placeOrder(rows []*imports.Row) ([]imports.Command, error) {
	first := rows[0]
	place := &orderv1.PlaceOrder{Customer: string(first.ID("customer"))}
	for _, row := range rows {
		place.Lines = append(place.Lines, &orderv1.Line{
			Sku:      row.Text("article"),
			Quantity: row.Int32("quantity"),
			Price:    &typev1.Money{Amount: row.Decimal("price"), Currency: "EUR"},
		})
	}

	order := first.ID("invoice")
	return []imports.Command{{Stream: order, Time: first.Time("date"), Body: place}}, nil
}

// An import turns the lines of each invoice into one order.
func Example() {
	commands, err := Invoices.Read(strings.NewReader(`Invoice;Date;Customer;Article;Quantity;Price
2026/7;24.12.2026;c-1;lamp;2;19,90
2026/7;24.12.2026;c-1;bulb;4;1,25`))
	if err != nil {
		panic(err)
	}

	for _, command := range commands {
		lines := command.Body.(*orderv1.PlaceOrder).GetLines()
		fmt.Println(command.Stream, command.Time.Format("2006-01-02"), len(lines), lines[0].GetPrice().GetAmount())
	}
	// Output: 2026_x2F_7 2026-12-24 2 19.90
}
