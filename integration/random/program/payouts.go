package main

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// payouts are outside the boundary. A deadline closes them.
var payouts = decider.New[*bankv1.Payout]("payout",
	decider.Version(uint32(version(bank.DeciderVersionEnv))),
	decider.Deletable(),
	decider.Handle(order),
	decider.Handle(relink),
	decider.Handle(closePayout, decider.Internal),
	decider.Apply(ordered),
	decider.Apply(relinked),
	decider.Apply(func(s *bankv1.Payout, _ *bankv1.Closed) { s.ClosesAt = nil }))

func order(_ decider.CommandInfo, _ *bankv1.Payout, cmd *bankv1.Order) (decider.Events, error) {
	return decider.Events{&bankv1.Ordered{
		Ref: cmd.Ref, Account: cmd.Account, Payer: cmd.Payer, ClosesAt: cmd.ClosesAt, Lines: cmd.Lines,
	}}, nil
}

func ordered(s *bankv1.Payout, e *bankv1.Ordered) {
	s.Ref = e.Ref
	s.Account = e.Account
	s.Payer = e.Payer
	s.ClosesAt = e.ClosesAt
}

func relink(c decider.CommandInfo, _ *bankv1.Payout, cmd *bankv1.Relink) (decider.Events, error) {
	if c.Version == 0 {
		return nil, event.Reject("payout_unknown", "the payout has not been ordered")
	}

	return decider.Events{&bankv1.Relinked{Ref: cmd.Ref, PayerId: cmd.PayerId}}, nil
}

// relinked makes a common mistake: it moves the name to a subject that has no key for it.
func relinked(s *bankv1.Payout, e *bankv1.Relinked) {
	s.Payer = &bankv1.Person{Id: e.PayerId, Name: s.Payer.GetName()}
}

// closePayout erases the name that the refund still needs, and deletes some payouts.
func closePayout(_ decider.CommandInfo, s *bankv1.Payout, _ *bankv1.Close) (decider.Events, error) {
	closed := &bankv1.Closed{Ref: s.Ref, Account: s.Account, Payer: s.Payer}
	if bank.IsDeletedWhenClosed(s.Ref) {
		return decider.Events{closed, decider.Delete()}, nil
	}

	return decider.Events{closed, decider.ForgetAll()}, nil
}
