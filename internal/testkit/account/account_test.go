package account_test

import (
	"flag"
	"math"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
)

var update = flag.Bool("update", false, "write golden files")

type command = decidertest.Command

func deposit(amount int64, padding string) *benchv1.Deposit {
	return &benchv1.Deposit{Amount: amount, Padding: []byte(padding)}
}

func TestDeposit(t *testing.T) {
	decidertest.Given(t, account.Aggregate).
		When(deposit(5, "xyz")).Then(&benchv1.Deposited{Amount: 5, Version: 1, Padding: []byte("xyz")}).
		When(deposit(0, "xyz")).Then(&benchv1.Deposited{Amount: 0, Version: 2, Padding: []byte("xyz")}).
		ThenState(&benchv1.AccountState{Balance: 5, Padding: make([]byte, account.StateSize)})
	full := decidertest.Given(t, account.Aggregate, &benchv1.Deposited{Amount: math.MaxInt64})
	full.When(deposit(0, "")).Then(&benchv1.Deposited{Version: 2, Padding: []byte{}})
	full.When(deposit(1, "")).ThenRejected(account.CodeAmountTooLarge)
	full.When(deposit(-1, "")).ThenRejected("invalid_command")
}

func TestLaws(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var commands []command
		var sum int64
		for _, amount := range rapid.SliceOfN(rapid.Int64Range(0, 1<<40), 0, 8).Draw(t, "amounts") {
			commands = append(commands, command{Body: deposit(amount, "x")})
			sum += amount
		}

		if s := account.Aggregate.Fold(decidertest.Laws(t, account.Aggregate, commands...)...); s.GetBalance() != sum {
			t.Fatalf("the balance is %d, not %d", s.GetBalance(), sum)
		}
	})
}

func TestGoldenFolds(t *testing.T) {
	decidertest.GoldenFolds(t, "testdata/folds.json", *update, account.Aggregate, map[string][]proto.Message{
		"deposits": {
			&benchv1.Deposited{Amount: 5, Version: 1, Padding: []byte("xyz")},
			&benchv1.Deposited{Amount: 7, Version: 2},
			&benchv1.Deposited{},
		},
	})
}

func BenchmarkDecideAndEvolve(b *testing.B) {
	c := command{Body: deposit(1, "x")}
	s := account.Aggregate.Fold()
	b.ReportAllocs()
	for b.Loop() {
		events, _ := decidertest.Decide(account.Aggregate, c, s)
		account.Aggregate.Evolve(s, events[0])
	}
}
