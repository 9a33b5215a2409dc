// Command mailshop is the sample shop with the console and a subscriber that fails. integration/browser runs it, and
// cannot contain it, because that module does not depend on cqrsflow.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func main() {
	mails := subscriber.Spec{
		Name:    "mails",
		BeginAt: consumers.Start,
		On:      []subscriber.Handler{subscriber.On(new(mailer).confirm)},
	}
	parts := append(shop.Parts(), subscriber.Part(mails),
		accounts.Part(), gateway.Part(), console.Part(), experiments.Part(), embedded.Part())

	// A restart without these subscribers leaves consumers that were removed from the program.
	for name := range strings.FieldsSeq(os.Getenv("MAILSHOP_SUBSCRIBERS")) {
		mails.Name = name
		parts = append(parts, subscriber.Part(mails))
	}

	cli.Main(parts...)
}

// mailer remembers the streams whose last call has failed.
type mailer struct{ failed sync.Map }

// confirm always fails for the customer "unknown". For any other order, every other call fails, beginning with the
// first. So a retry succeeds, and a later redo shows as a new dead letter.
func (m *mailer) confirm(_ context.Context, e *event.Recorded, placed *orderv1.OrderPlaced) error {
	if placed.GetCustomer() == "unknown" {
		return consumers.DeadLetter(errors.New("the customer has no address"))
	}
	if _, hasFailed := m.failed.LoadAndDelete(e.Stream); hasFailed {
		return nil
	}

	m.failed.Store(e.Stream, true)
	return consumers.DeadLetter(fmt.Errorf("the mail for %s got the status 503", e.Stream))
}
