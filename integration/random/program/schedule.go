package main

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// interest credits an account of each tenant every minute.
func interest() cqrsflow.Part {
	return schedule.Part(schedule.Spec{Name: "interest", Cron: "* * * * *", Location: "UTC", Run: payInterest})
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
