package booking

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"

	bookingv1 "example.com/shop/booking/v1"
)

// Provider is the client of the payment provider. A call that is repeated with the same idempotency key has no second
// effect.
type Provider interface {
	// Charge begins a payment. A webhook reports its result, possibly before Charge returns.
	Charge(ctx context.Context, idempotencyKey, booking, customer string, cents int64) error
	// Refund returns a whole payment to the customer. It succeeds without an effect if that has already happened.
	Refund(ctx context.Context, idempotencyKey, payment string) error
	// IsRefunded reports whether a payment has been returned, by Refund or by hand.
	IsRefunded(ctx context.Context, payment string) (bool, error)
}

// ErrDeclined is the error of Provider.Charge if the provider has decided not to begin the payment.
var ErrDeclined = errors.New("the payment was declined")

// payments returns the subscriber that charges and refunds.
func payments(provider Provider) subscriber.Spec {
	charge := func(ctx context.Context, e *event.Recorded, held *bookingv1.Held) error {
		app := cqrsflow.FromContext(ctx)
		current, err := cqrsflow.Read(app, Bookings).State(ctx, e.Stream, query.After(e.Position()))
		if err != nil {
			return err
		}
		if current.State.Status != Held { // if an earlier call has charged the customer, the webhook reports that
			return consumers.ErrSkip
		}

		err = provider.Charge(ctx, "charge/"+e.Address().String(), string(e.Stream), held.Customer, held.Cents)
		if errors.Is(err, ErrDeclined) {
			return send(ctx, app, e.Stream, &bookingv1.Release{Reason: "declined"})
		}

		return err // after an error, the call is repeated
	}

	refund := func(ctx context.Context, e *event.Recorded, owed *bookingv1.RefundOwed) error {
		app := cqrsflow.FromContext(ctx)
		current, err := cqrsflow.Read(app, Bookings).State(ctx, e.Stream, query.After(e.Position()))
		if err != nil {
			return err
		}
		if slices.Contains(current.State.Refunded, owed.Payment) { // the event is repeated, perhaps months later
			return consumers.ErrSkip
		}

		if err := provider.Refund(ctx, "refund/"+owed.Payment, owed.Payment); err != nil {
			return err
		}

		return send(ctx, app, e.Stream, &bookingv1.RecordRefund{Payment: owed.Payment})
	}

	return subscriber.Spec{
		Name:           "payments",
		BeginAt:        consumers.Start,
		RetryFor:       24 * time.Hour,
		RetryKey:       callOf,
		KeyConcurrency: 32,
		On:             []subscriber.Handler{subscriber.On(charge), subscriber.On(refund)},
	}
}

// callOf gives charges and refunds separate keys, so that the refunds for a whole concert do not delay new charges.
func callOf(e *event.Recorded) string {
	if _, isRefund := e.Body.(*bookingv1.RefundOwed); isRefund {
		return "refunds"
	}

	return "charges"
}

// send sends a command to a booking. ctx is the context of a subscriber's handler or of a request.
func send(
	ctx context.Context,
	app *cqrsflow.App,
	booking event.StreamID,
	command proto.Message,
	options ...producer.CommandOption,
) error {
	client, err := cqrsflow.Client(app, Bookings)
	if err != nil {
		return err
	}

	_, err = client.Do(ctx, booking, command, options...)
	return err
}
