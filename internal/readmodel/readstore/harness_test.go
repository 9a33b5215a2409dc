package readstore_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"

	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"

	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

var start = time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)

func day(n int) time.Time { return start.AddDate(0, 0, n) }

func usd(amount string) *typev1.Money { return &typev1.Money{Amount: amount, Currency: "USD"} }

func place(customer, total string) *orderv1.PlaceOrder {
	return &orderv1.PlaceOrder{
		Customer: customer,
		Lines:    []*orderv1.Line{{Sku: "cd", Name: "CD", Quantity: 2, Total: usd(total)}},
	}
}

func purchase(order string, units int32, money *typev1.Money, at time.Time) *customerv1.RecordPurchase {
	return &customerv1.RecordPurchase{Order: order, Total: money, Units: units, PurchasedAt: timestamppb.New(at)}
}

func side(t *testing.T) (*enginetest.Side, pg.DB) {
	t.Helper()
	s := enginetest.New(t)
	return s, s.Pool()
}

// ordersModel is the read model of the shop's orders.
var ordersModel = readstore.Model{Name: "orders", Aggregates: []string{"order"}}

func ordersOf(t *testing.T, pool pg.DB) *readstore.States {
	t.Helper()
	return readstore.NewStates(pool, enginetest.List(t, "order"))
}

// pages reads all pages of a list and returns the IDs.
func pages(t *testing.T, next func(cursor string) (ids []string, following string, err error)) []string {
	t.Helper()
	var all []string
	for cursor, n := "", 0; ; n++ {
		ids, c, err := next(cursor)
		if err != nil {
			t.Fatal(err)
		}

		all = append(all, ids...)
		cursor = c
		if cursor == "" {
			return all
		}
		if n > 1000 {
			t.Fatal("the list has no end")
		}
	}
}
