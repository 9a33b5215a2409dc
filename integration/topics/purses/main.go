// Command purses is the program of the tests in package topics. Two inbound topics open and credit purses, and an
// outbound topic publishes the credits. The variable TOPICS is the prefix of the names of these topics.
package main

import (
	"context"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
)

// purses accepts any number of equal credits, so that a repeated effect shows.
var purses = decider.New[*schoolv1.Wallet]("purse",
	decider.Handle(func(decider.CommandInfo, *schoolv1.Wallet, *schoolv1.OpenWallet) (decider.Events, error) {
		return decider.Events{&schoolv1.WalletOpened{}}, nil
	}),
	decider.Handle(func(c decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.Credit) (decider.Events, error) {
		if c.Version == 0 {
			return nil, event.Reject("purse_unknown", "it is not open")
		}

		return decider.Events{&schoolv1.Credited{Amount: cmd.Amount}}, nil
	}),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Credited) { s.Balance = e.Amount }),
	decider.Ignore[*schoolv1.WalletOpened]())

type (
	openCommand   = inbound.Command[*schoolv1.OpenWallet]
	creditCommand = inbound.Command[*schoolv1.Credit]
)

func onOpening(_ context.Context, record *kgo.Record) (openCommand, error) {
	return openCommand{Stream: event.StreamID(record.Key), Body: &schoolv1.OpenWallet{}}, nil
}

type credit struct {
	ID     string
	Amount int32
}

func onCredit(_ context.Context, record *kgo.Record, c credit) (creditCommand, error) {
	return creditCommand{Stream: event.StreamID(record.Key), ID: c.ID, Body: &schoolv1.Credit{Amount: c.Amount}}, nil
}

func publishCredit(e *event.Recorded, credited *schoolv1.Credited) (string, *schoolv1.Credit) {
	return string(e.Stream), &schoolv1.Credit{Amount: credited.Amount}
}

func main() {
	prefix := os.Getenv("TOPICS")
	cli.Main(
		cqrsflow.Aggregate(purses),
		inbound.Part(inbound.Spec{
			Name:    "openings",
			Topic:   prefix + "openings",
			BeginAt: consumers.Start,
			On:      inbound.Raw(onOpening),
		}),
		inbound.Part(inbound.Spec{
			Name:    "credits",
			Topic:   prefix + "credits",
			BeginAt: consumers.Start,
			On:      inbound.JSON(onCredit),
			RetryOn: []string{"purse_unknown"},
		}),
		outbound.Part(outbound.Spec{
			Name:    "published",
			Topic:   prefix + "published",
			BeginAt: consumers.Start,
			On:      []outbound.Handler{outbound.On(publishCredit)},
		}),
		embedded.Part(),
	)
}
