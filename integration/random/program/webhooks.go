package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// webhooks reports each credit to another system. Two accounts share a key.
func webhooks() cqrsflow.Part {
	return subscriber.Part(subscriber.Spec{
		Name: bank.Webhooks, BeginAt: consumers.Start, AcceptErased: true,
		Timeout: 2 * time.Second, RetryFor: 30 * time.Minute,
		RetryKey: func(e *event.Recorded) string {
			if e.Stream == "a0" || e.Stream == "a1" {
				return "partner"
			}

			return ""
		},
		On: []subscriber.Handler{logged(bank.Webhooks, callWebhook)},
	})
}

// callWebhook needs two calls for every fourth event: the first announces the credit, and the second delivers it.
func callWebhook(ctx context.Context, e *event.Recorded, body *bankv1.Credited) error {
	if isFirstDispute(body.Ref) {
		return consumers.DeadLetter(fmt.Errorf("the partner refuses %s", body.Ref))
	}

	announcement := filepath.Join(os.Getenv(bank.DefectsEnv), "announced."+url.PathEscape(body.Ref))
	if _, err := os.Stat(announcement); err != nil && e.Version%4 == 0 {
		if err := callOtherSystem(ctx, e, announcement, body.Ref); err != nil {
			return err
		}

		return consumers.Continue
	}

	line := fmt.Sprintf("%s/%s %s", e.Tenant, e.Stream, body.Ref)
	return callOtherSystem(ctx, e, bank.DeliveriesFile(os.Getenv(bank.DefectsEnv)), line)
}

// isFirstDispute is true once for each disputed credit, in all processes together.
func isFirstDispute(ref string) bool {
	marker := filepath.Join(os.Getenv(bank.DefectsEnv), "refused."+url.PathEscape(ref))
	return strings.HasSuffix(ref, bank.Disputed) && os.Mkdir(marker, 0o700) == nil
}

// callOtherSystem appends a line to the file that stands for another system, unless the test makes the calls of the
// event's account fail.
func callOtherSystem(ctx context.Context, e *event.Recorded, path, line string) error {
	dir := os.Getenv(bank.DefectsEnv)
	if fault, err := os.ReadFile(bank.EndpointFile(dir, e.Tenant, string(e.Stream))); err == nil {
		if string(fault) == bank.Hang {
			<-ctx.Done()
		}

		return errors.New("the endpoint is down")
	}

	return appendLine(path, line)
}
