//go:build integration || full

package sales_test

import (
	"errors"
	"net/url"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func paid(amount, currency string, units int32) *orderv1.OrderPaid {
	return &orderv1.OrderPaid{Total: &typev1.Money{Amount: amount, Currency: currency}, Units: units}
}

func TestDailySales(t *testing.T) {
	testmode.RequireServers(t)
	model := projectiontest.Given(t, sales.Daily).
		When("o-1", &orderv1.OrderPlaced{}, paid("7", "USD", 7), &orderv1.OrderShipped{}).
		When("o-2", paid("0.5", "EUR", 1)).
		When("o-3", paid("11.77", "USD", 2)).
		Then("SELECT day::text, currency, orders, units, revenue_cents FROM daily_sales", "2026-01-01, EUR, 1, 1, 50",
			"2026-01-01, USD, 2, 9, 1877")

	runQuery := func(params string) (days sales.Days, err error) {
		values, _ := url.ParseQuery(params)
		err = pgx.BeginFunc(t.Context(), model.Pool(), func(tx pgx.Tx) error {
			days, err = sales.ByDay.Handle(t.Context(), &query.Request{Tx: tx, Params: values})
			return err
		})
		return days, err
	}
	want := []sales.Day{
		{"2026-01-01", 1, 1, sales.Money{"0.50", "EUR"}},
		{"2026-01-01", 2, 9, sales.Money{"18.77", "USD"}},
	}
	for params, want := range map[string][]sales.Day{
		"":                              want,
		"from=2026-01-01&to=2026-01-01": want,
		"from=2026-01-02":               {},
		"to=2025-12-31":                 {},
	} {
		if got, err := runQuery(params); err != nil || !cmp.Equal(want, got.Items) {
			t.Errorf("%q: %v, %v", params, got, err)
		}
	}

	for _, params := range []string{"from=", "to=yesterday", "from=2026-01-01T00:00:00Z"} {
		if _, err := runQuery(params); !errors.Is(err, event.ErrMalformed) {
			t.Errorf("%q: %v", params, err)
		}
	}
}
