// Package sales contains the projection of the sales of each day, and its query.
package sales

import (
	"context"
	"embed"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

//go:embed *.sql
var tables embed.FS

// Daily is the projection of paid orders by day and currency. Each partition updates separate rows, so partitions can
// be applied in parallel.
var Daily = projection.Spec{
	Name:          "daily_sales",
	SchemaVersion: 1,
	Migrations:    tables,
	Parallel:      true,
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, paid *orderv1.OrderPaid) {
			q.Queue(`INSERT INTO partition_sales AS s (day, currency, partition, orders, units, revenue_cents)
			VALUES ($1::timestamp::date, $2, $3, 1, $4, (100 * $5::text::numeric)::bigint)
			ON CONFLICT (day, currency, partition) DO UPDATE
			SET orders = s.orders + 1, units = s.units + excluded.units,
				revenue_cents = s.revenue_cents + excluded.revenue_cents`,
				e.Time.UTC(), paid.GetTotal().GetCurrency(), e.Partition, paid.GetUnits(), paid.GetTotal().GetAmount())
		}),
	},
}

// Day summarizes the orders that were paid on a day in one currency.
type Day struct {
	Date    string `json:"date" format:"date"`
	Orders  int64  `json:"orders"`
	Units   int64  `json:"units"`
	Revenue Money  `json:"revenue"`
}

// Money is an amount in one currency.
type Money struct {
	Amount   string `json:"amount"`
	Currency string `json:"currency"`
}

// Days is the response of ByDay.
type Days struct {
	Items []Day `json:"items" doc:"By date and currency. Days without sales are left out."`
}

// ByDay is the query for the sales of a range of days.
var ByDay = query.Spec[Days]{
	Path: "/v1/sales/daily", Model: Daily.Name, Summary: "Get paid orders by the day on which they were paid, in UTC.",
	Params: map[string]string{"from": "First day, such as 1997-01-31.", "to": "Last day, inclusive."},
	Handle: func(ctx context.Context, r *query.Request) (Days, error) {
		from, err := dateParam(r, "from", "0001-01-01")
		if err != nil {
			return Days{}, err
		}

		to, err := dateParam(r, "to", "9999-12-31")
		if err != nil {
			return Days{}, err
		}

		// If Query fails, pgx returns the error when the rows are collected.
		rows, _ := r.Tx.Query(ctx,
			`SELECT day::text, orders, units, revenue_cents, currency FROM daily_sales
			WHERE day BETWEEN $1 AND $2 ORDER BY day, currency`, from, to)
		items, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (d Day, err error) {
			var cents int64
			err = row.Scan(&d.Date, &d.Orders, &d.Units, &cents, &d.Revenue.Currency)
			d.Revenue.Amount = money.Format(cents)
			return d, err
		})
		return Days{items}, err
	},
}

// dateParam parses the date in a request parameter, or fallback if the parameter is missing.
func dateParam(r *query.Request, name, fallback string) (time.Time, error) {
	text := fallback
	if r.Params.Has(name) {
		text = r.Params.Get(name)
	}

	date, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return date, fmt.Errorf("%w: %s: %.40q is not a date such as 1997-01-31", event.ErrMalformed, name, text)
	}

	return date, nil
}
