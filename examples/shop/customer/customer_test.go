package customer_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

var update = flag.Bool("update", false, "write golden files")

type command = decidertest.Command

func day(n int) *timestamppb.Timestamp {
	return timestamppb.New(time.Date(1997, 1, n, 0, 0, 0, 0, time.UTC))
}

func amount(s, currency string) *typev1.Money { return &typev1.Money{Amount: s, Currency: currency} }

func record(id, order, total, currency string, units int32, on int) command {
	return command{
		CommandInfo: decider.CommandInfo{ID: id, Stream: "ann", Time: day(on).AsTime()},
		Body: &customerv1.RecordPurchase{
			Order:       order,
			Total:       amount(total, currency),
			Units:       units,
			PurchasedAt: day(on),
		},
	}
}

func recorded(order, total, currency string, units int32, on int) *customerv1.PurchaseRecorded {
	return &customerv1.PurchaseRecorded{
		Order:       order,
		Total:       amount(total, currency),
		Units:       units,
		PurchasedAt: day(on),
	}
}

func given(t *testing.T, events ...proto.Message) *decidertest.Scenario[*customerv1.CustomerState] {
	t.Helper()
	return decidertest.Given(t, customer.Aggregate, events...)
}

func TestPurchases(t *testing.T) {
	// The purchases are sorted neither by time nor by order ID.
	given(t).
		WhenCommand(record("1", "order-5", "11.77", "USD", 1, 5)).Then(recorded("order-5", "11.77", "USD", 1, 5)).
		WhenCommand(record("2", "order-2", "3.5", "EUR", 2, 2)).Then(recorded("order-2", "3.50", "EUR", 2, 2)).
		WhenCommand(record("3", "order-9", "0.23", "USD", 3, 9)).Then(recorded("order-9", "0.23", "USD", 3, 9)).
		WhenCommand(record("4", "order-3", "0", "USD", 0, 3)).Then(recorded("order-3", "0.00", "USD", 0, 3)).
		ThenState(&customerv1.CustomerState{
			Orders: 4, Units: 6, Spent: []*typev1.Money{amount("12.00", "USD"), amount("3.50", "EUR")},
			FirstPurchase: day(2), LastPurchase: day(9), OrderIds: []string{"order-2", "order-3", "order-5", "order-9"},
		})
}

// The order's ID counts, not the command's: a restarted reactor uses new command IDs.
func TestOrderCountsOnce(t *testing.T) {
	s := given(t, recorded("order-5", "11.77", "USD", 1, 5))
	s.WhenCommand(record("1", "order-5", "11.77", "USD", 1, 5)).ThenNothing()
	s.WhenCommand(record("2", "order-5", "99.00", "EUR", 9, 9)).ThenNothing()
	s.WhenCommand(record("2", "order-50", "1.00", "USD", 1, 5)).Then(recorded("order-50", "1.00", "USD", 1, 5))
}

func TestTooMuch(t *testing.T) {
	rich := given(t, recorded("order-1", "92233720368547758.07", "USD", 1, 1))
	rich.WhenCommand(record("1", "order-2", "0.01", "USD", 1, 2)).ThenRejected(customer.CodeAmountTooLarge)
	rich.WhenCommand(record("1", "order-2", "0.01", "EUR", 1, 2)).Then(recorded("order-2", "0.01", "EUR", 1, 2))
	given(t).WhenCommand(record("1", "order-2", "92233720368547758.08", "USD", 1, 2)).
		ThenRejected(customer.CodeAmountTooLarge)
	// Evolve handles such a history all the same.
	given(t, recorded("order-1", "92233720368547758.07", "USD", 1, 1), recorded("order-2", "1.00", "USD", 1, 1)).
		ThenState(&customerv1.CustomerState{
			Orders:        2,
			Units:         2,
			Spent:         []*typev1.Money{amount("92233720368547758.07", "USD")},
			FirstPurchase: day(1),
			LastPurchase:  day(1),
			OrderIds:      []string{"order-1", "order-2"},
		})
}

// The laws of every decider, and one more: the state is the sum of the distinct orders.
func TestLaws(t *testing.T) {
	purchases := rapid.Custom(func(t *rapid.T) command {
		return record("", fmt.Sprint("order-", rapid.IntRange(1, 12).Draw(t, "order")),
			money.Format(rapid.Int64Range(0, 1_000_000).Draw(t, "cents")),
			rapid.SampledFrom([]string{"USD", "EUR", "CHF"}).Draw(t, "currency"),
			rapid.Int32Range(0, 100).Draw(t, "units"), rapid.IntRange(1, 31).Draw(t, "day"))
	})
	rapid.Check(t, func(t *rapid.T) {
		commands := rapid.SliceOfN(purchases, 0, 25).Draw(t, "commands")
		s := customer.Aggregate.Fold(decidertest.Laws(t, customer.Aggregate, commands...)...)
		first := map[string]*customerv1.RecordPurchase{}
		for _, c := range commands {
			body := c.Body.(*customerv1.RecordPurchase)
			if first[body.GetOrder()] == nil {
				first[body.GetOrder()] = body
			}
		}

		var units int64
		cents := map[string]int64{}
		for _, body := range first {
			n, err := money.Parse(body.GetTotal().GetAmount())
			if err != nil {
				t.Fatal(err)
			}

			cents[body.GetTotal().GetCurrency()] += n
			units += int64(body.GetUnits())
		}

		if int(s.GetOrders()) != len(first) || len(s.GetOrderIds()) != len(first) || s.GetUnits() != units ||
			!slices.IsSorted(s.GetOrderIds()) || len(s.GetSpent()) != len(cents) {
			t.Fatalf("%d orders, %d units and %d currencies gave %v", len(first), units, len(cents), s)
		}

		for _, m := range s.GetSpent() {
			if money.Format(cents[m.GetCurrency()]) != m.GetAmount() {
				t.Fatalf("%d cents gave %v", cents[m.GetCurrency()], m)
			}
		}
	})
}

func TestGoldenFolds(t *testing.T) {
	decidertest.GoldenFolds(t, "testdata/folds.json", *update, customer.Aggregate, map[string][]proto.Message{
		"two currencies": {
			recorded("order-5", "11.77", "USD", 1, 5),
			recorded("order-2", "3.50", "EUR", 2, 2),
			recorded("order-9", "0.23", "USD", 3, 9),
		},
		"empty": {&customerv1.PurchaseRecorded{}, recorded("order-5", "11.77", "USD", 1, 5)},
		"too much": {
			recorded("order-1", "92233720368547758.07", "USD", 1, 1),
			recorded("order-2", "1.00", "USD", 1, 1),
		},
	})
}
