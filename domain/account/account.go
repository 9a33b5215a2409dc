// Package account is the smallest aggregate that does something: an account that accepts deposits. Only tests use it,
// where the sample shop would be too much.
package account

import (
	"fmt"
	"math"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	benchv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/bench/v1"
)

// Name is the aggregate type.
const Name = "account"

// Fingerprint is the version of Evolve. Raise it whenever Evolve folds the same events into a different state.
const Fingerprint = 1

// StateSize is the size of a state's padding in bytes, chosen to resemble the state of an everyday aggregate.
const StateSize = 100

// CodeAmountTooLarge rejects a deposit that would make the balance overflow an int64.
const CodeAmountTooLarge = "amount_too_large"

// Decider is the aggregate. States and events share their padding, which nobody modifies.
var Decider = decider.Decider[*benchv1.Deposit, *benchv1.Deposited, *benchv1.AccountState]{
	Initial: func() *benchv1.AccountState { return &benchv1.AccountState{Padding: padding[:]} },
	Decide:  Decide,
	Evolve:  Evolve,
}

var padding [StateSize]byte

// Spec registers the aggregate. It has no public command.
func Spec(codec decider.Codec) decider.Spec[*benchv1.Deposit, *benchv1.Deposited, *benchv1.AccountState] {
	return decider.Spec[*benchv1.Deposit, *benchv1.Deposited, *benchv1.AccountState]{
		Name: Name, Plural: "accounts", Fingerprint: Fingerprint, Decider: Decider, Codec: codec,
		Commands: []decider.CommandType{{Type: "cqrsflow.bench.v1.Deposit", Name: "deposit", Summary: "Make a deposit."}},
		Events:   []string{"cqrsflow.bench.v1.Deposited"},
	}
}

// Decide accepts every deposit that does not overflow the balance.
func Decide(cmd decider.Command[*benchv1.Deposit], s *benchv1.AccountState) ([]*benchv1.Deposited, error) {
	amount := cmd.Body.GetAmount()
	switch {
	case amount < 0:
		return nil, fmt.Errorf("%w: the amount %d is negative", event.ErrInvalid, amount)
	case amount > math.MaxInt64-s.GetBalance():
		return nil, event.Reject(CodeAmountTooLarge, "the balance is %d; depositing %d more would overflow it", s.GetBalance(), amount)
	}
	return []*benchv1.Deposited{{Amount: amount, Version: int64(cmd.Version) + 1, Padding: cmd.Body.GetPadding()}}, nil
}

// Evolve returns a new state.
func Evolve(s *benchv1.AccountState, e *benchv1.Deposited) *benchv1.AccountState {
	return &benchv1.AccountState{Balance: s.GetBalance() + e.GetAmount(), Padding: s.GetPadding()}
}
