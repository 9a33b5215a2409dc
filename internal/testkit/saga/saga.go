// Package saga is a test program in which a transfer between two purses is a saga: the payer's event causes a credit to
// the payee.
package saga

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// If Parts is called with faulty set to true, the reactor panics on a transfer of PoisonEventAmount, and the purse
// panics on a credit of PoisonCommandAmount. The event or the command is then dead-lettered.
const (
	PoisonEventAmount   = 13
	PoisonCommandAmount = 17
)

// Parts returns the parts of the program. The options apply to the aggregate "purse". A credit to a purse that is not
// open is rejected. Opening a purse again does nothing.
func Parts(faulty bool, options ...decider.Option) []cqrsflow.Part {
	return PartsNamed("purse", faulty, options...)
}

// PartsNamed is like Parts, but gives the aggregate type another name.
func PartsNamed(name string, faulty bool, options ...decider.Option) []cqrsflow.Part {
	purses := decider.New[*schoolv1.Wallet](name, append(options,
		decider.Handle(func(
			c decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.OpenWallet,
		) (decider.Events, error) {
			if c.Version > 0 {
				return nil, nil
			}

			return decider.Events{&schoolv1.WalletOpened{Balance: cmd.Balance}}, nil
		}),
		decider.Handle(func(_ decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.Transfer) (decider.Events, error) {
			return decider.Events{&schoolv1.Debited{Amount: cmd.Amount}, cmd}, nil
		}),
		decider.Handle(func(c decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.Credit) (decider.Events, error) {
			if faulty && cmd.Amount == PoisonCommandAmount {
				panic("a fault")
			}
			if c.Version == 0 {
				return nil, event.Reject("purse_unknown", "it is not open")
			}

			return decider.Events{&schoolv1.Credited{Amount: cmd.Amount}}, nil
		}),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.WalletOpened) { s.Balance = e.Balance }),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Debited) { s.Balance -= e.Amount }),
		decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Credited) { s.Balance += e.Amount }),
		decider.Ignore[*schoolv1.Transfer]())...)
	return []cqrsflow.Part{
		cqrsflow.Aggregate(purses),
		reactor.Part(reactor.Spec{Name: "credits", BeginAt: consumers.Start, On: []reactor.Handler{
			reactor.Handle(func(_ *event.Recorded, t *schoolv1.Transfer) (event.StreamID, *schoolv1.Credit) {
				if faulty && t.Amount == PoisonEventAmount {
					panic("a fault")
				}

				return event.StreamID(t.To), &schoolv1.Credit{Amount: t.Amount}
			}),
		}}),
	}
}
