package table_test

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	ledgerv1 "github.com/cqrsflow/cqrsflow/internal/testkit/ledger/v1"
)

func ExampleNew() {
	totals := table.New[*ledgerv1.Total]("totals", table.Key("day", "payee")).
		On(func(rows table.Rows[*ledgerv1.Total], _ *event.Recorded, e *ledgerv1.Booked) {
			rows.At(&ledgerv1.Total{Day: e.Day, Payee: e.Payee}).Cents += e.Cents
		})

	_ = table.Part(totals) // Pass the part to cli.Main.
	fmt.Println(totals.Name())
	// Output: totals
}

func ExampleOfEvents() {
	_ = table.OfEvents[*orderv1.OrderPaid]("payments", table.Index("units")) // Pass the part to cli.Main.
}
