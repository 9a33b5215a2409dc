package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// bonuses pays a bonus for each debit and each reward, and takes a fee for each payment of a card.
func bonuses() cqrsflow.Part {
	spec := subscriber.Spec{Name: bank.Subscriber, BeginAt: consumers.Start, On: []subscriber.Handler{
		logged(bank.Subscriber, func(ctx context.Context, e *event.Recorded, body *bankv1.Debited) error {
			if err := payBonus(ctx, e.Stream, body.Ref); err != nil {
				return err
			}

			return sendMail(e, body)
		}),
		logged(bank.Subscriber, func(ctx context.Context, _ *event.Recorded, body *bankv1.Paid) error {
			return chargeFee(ctx, body)
		}),
	}}
	if isSecondBuild() {
		spec.RetryFor = time.Hour
		spec.On = append(spec.On,
			logged(bank.Subscriber, func(ctx context.Context, e *event.Recorded, body *bankv1.Rewarded) error {
				return payBonus(ctx, e.Stream, body.Ref)
			}))
	}

	return subscriber.Part(spec)
}

func chargeFee(ctx context.Context, paid *bankv1.Paid) error {
	return sendCredit(ctx, event.StreamID(paid.Account), &bankv1.Credit{Ref: paid.Ref + "/fee", Amount: -paid.Amount})
}

func payBonus(ctx context.Context, account event.StreamID, ref string) error {
	return sendCredit(ctx, account, &bankv1.Credit{Ref: ref + "/bonus", Amount: 1})
}

// sendCredit relies on the ID that a subscriber's command gets from its event.
func sendCredit(ctx context.Context, account event.StreamID, command *bankv1.Credit) error {
	client, err := cqrsflow.Client(cqrsflow.FromContext(ctx), accounts)
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, account, command)
	if err != nil && errors.Is(context.Cause(ctx), err) { // The operator deals with a refusal, also with RetryFor.
		return consumers.DeadLetter(err)
	}

	return err
}

// sendMail fails for some debits until a short deduplication window has passed, so that their bonuses are sent again.
func sendMail(e *event.Recorded, debit *bankv1.Debited) error {
	const outage = 10 * time.Second
	if os.Getenv(bank.WindowEnv) != "" && debit.Amount%2 == 0 && time.Since(e.RecordedTime) < outage {
		return errors.New("the mail server does not respond")
	}

	return nil
}
