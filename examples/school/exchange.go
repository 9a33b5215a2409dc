package school

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Rates are the exchange rates, which all organisations share. They are outside the consistency boundary, so a
// transaction cannot read them.
var Rates = decider.New[*schoolv1.Rate]("rate", decider.Shared(),
	decider.Handle(func(_ decider.CommandInfo, _ *schoolv1.Rate, cmd *schoolv1.SetRate) (decider.Events, error) {
		return decider.Events{&schoolv1.RateSet{Cents: cmd.Cents}}, nil
	}),
	decider.Apply(func(s *schoolv1.Rate, e *schoolv1.RateSet) { s.Cents = e.Cents }))

// lookUpRate prepares an exchange. It runs before the decision, so it may do I/O. It could also call a bank's API.
func lookUpRate(ctx context.Context, _ event.StreamID, cmd *schoolv1.Exchange) error {
	rate, err := cqrsflow.Read(cqrsflow.FromContext(ctx), Rates).State(ctx, event.StreamID(cmd.Currency))
	if errors.Is(err, event.ErrNotFound) {
		return event.Reject("currency_unknown", "there is no exchange rate for %s", cmd.Currency)
	}
	if err != nil {
		return err
	}

	cmd.Rate = rate.State.Cents
	return nil
}

// exchange is pure: the rate is part of the command, and no caller can have chosen it.
func exchange(tx *decider.Tx, cmd *schoolv1.Exchange) error {
	_, err := wallets.Do(tx, tx.Stream, &schoolv1.Credit{Amount: cmd.Units * cmd.Rate})
	return err
}
