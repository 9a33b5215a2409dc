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

// MonthlyFees returns the schedule that charges every wallet of every organisation on the first day of each month.
func MonthlyFees() cqrsflow.Part {
	return schedule.Part(schedule.Spec{Name: "fees", Cron: "0 2 1 * *", Location: "Europe/Berlin", Run: chargeFees})
}

// chargeFees takes the month from the occurrence, not from the clock, because a run may be late. If it fails half-way,
// it is called again, and the wallets that it has already charged ignore the command.
func chargeFees(ctx context.Context, app *cqrsflow.App, at time.Time) error {
	client, err := cqrsflow.Client(app, Wallets)
	if err != nil {
		return err
	}

	reader := cqrsflow.Read(app, Wallets)
	organisations, err := reader.Tenants(ctx)
	if err != nil {
		return err
	}

	command := &schoolv1.ChargeFee{Month: at.Format("2006-01")}
	for _, organisation := range organisations {
		ctx := principal.WithTenant(ctx, organisation)
		for wallet, err := range reader.List(ctx) {
			if err != nil {
				return err
			}

			if _, err := client.Do(ctx, wallet.ID, command); err != nil {
				return err
			}
		}
	}

	return nil
}

// chargeFee charges each month once. Months arrive in order, because occurrences do.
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
