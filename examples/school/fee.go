package school

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event/principal"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// monthlyFee is the price of a wallet for one month, in cents.
const monthlyFee = 100

// MonthlyFees returns the schedule that charges every wallet of every organisation at the start of each month.
func MonthlyFees() cqrsflow.Part {
	run := func(ctx context.Context, app *cqrsflow.App, period time.Time) error {
		return ChargeFees(ctx, app, period.Format("2006-01"))
	}
	return schedule.Part(schedule.Spec{Name: "fees", Cron: "@monthly", Zone: "UTC", Run: run})
}

// ChargeFees charges the wallets that have not paid for a month, such as "2026-03".
func ChargeFees(ctx context.Context, app *cqrsflow.App, month string) error {
	client, err := cqrsflow.Client(app, Wallets)
	if err != nil {
		return err
	}

	reader := cqrsflow.Read(app, Wallets)
	organisations, err := reader.Tenants(ctx)
	if err != nil {
		return err
	}

	command := &schoolv1.ChargeFee{Month: month}
	for _, organisation := range organisations {
		ctx := principal.WithTenant(ctx, organisation)
		for wallet, err := range reader.List(ctx) {
			if err != nil {
				return err
			}

			if wallet.State.ChargedMonth >= month {
				continue
			}

			if _, err := client.Do(ctx, wallet.ID, command); err != nil {
				return err
			}
		}
	}

	return nil
}

// chargeFee charges each month once. It ignores a month that is earlier than the last one charged.
func chargeFee(c decider.CommandInfo, s *schoolv1.Wallet, cmd *schoolv1.ChargeFee) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case cmd.Month <= s.ChargedMonth:
		return nil, nil
	}

	return decider.Events{&schoolv1.FeeCharged{Month: cmd.Month, Amount: min(monthlyFee, s.Balance)}}, nil
}

func feeCharged(s *schoolv1.Wallet, e *schoolv1.FeeCharged) {
	s.Balance -= e.Amount
	s.ChargedMonth = e.Month
}
