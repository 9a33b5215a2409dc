// Command program has wallets in a keyed boundary, and a transaction that moves money between two of them.
package main

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

var wallets = decider.New[*schoolv1.Wallet]("wallet", decider.KeyedBoundary("bank"), decider.NoCreationEvent(),
	decider.Records[*schoolv1.Debited](),
	decider.Records[*schoolv1.Credited](),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Debited) { s.Balance -= e.Amount }),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Credited) { s.Balance += e.Amount }))

func transfer(tx *decider.Tx, cmd *schoolv1.Transfer) error {
	if _, err := wallets.Do(tx, tx.Stream, &schoolv1.Debited{Amount: cmd.Amount}); err != nil {
		return err
	}

	_, err := wallets.Do(tx, event.StreamID(cmd.To), &schoolv1.Credited{Amount: cmd.Amount})
	return err
}

func main() { cli.Main(cqrsflow.Aggregate(wallets.With(decider.Transaction(transfer)))) }
