// Package desk adds a projection, a query, a reactor and policies to the tickets of a help desk.
package desk

import (
	"context"
	"embed"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"

	ticketv1 "example.com/shop/ticket/v1"
)

//go:embed *.sql
var tables embed.FS

// Policies contains the Cedar policies for tickets and for the query.
//
//go:embed desk.cedar
var Policies string

// OpenTickets is a projection that counts each customer's open tickets.
var OpenTickets = projection.Spec{
	// raise SchemaVersion when the tables or the statements change
	Name: "open_tickets", SchemaVersion: 1, Migrations: tables,
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, opened *ticketv1.Opened) {
			var until *time.Time // null
			if opened.GetUntil() != nil {
				until = new(opened.GetUntil().AsTime())
			}

			q.Queue(`INSERT INTO open_ticket (id, customer, until) VALUES ($1, $2, $3)`,
				string(e.Stream), opened.GetCustomer(), until)
		}),
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *ticketv1.Closed) {
			q.Queue(`DELETE FROM open_ticket WHERE id = $1`, string(e.Stream))
		}),
	},
}

// Customer is a customer with open tickets.
type Customer struct {
	Customer string `json:"customer"`
	Tickets  int64  `json:"tickets" doc:"Number of open tickets."`
	// Until is nil if no ticket has a deadline.
	Until *time.Time `json:"until" doc:"When the next of them is closed."`
}

// Customers is the response of Busiest.
type Customers struct {
	Items []Customer `json:"items"`
}

// Busiest is a query for the customers with the most open tickets.
var Busiest = query.Spec[Customers]{
	Path: "/v1/open-tickets", Model: OpenTickets.Name, Summary: "List the customers with the most open tickets.",
	Handle: func(ctx context.Context, r *query.Request) (c Customers, err error) {
		rows, _ := r.Tx.Query(ctx,
			`SELECT customer, tickets, until FROM open_tickets ORDER BY tickets DESC, customer LIMIT 100`)
		c.Items, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Customer])
		return c, err
	},
}
