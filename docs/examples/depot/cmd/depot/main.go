// Command depot runs the parcel service of the how-to guides: go run ./docs/examples/depot/cmd/depot dev
//
// LINK_SECRET and WEBHOOK_SECRET contain its secrets. If OLD_DATABASE is set, new events are copied to that database.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
)

// prices contains the price of each zone, in cents. A real service would look them up in another system.
var prices = map[string]int32{"domestic": 490, "europe": 1390}

func main() {
	parts := depot.Parts(depot.Config{
		LinkSecret:    []byte(os.Getenv("LINK_SECRET")),
		WebhookSecret: []byte(os.Getenv("WEBHOOK_SECRET")),
		Tariffs:       price,
	})

	if url := os.Getenv("OLD_DATABASE"); url != "" {
		old, err := pgxpool.New(context.Background(), url)
		if err != nil {
			log.Fatal(err)
		}

		parts = append(parts, depot.WriteBack(old))
	}

	cli.Main(append(parts, accounts.Part(), gateway.Part(), embedded.Part())...)
}

func price(_ context.Context, zone string) (int32, error) {
	cents, exists := prices[zone]
	if !exists {
		return 0, depot.ErrNoZone
	}

	return cents, nil
}
