package main

import (
	"github.com/cqrsflow/cqrsflow/decider"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// cards have no rules of their own. Only the policies and the unique number can refuse a command.
var cards = decider.New[*bankv1.Card]("card",
	boundary(),
	unique("number"),
	decider.Relation("holder", (*bankv1.Card).GetHolder),
	decider.Assigns("holder", (*bankv1.Issue).GetHolder),
	decider.Handle(issue),
	decider.Handle(pay),
	decider.Handle(give),
	decider.Handle(cancel),
	decider.Apply(issued),
	decider.Apply(func(*bankv1.Card, *bankv1.Paid) {}),
	decider.Apply(func(s *bankv1.Card, e *bankv1.Given) { s.Holder = e.Holder }),
	decider.Apply(func(s *bankv1.Card, _ *bankv1.Cancelled) { s.Number = "" }))

// policies follow docs/guides/policies.md#relations and docs/guides/service-authentication.md.
const policies = `
@id("users-get-their-own-cards")
permit (principal is User, action == Action::"bank.v1.Issue", resource)
when { !resource.exists && context has holder && context.holder == principal };

@id("holders-use-their-cards")
permit (
  principal is User,
  action in [Action::"bank.v1.Pay", Action::"bank.v1.Give", Action::"bank.v1.Cancel"],
  resource
)
when { resource has holder && resource.holder == principal };

@id("users-read-their-own-statement")
permit (principal is User, action == Action::"statements.read", resource) when { resource.namesake == principal };

@id("billing-changes-accounts")
permit (principal == Service::"billing", action in Action::"account.commands", resource);
`

func issue(_ decider.CommandInfo, _ *bankv1.Card, cmd *bankv1.Issue) (decider.Events, error) {
	return decider.Events{&bankv1.Issued{Ref: cmd.Ref, Holder: cmd.Holder, Number: cmd.Number}}, nil
}

func issued(s *bankv1.Card, e *bankv1.Issued) {
	s.Holder = e.Holder
	s.Number = e.Number
}

func pay(_ decider.CommandInfo, _ *bankv1.Card, cmd *bankv1.Pay) (decider.Events, error) {
	return decider.Events{&bankv1.Paid{Ref: cmd.Ref, Account: cmd.Account, Amount: cmd.Amount}}, nil
}

func give(_ decider.CommandInfo, _ *bankv1.Card, cmd *bankv1.Give) (decider.Events, error) {
	return decider.Events{&bankv1.Given{Ref: cmd.Ref, Holder: cmd.Holder}}, nil
}

func cancel(_ decider.CommandInfo, _ *bankv1.Card, cmd *bankv1.Cancel) (decider.Events, error) {
	return decider.Events{&bankv1.Cancelled{Ref: cmd.Ref}}, nil
}
