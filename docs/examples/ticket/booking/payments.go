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
	// Void ensures that no payment for the booking succeeds from now on, even if its Charge is still on its way. If a
	// payment has already succeeded, Void returns its ID, and otherwise "". It may be called without a Charge.
	Void(ctx context.Context, booking string) (payment string, err error)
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
		if current.State.Status != Held { // if an earlier call has charged the customer, void finds that payment
			return consumers.ErrSkip
		}

		err = provider.Charge(ctx, "charge/"+e.Address().String(), string(e.Stream), held.Customer, held.Cents)
		if errors.Is(err, ErrDeclined) {
			return send(ctx, app, e.Stream, &bookingv1.Release{Reason: "declined"})
		}

		return err // after an error, the call is repeated
	}

	void := func(ctx context.Context, e *event.Recorded, canceled *bookingv1.Canceled) error {
		if canceled.WasPaid {
			return consumers.ErrSkip
		}

		payment, err := provider.Void(ctx, string(e.Stream))
		if err != nil || payment == "" {
			return err
		}

		return send(ctx, cqrsflow.FromContext(ctx), e.Stream, &bookingv1.RecordPayment{Payment: payment})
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
		RetryKey:       func(e *event.Recorded) string { return e.Type }, // many refunds do not delay the charges
		KeyConcurrency: 24,
		On:             []subscriber.Handler{subscriber.On(charge), subscriber.On(void), subscriber.On(refund)},
	}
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
