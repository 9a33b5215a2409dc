package main

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// accounts have no rule against repetitions, so a command that is carried out twice appends its event twice.
var accounts = accountSteps.With(decider.Transaction(transfer))

var accountSteps = decider.New[*bankv1.Account]("account", accountOptions()...)

func accountOptions() []decider.Option {
	options := []decider.Option{
		decider.Version(uint32(version(bank.DeciderVersionEnv))),
		boundary(),
		decider.Records[*bankv1.Debited](),
		decider.Handle(credit, decider.Internal),
		decider.Handle(adjust),
		// Both variants decide alike, so that one model of the balances applies to all accounts.
		decider.BaseVariant(bank.Control),
		decider.Variant(bank.Candidate, decider.Handle(adjust)),
		decider.Apply(func(s *bankv1.Account, e *bankv1.Debited) { s.Balance -= e.Amount }),
		decider.Apply(func(s *bankv1.Account, e *bankv1.Credited) { s.Balance += e.Amount }),
	}
	if !isSecondBuild() {
		return options
	}

	return append(options,
		decider.Handle(reward),
		decider.Apply(func(s *bankv1.Account, _ *bankv1.Rewarded) { s.Rewards++ }))
}

func transfer(tx *decider.Tx, cmd *bankv1.Transfer) error {
	if payer, _ := accountSteps.Read(tx, tx.Stream); payer.Balance < cmd.Amount {
		return event.Reject("insufficient_funds", "the balance is less than %d", cmd.Amount)
	}

	withdrawal := &bankv1.Debited{Ref: cmd.Ref, To: cmd.To, Amount: cmd.Amount}
	if _, err := accountSteps.Do(tx, tx.Stream, withdrawal); err != nil {
		return err
	}

	_, err := accountSteps.Do(tx, event.StreamID(cmd.To), &bankv1.Credit{Ref: cmd.Ref + "/in", Amount: cmd.Amount})
	return err
}

func credit(c decider.CommandInfo, s *bankv1.Account, cmd *bankv1.Credit) (decider.Events, error) {
	if hasDefect(c.Tenant, c.Stream) {
		panic("the test has switched on a defect")
	}

	return creditIfCovered(c, s, cmd)
}

func adjust(c decider.CommandInfo, s *bankv1.Account, cmd *bankv1.Adjust) (decider.Events, error) {
	return creditIfCovered(c, s, &bankv1.Credit{Ref: cmd.Ref, Amount: cmd.Amount})
}

func creditIfCovered(c decider.CommandInfo, s *bankv1.Account, cmd *bankv1.Credit) (decider.Events, error) {
	if s.Balance+cmd.Amount < 0 {
		return nil, event.Reject("insufficient_funds", bank.OverdraftFormat, cmd.Ref, -cmd.Amount, c.Stream)
	}

	return decider.Events{&bankv1.Credited{Ref: cmd.Ref, Amount: cmd.Amount, Person: cmd.Person}}, nil
}

func reward(_ decider.CommandInfo, _ *bankv1.Account, cmd *bankv1.Reward) (decider.Events, error) {
	return decider.Events{&bankv1.Rewarded{Ref: cmd.Ref}}, nil
}
