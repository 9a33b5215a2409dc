package query_test

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/query"
)

// GET /v1/open-orders?customer=ada returns {"orders":["o-1"]}. cqrsflow.Query adds the query to an application.
func ExampleSpec() {
	type Orders struct {
		Orders []string `json:"orders" doc:"IDs of the orders."`
	}
	_ = query.Spec[Orders]{
		Path: "/v1/open-orders", Model: "open_orders", Summary: "List the open orders of a customer.",
		Params: map[string]string{"customer": "The customer's ID."},
		Handle: func(ctx context.Context, r *query.Request) (o Orders, err error) {
			rows, _ := r.Tx.Query(ctx, `SELECT id FROM open_orders WHERE customer = $1 ORDER BY id`,
				r.Params.Get("customer"))
			o.Orders, err = pgx.CollectRows(rows, pgx.RowTo[string])
			return o, err
		},
	}
}
