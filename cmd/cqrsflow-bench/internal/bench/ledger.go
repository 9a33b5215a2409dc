package bench

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

const initialBalance = 1_000_000

// account is the state that an account should have.
type account struct {
	balance int64
	version event.Version
}

// check compares the account with the state in an outcome.
func (a account) check(outcome wire.Outcome) error {
	if outcome.Version == 0 {
		return fmt.Errorf("account %s does not exist: %s %v", outcome.Stream, outcome.Message, outcome.Fields)
	}

	var wallet schoolv1.Wallet
	if err := proto.Unmarshal(outcome.State, &wallet); err != nil {
		return fmt.Errorf("the state of account %s: %w", outcome.Stream, err)
	}

	if int64(wallet.Balance) != a.balance || outcome.Version != a.version {
		return fmt.Errorf("account %s has the balance %d after %d events, but should have %d after %d",
			outcome.Stream, wallet.Balance, outcome.Version, a.balance, a.version)
	}

	return nil
}

// ledger sends commands to accounts, and computes their states independently. One goroutine at a time may use it.
type ledger struct {
	publisher *producerserver.Publisher
	accounts  []account
	sent      int
	// pending counts the commands without an outcome, and failure is the first error of any command.
	pending sync.WaitGroup
	failure atomic.Pointer[error]
}

// openLedger opens the accounts. The caller must close the result.
func openLedger(ctx context.Context, env *environment, count int) (*ledger, error) {
	publisher, err := producerserver.NewPublisher(ctx, producerserver.PublisherConfig{
		Kafka:      env.kafka,
		Prefix:     env.prefix,
		Aggregates: []string{accountType.Log()},
		InFlight:   100_000,
		Logger:     env.run.Logger,
	})
	if err != nil {
		return nil, err
	}

	l := &ledger{publisher: publisher, accounts: make([]account, count)}
	for i := range l.accounts {
		l.accounts[i] = account{balance: initialBalance, version: 1}
	}

	if err := l.verify(ctx); err != nil {
		l.close()
		return nil, err
	}

	return l, nil
}

func (l *ledger) close() { l.publisher.Close() }

// verify checks the states of all accounts. It sends OpenWallet, whose outcome has the state even if it is rejected.
func (l *ledger) verify(ctx context.Context) error {
	for number, expected := range l.accounts {
		command := l.commandFor(number)
		command.ReturnState = true
		if err := l.send(ctx, command, &schoolv1.OpenWallet{Balance: initialBalance}, expected.check); err != nil {
			return err
		}
	}

	return l.awaitOutcomes()
}

// transfer sends a transfer of one unit. Another goroutine calls onAccepted when its outcome has arrived.
func (l *ledger) transfer(ctx context.Context, debtor, creditor int, onAccepted func()) error {
	l.accounts[debtor].balance--
	l.accounts[debtor].version++
	l.accounts[creditor].balance++
	l.accounts[creditor].version++

	body := &schoolv1.Transfer{To: strconv.Itoa(creditor), Amount: 1}
	return l.send(ctx, l.commandFor(debtor), body, func(outcome wire.Outcome) error {
		if outcome.Kind != event.Accepted {
			return fmt.Errorf("a transfer was %s: %s", outcome.Kind, outcome.Message)
		}

		onAccepted()
		return nil
	})
}

func (l *ledger) commandFor(number int) wire.Command {
	l.sent++
	return wire.Command{
		ID:        "c-" + strconv.Itoa(l.sent),
		Boundary:  accountType.Boundary,
		Aggregate: accountType.Name,
		Stream:    event.StreamID(strconv.Itoa(number)),
	}
}

// send publishes a command without waiting for its outcome.
func (l *ledger) send(ctx context.Context, cmd wire.Command, body proto.Message, check func(wire.Outcome) error) error {
	cmd.Type = codec.Name(body)
	data, err := proto.Marshal(body)
	if err != nil {
		return err
	}

	onDone := func(outcome wire.Outcome, err error) {
		defer l.pending.Done()
		if err == nil {
			err = check(outcome)
		}
		if err != nil {
			l.failure.CompareAndSwap(nil, new(err))
		}
	}
	l.pending.Add(1)
	err = l.publisher.Enqueue(ctx, cmd, accountType.Name, record.Protobuf, data, onDone)
	if err != nil {
		l.pending.Done()
	}

	return err
}

// awaitOutcomes waits for the outcomes of all commands, and returns the first error.
func (l *ledger) awaitOutcomes() error {
	l.pending.Wait()
	if failure := l.failure.Load(); failure != nil {
		return *failure
	}

	return nil
}
