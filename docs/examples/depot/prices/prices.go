// Package prices is the public query of the guide docs/guides/routes.md.
package prices

import (
	"context"
	"embed"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/query"
)

//go:embed *.sql
var migrations embed.FS

// Projection contains only public data, so that Policy reveals nothing about single parcels.
var Projection = projection.Spec{
	Name: "prices", SchemaVersion: 1, Migrations: migrations,
	On: []projection.Handler{
		projection.On(func(q *pgx.Batch, _ *event.Recorded, booked *depotv1.Booked) {
			q.Queue(`INSERT INTO prices (zone, cents) VALUES ($1, $2)
				ON CONFLICT (zone) DO UPDATE SET cents = least(prices.cents, excluded.cents)`,
				booked.Zone, booked.PriceCents)
		}),
	},
}

// Query returns the lowest price at which a parcel has been booked in each zone, in cents.
var Query = query.Spec[map[string]int]{
	Path: "/v1/prices", Model: "prices", Summary: "Get the lowest price of each zone.",
	Public: true,
	Handle: func(ctx context.Context, r *query.Request) (cents map[string]int, err error) {
		err = r.Tx.QueryRow(ctx, `SELECT coalesce(json_object_agg(zone, cents), '{}') FROM prices`).Scan(&cents)
		return cents, err
	},
}

// Policy lets everybody read the prices, with or without credentials.
var Policy = cqrsflow.Policies(`@id("public-prices")
permit (principal, action == Action::"prices.read", resource);`)
