// Command parts is the sample school with every kind of custom code, for the test of the chart. The worker opens a
// wallet of the organisation "acme", which shows that it has run.
package main

import (
	"context"
	"errors"
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/gateway"
)

func main() {
	worker := cqrsflow.Worker("opener", func(ctx context.Context, app *cqrsflow.App) error {
		return openWallet(ctx, app, "of-worker")
	})
	webhook := school.CardWebhook(os.Getenv("SCHOOL_CARD_SECRET"))
	cli.Main(append(school.Parts(), gateway.Part(), console.Part(), webhook, worker)...)
}

// openWallet opens a wallet, unless it exists.
func openWallet(ctx context.Context, app *cqrsflow.App, id event.StreamID) error {
	wallets, err := cqrsflow.Client(app, school.Wallets)
	if err != nil {
		return err
	}

	_, err = wallets.Do(principal.WithTenant(ctx, "acme"), id, &schoolv1.OpenWallet{})
	if _, exists := errors.AsType[*event.Rejection](err); exists {
		return nil
	}

	return err
}
