package main

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// bonuses pays a bonus for each debit and each reward.
func bonuses() cqrsflow.Part {
	spec := subscribe.Spec{Name: bank.Subscriber, First: consumers.Start, On: []subscribe.Handler{
		subscribe.On(func(ctx context.Context, e *event.Recorded, body *bankv1.Debited) error {
			return payBonus(ctx, e.Stream, body.Ref)
		}),
	}}
	if release() == 2 {
		spec.RetryFor = time.Hour
		spec.On = append(spec.On,
			subscribe.On(func(ctx context.Context, e *event.Recorded, body *bankv1.Rewarded) error {
				return payBonus(ctx, e.Stream, body.Ref)
			}))
	}

	return cqrsflow.Subscriber(spec)
}

// payBonus relies on the ID that a subscriber's command gets from its event.
func payBonus(ctx context.Context, account event.StreamID, ref string) error {
	client, err := cqrsflow.Client(cqrsflow.FromContext(ctx), accounts)
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, account, &bankv1.Credit{Ref: ref + "/bonus", Amount: 1})
	if _, rejected := errors.AsType[*event.Rejection](err); rejected {
		return consumers.DeadLetter(err)
	}

	return err
}
