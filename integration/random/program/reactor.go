package main

import (
	"iter"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// payments copies the money and the names of payouts into accounts, and charges the payments of cards.
func payments() cqrsflow.Part {
	return reactor.Part(reactor.Spec{
		Name: bank.Reactor, BeginAt: consumers.Start,
		On: []reactor.Handler{reactor.OnEach(payLines), reactor.Handle(refund), reactor.Handle(charge)},
	})
}

// payLines skips lines without a name, so the positions of its commands depend on personal data.
func payLines(_ *event.Recorded, payout *bankv1.Ordered) iter.Seq2[event.StreamID, *bankv1.Credit] {
	return func(yield func(event.StreamID, *bankv1.Credit) bool) {
		for _, line := range payout.Lines {
			if line.Payee.GetName() == "" {
				continue
			}

			payment := &bankv1.Credit{Ref: line.Ref, Amount: line.Amount, Person: line.Payee}
			if !yield(event.StreamID(line.Account), payment) {
				return
			}
		}
	}
}

func refund(_ *event.Recorded, payout *bankv1.Closed) (event.StreamID, *bankv1.Credit) {
	return event.StreamID(payout.Account), &bankv1.Credit{Ref: payout.Ref + "/refund", Amount: 1, Person: payout.Payer}
}

func charge(_ *event.Recorded, payment *bankv1.Paid) (event.StreamID, *bankv1.Credit) {
	return event.StreamID(payment.Account), &bankv1.Credit{Ref: payment.Ref + "/charge", Amount: -payment.Amount}
}
