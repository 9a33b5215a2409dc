// Package account is a minimal aggregate: an account that accepts deposits. Only tests use it, where the sample shop
// would be too complex.
package account

import (
	"fmt"
	"math"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
)

// Name is the aggregate type.
const Name = "account"

// StateSize is the size of a state's padding in bytes, chosen to resemble the state of an everyday aggregate.
const StateSize = 100

// CodeAmountTooLarge rejects a deposit that would make the balance overflow an int64.
const CodeAmountTooLarge = "amount_too_large"

// Aggregate is the account aggregate. Its only command is internal.
var Aggregate = decider.New[*benchv1.AccountState](Name, decider.Handle(Deposit, decider.Internal),
	decider.Apply(deposited))

// Deposit accepts every deposit that does not overflow the balance.
func Deposit(c decider.CommandInfo, s *benchv1.AccountState, cmd *benchv1.Deposit) (decider.Events, error) {
	switch {
	case cmd.Amount < 0:
		return nil, fmt.Errorf("%w: the amount %d is negative", event.ErrInvalid, cmd.Amount)
	case cmd.Amount > math.MaxInt64-s.Balance:
		return nil, event.Reject(CodeAmountTooLarge, "the balance is %d; depositing %d more would overflow it",
			s.Balance, cmd.Amount)
	}

	return decider.Events{
		&benchv1.Deposited{Amount: cmd.Amount, Version: int64(c.Version) + 1, Padding: cmd.Padding},
	}, nil
}

func deposited(s *benchv1.AccountState, e *benchv1.Deposited) {
	s.Balance += e.Amount
	s.Padding = make([]byte, StateSize)
}
