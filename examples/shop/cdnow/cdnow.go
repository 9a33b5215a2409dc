// Package cdnow imports the CDNOW purchase history, a real data set of customer-base analysis (P. Fader and B. Hardie,
// "Forecasting Repeat Sales at CDNOW: A Case Study", Interfaces 31, 2001).
package cdnow

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/imports"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Import turns each purchase into an order that is placed and paid on the date of the purchase.
//
// A purchase has no number, and a customer can buy twice on one day. So the key identifies all purchases of a customer
// on a day. The rows are independent, because the shop's reactor only adds up each customer's purchases.
var Import = imports.Spec{
	Name:        "cdnow",
	Columns:     []string{"customer_id", "date", "number_of_cds", "dollar_value"},
	Key:         customerAndDay,
	Grouped:     true,
	Independent: true,
	Commands:    placeAndPay,
}

func customerAndDay(row *imports.Row) string {
	return customerOf(row) + " " + row.Time("date").Format(time.DateOnly)
}

// customerOf reads the ID as a number, because a spreadsheet removes its leading zeros.
func customerOf(row *imports.Row) string { return fmt.Sprintf("cdnow-%05d", row.Int("customer_id")) }

func placeAndPay(rows []*imports.Row) (commands []imports.Command, _ error) {
	for _, row := range rows {
		cents := row.Fixed("dollar_value", 2)
		if cents < 0 {
			row.Fail("dollar_value", "a price cannot be negative")
		}

		place := &orderv1.PlaceOrder{
			Customer: customerOf(row),
			Lines: []*orderv1.Line{{
				Sku: "cd", Name: "CD", Quantity: row.Int32("number_of_cds"),
				Total: &typev1.Money{Amount: money.Format(cents), Currency: "USD"},
			}},
		}
		order := event.StreamID(fmt.Sprint("cdnow-", row.Number()))
		commands = append(commands,
			imports.Command{Stream: order, Time: row.Time("date"), Body: place},
			imports.Command{Stream: order, Time: row.Time("date"), Body: &orderv1.PayOrder{}})
	}

	return commands, nil
}
