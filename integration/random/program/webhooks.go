package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// webhooks reports each credit to another system. Two accounts share a key.
func webhooks() cqrsflow.Part {
	return cqrsflow.Subscriber(subscribe.Spec{
		Name: bank.Webhooks, First: consumers.Start, AcceptErased: true,
		Timeout: 2 * time.Second, RetryFor: 30 * time.Minute,
		Key: func(e *event.Recorded) string {
			if e.Stream == "a0" || e.Stream == "a1" {
				return "partner"
			}

			return ""
		},
		On: []subscribe.Handler{subscribe.On(callWebhook)},
	})
}

func callWebhook(ctx context.Context, e *event.Recorded, body *bankv1.Credited) error {
	dir := os.Getenv(bank.DefectsEnv)
	if fault, err := os.ReadFile(bank.EndpointFile(dir, e.Tenant, string(e.Stream))); err == nil {
		if string(fault) == bank.Hang {
			<-ctx.Done()
		}

		return errors.New("the endpoint is down")
	}

	deliveries, err := os.OpenFile(bank.DeliveriesFile(dir), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(deliveries, "%s/%s %s\n", e.Tenant, e.Stream, body.Ref)
	return errors.Join(err, deliveries.Close())
}
