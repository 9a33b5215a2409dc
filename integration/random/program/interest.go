package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// interest credits an account of each tenant for every minute since the start of the test. Every process does that,
// and begins again after each start, so only the idempotency keys prevent a second credit.
func interest() cqrsflow.Part {
	return cqrsflow.Worker("interest", func(ctx context.Context, app *cqrsflow.App) error {
		next, err := time.Parse(time.RFC3339, os.Getenv(bank.InterestFromEnv))
		if err != nil {
			return err
		}

		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return nil
			case now := <-ticker.C:
				// A failed minute is repeated at the next tick, because a failing worker is called again only after
				// a pause of up to a minute.
				for !next.After(now) && payInterest(ctx, app, next) == nil {
					next = next.Add(time.Minute)
				}
			}
		}
	})
}

func payInterest(ctx context.Context, app *cqrsflow.App, at time.Time) error {
	for _, tenant := range bank.Tenants {
		ref := fmt.Sprintf("%s-interest-%d", tenant, at.Unix())
		if err := creditOnce(principal.WithTenant(ctx, tenant), app, bank.InterestAccount, ref); err != nil {
			return err
		}
	}

	return nil
}

// creditOnce credits one cent. A repetition with the same ref has no effect.
func creditOnce(ctx context.Context, app *cqrsflow.App, account event.StreamID, ref string) error {
	client, err := cqrsflow.Client(app, accounts)
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, account, &bankv1.Credit{Ref: ref, Amount: 1}, producer.WithIdempotencyKey(ref))
	return err
}
