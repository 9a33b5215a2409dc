package school

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// maxBalance is the most that a wallet can hold, in cents.
const maxBalance = 1_000_000_000

var wallets = decider.New[*schoolv1.Wallet]("wallet", boundary, decider.OwnedByID(),
	decider.Handle(openWallet, decider.Example(`{"balance": 10000}`)),
	decider.Handle(debit, decider.Step), decider.Handle(credit, decider.Step),
	decider.Handle(topUp), decider.Apply(toppedUp),
	decider.Handle(chargeFee, decider.Example(`{"month": "2026-03"}`)), decider.Apply(feeCharged),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.WalletOpened) { s.Balance = e.Balance }),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Debited) { s.Balance -= e.Amount }),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Credited) { s.Balance += e.Amount }))

// Wallets are the targets of transfers, exchanges and payments: POST /v1/wallets/{id}/transfer.
var Wallets = wallets.With(
	decider.Transaction(transfer), decider.Transaction(exchange), decider.Transaction(receivePayment))

func transfer(tx *decider.Tx, cmd *schoolv1.Transfer) error {
	if _, err := wallets.Do(tx, tx.Stream, &schoolv1.Debit{Amount: cmd.Amount}); err != nil {
		return err
	}

	_, err := wallets.Do(tx, event.StreamID(cmd.To), &schoolv1.Credit{Amount: cmd.Amount})
	return err
}

func openWallet(c decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.OpenWallet) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("wallet_exists", "wallet %s exists already", c.Stream)
	}

	return decider.Events{&schoolv1.WalletOpened{Balance: cmd.Balance}}, nil
}

func debit(c decider.CommandInfo, s *schoolv1.Wallet, cmd *schoolv1.Debit) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case s.Balance < cmd.Amount:
		return nil, event.Reject("insufficient_credit", "wallet %s has less than %d", c.Stream, cmd.Amount)
	}

	return decider.Events{&schoolv1.Debited{Amount: cmd.Amount}}, nil
}

func credit(c decider.CommandInfo, s *schoolv1.Wallet, cmd *schoolv1.Credit) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case s.Balance > maxBalance-cmd.Amount:
		return nil, event.Reject("wallet_full", "wallet %s cannot take that much", c.Stream)
	}

	return decider.Events{&schoolv1.Credited{Amount: cmd.Amount}}, nil
}
