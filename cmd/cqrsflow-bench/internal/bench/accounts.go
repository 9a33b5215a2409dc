package bench

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// The accounts of the benchmark "ycsb" have the messages of the sample school's wallets. Any two accounts can be in one
// transfer, so all are in one consistency boundary.
var (
	accountSteps = decider.New[*schoolv1.Wallet]("account", decider.Boundary("bank"),
		decider.Handle(openAccount),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.WalletOpened) { s.Balance = e.Balance }),
		decider.Records[*schoolv1.Debited](),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Debited) { s.Balance -= e.Amount }),
		decider.Records[*schoolv1.Credited](),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Credited) { s.Balance += e.Amount }))

	accountAggregate = accountSteps.With(decider.Transaction(transferBetweenAccounts))
	accountType      = aggregates.MustTypeOf(accountAggregate)
)

func openAccount(c decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.OpenWallet) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("account_exists", "account %s exists already", c.Stream)
	}

	return decider.Events{&schoolv1.WalletOpened{Balance: cmd.Balance}}, nil
}

func transferBetweenAccounts(tx *decider.Tx, cmd *schoolv1.Transfer) error {
	debtor, err := accountSteps.Do(tx, tx.Stream, &schoolv1.Debited{Amount: cmd.Amount})
	if err != nil {
		return err
	}
	if debtor.Balance < 0 {
		return event.Reject("insufficient_credit", "account %s has less than %d", tx.Stream, cmd.Amount)
	}

	_, err = accountSteps.Do(tx, event.StreamID(cmd.To), &schoolv1.Credited{Amount: cmd.Amount})
	return err
}
