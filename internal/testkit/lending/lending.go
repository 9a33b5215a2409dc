// Package lending is a test program with a saga and two deadlines. A loan collects an instalment from its account each
// month. If that bounces, the loan adds it to its arrears, and reminds the customer after ten days.
package lending

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
)

// MaxReactions is the limit of the saga.
const MaxReactions = 4

// Parts returns the aggregates and the saga. loanOptions can add variants.
func Parts(loanOptions ...decider.Option) []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Accounts, cqrsflow.List("cents")),
		cqrsflow.Aggregate(Loans.With(loanOptions...), cqrsflow.List(),
			cqrsflow.Deadline("next_review", &lendingv1.Review{}, cqrsflow.DueTime),
			cqrsflow.Deadline("remind_at", &lendingv1.Remind{}, cqrsflow.FiringTime)),
		reactor.Part(saga),
	}
}

// Accounts has a unique field, a transaction, a refusal and deletions.
var Accounts = accounts.With(decider.Transaction(transfer))

var accounts = decider.New[*lendingv1.Account]("account",
	decider.Boundary("bank"), decider.Unique("iban"), decider.Deletable(),
	decider.Handle(open), decider.Handle(book), decider.Handle(collect), decider.Handle(relay),
	decider.Handle(func(decider.CommandInfo, *lendingv1.Account, *lendingv1.Close) (decider.Events, error) {
		return decider.Events{decider.Delete()}, nil
	}),
	decider.Apply(func(s *lendingv1.Account, e *lendingv1.Opened) { s.Iban = e.Iban }),
	decider.Apply(func(s *lendingv1.Account, e *lendingv1.Booked) { s.Cents += e.Cents }),
	decider.Refusal[*lendingv1.Bounced](),
	decider.Ignore[*lendingv1.Relayed]())

func open(c decider.CommandInfo, _ *lendingv1.Account, cmd *lendingv1.Open) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("account_exists", "the account %s exists", c.Stream)
	}

	return decider.Events{&lendingv1.Opened{Iban: cmd.Iban}}, nil
}

func book(c decider.CommandInfo, s *lendingv1.Account, cmd *lendingv1.Book) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, event.Reject("account_unknown", "there is no account %s", c.Stream)
	case s.Cents+cmd.Cents < 0:
		return nil, event.Reject("low_balance", "the account %s has too little", c.Stream)
	}

	return decider.Events{&lendingv1.Booked{Cents: cmd.Cents}}, nil
}

func collect(_ decider.CommandInfo, s *lendingv1.Account, cmd *lendingv1.Collect) (decider.Events, error) {
	if s.Cents < cmd.Cents {
		return decider.Events{&lendingv1.Bounced{Loan: cmd.Loan, Cents: cmd.Cents}}, nil
	}

	return decider.Events{&lendingv1.Booked{Cents: -cmd.Cents}}, nil
}

func relay(_ decider.CommandInfo, _ *lendingv1.Account, cmd *lendingv1.Relay) (decider.Events, error) {
	return decider.Events{&lendingv1.Relayed{Hops: cmd.Hops}}, nil
}

func transfer(tx *decider.Tx, cmd *lendingv1.Transfer) error {
	if _, err := accounts.Do(tx, tx.Stream, &lendingv1.Book{Cents: -cmd.Cents}); err != nil {
		return err
	}

	_, err := accounts.Do(tx, event.StreamID(cmd.To), &lendingv1.Book{Cents: cmd.Cents})
	return err
}

// Loans has the deadlines.
var Loans = decider.New[*lendingv1.Loan]("loan",
	decider.Handle(grant),
	decider.Handle(review, decider.Internal),
	decider.Handle(addArrears, decider.Internal),
	decider.Handle(func(decider.CommandInfo, *lendingv1.Loan, *lendingv1.Remind) (decider.Events, error) {
		return decider.Events{&lendingv1.Reminded{}}, nil
	}, decider.Internal),
	decider.Apply(func(s *lendingv1.Loan, e *lendingv1.Granted) {
		s.Account = e.Account
		s.Instalment = e.Instalment
		s.MonthsLeft = e.Months
		s.NextReview = e.NextReview
	}),
	decider.Apply(func(s *lendingv1.Loan, e *lendingv1.InstalmentDue) {
		s.MonthsLeft--
		s.NextReview = e.NextReview
	}),
	decider.Apply(func(s *lendingv1.Loan, e *lendingv1.ArrearsAdded) {
		s.Arrears += e.Cents
		s.RemindAt = e.RemindAt
	}),
	decider.Apply(func(s *lendingv1.Loan, _ *lendingv1.Reminded) { s.RemindAt = nil }))

func grant(c decider.CommandInfo, _ *lendingv1.Loan, cmd *lendingv1.Grant) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("loan_exists", "the loan %s exists", c.Stream)
	}

	return decider.Events{&lendingv1.Granted{
		Account: cmd.Account, Instalment: cmd.Instalment, Months: cmd.Months,
		NextReview: timestamppb.New(c.Time.AddDate(0, 1, 0)),
	}}, nil
}

func review(c decider.CommandInfo, s *lendingv1.Loan, _ *lendingv1.Review) (decider.Events, error) {
	due := &lendingv1.InstalmentDue{Account: s.Account, Cents: s.Instalment}
	if s.MonthsLeft > 1 {
		due.NextReview = timestamppb.New(c.Time.AddDate(0, 1, 0))
	}

	return decider.Events{due}, nil
}

func addArrears(c decider.CommandInfo, _ *lendingv1.Loan, cmd *lendingv1.AddArrears) (decider.Events, error) {
	if c.Version == 0 {
		return nil, event.Reject("loan_unknown", "there is no loan %s", c.Stream)
	}

	remindAt := timestamppb.New(c.Time.AddDate(0, 0, 10))
	return decider.Events{&lendingv1.ArrearsAdded{Cents: cmd.Cents, RemindAt: remindAt}}, nil
}

var saga = reactor.Spec{Name: "saga", BeginAt: consumers.Start, MaxReactions: MaxReactions, On: []reactor.Handler{
	reactor.Handle(func(e *event.Recorded, due *lendingv1.InstalmentDue) (event.StreamID, *lendingv1.Collect) {
		return event.StreamID(due.Account), &lendingv1.Collect{Loan: string(e.Stream), Cents: due.Cents}
	}),
	reactor.Handle(func(_ *event.Recorded, bounced *lendingv1.Bounced) (event.StreamID, *lendingv1.AddArrears) {
		return event.StreamID(bounced.Loan), &lendingv1.AddArrears{Cents: bounced.Cents}
	}),
	reactor.Handle(func(e *event.Recorded, relayed *lendingv1.Relayed) (event.StreamID, *lendingv1.Relay) {
		if relayed.Hops == 0 {
			return e.Stream, nil
		}

		return e.Stream, &lendingv1.Relay{Hops: relayed.Hops - 1}
	}),
}}
