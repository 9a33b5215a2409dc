package depot

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// Ledgers is the aggregate type of accounts. Each customer has one stream for each month.
var Ledgers = decider.New[*depotv1.Ledger]("ledger",
	decider.Handle(charge), decider.Apply(charged),
	decider.Handle(reverse), decider.Apply(reversed),

	decider.Handle(closeLedger), decider.Apply(closed),
	decider.Handle(carryOver, decider.Internal), decider.Apply(carriedOver),
)

func charge(c decider.CommandInfo, s *depotv1.Ledger, cmd *depotv1.Charge) (decider.Events, error) {
	if s.Closed {
		return nil, event.Reject("ledger_closed", "ledger %s is closed", c.Stream)
	}
	if _, exists := s.Charges[cmd.Id]; exists {
		return nil, event.Reject("charge_exists", "charge %s exists already", cmd.Id)
	}

	return decider.Events{&depotv1.Charged{Id: cmd.Id, Cents: cmd.Cents}}, nil
}

func charged(s *depotv1.Ledger, e *depotv1.Charged) {
	if s.Charges == nil {
		s.Charges = map[string]int64{}
	}

	s.Charges[e.Id] = e.Cents
	s.BalanceCents += e.Cents
}

func reverse(_ decider.CommandInfo, s *depotv1.Ledger, cmd *depotv1.Reverse) (decider.Events, error) {
	cents, exists := s.Charges[cmd.Charge]
	if !exists {
		return nil, event.Reject("charge_unknown", "there is no charge %s to reverse", cmd.Charge)
	}

	return decider.Events{&depotv1.ChargeReversed{Charge: cmd.Charge, Cents: cents, Reason: cmd.Reason}}, nil
}

func reversed(s *depotv1.Ledger, e *depotv1.ChargeReversed) {
	delete(s.Charges, e.Charge)
	s.BalanceCents -= e.Cents
}

func closeLedger(c decider.CommandInfo, s *depotv1.Ledger, cmd *depotv1.Close) (decider.Events, error) {
	if s.Closed {
		return nil, nil // closing twice carries nothing over
	}
	if event.StreamID(cmd.Next) == c.Stream {
		return nil, event.Reject("next_invalid", "a ledger cannot follow itself")
	}

	return decider.Events{&depotv1.Closed{Next: cmd.Next, BalanceCents: s.BalanceCents}}, nil
}

func closed(s *depotv1.Ledger, _ *depotv1.Closed) {
	s.Closed = true
	s.Charges = nil // no decision needs them any more
}

// CarryOver is the reactor that moves a closing balance to the next month.
var CarryOver = reactor.Spec{Name: "carry_over", BeginAt: consumers.Start, On: []reactor.Handler{
	reactor.Handle(func(e *event.Recorded, closed *depotv1.Closed) (event.StreamID, *depotv1.CarryOver) {
		return event.StreamID(closed.Next), &depotv1.CarryOver{From: string(e.Stream), Cents: closed.BalanceCents}
	}),
}}

func carryOver(c decider.CommandInfo, s *depotv1.Ledger, cmd *depotv1.CarryOver) (decider.Events, error) {
	if slices.Contains(s.CarriedFrom, cmd.From) { // the command was repeated
		return nil, nil
	}
	if s.Closed {
		return nil, event.Reject("ledger_closed", "ledger %s is closed", c.Stream)
	}

	return decider.Events{&depotv1.CarriedOver{From: cmd.From, Cents: cmd.Cents}}, nil
}

func carriedOver(s *depotv1.Ledger, e *depotv1.CarriedOver) {
	s.BalanceCents += e.Cents
	s.CarriedFrom = append(s.CarriedFrom, e.From)
}
