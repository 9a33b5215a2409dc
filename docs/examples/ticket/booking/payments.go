package booking

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"

	bookingv1 "example.com/shop/booking/v1"
)

// Payments is the client of the payment providers. A call that is repeated with the same idempotency key has no second
// effect, and returns the first result.
type Payments interface {
	Charge(ctx context.Context, provider, idempotencyKey string, cents int64) (payment string, err error)
	Refund(ctx context.Context, provider, idempotencyKey, payment string) error
}

// ErrDeclined is the error of Payments.Charge if the provider has decided not to charge the customer.
var ErrDeclined = errors.New("the payment was declined")

// paymentCalls returns the subscriber that charges and refunds.
func paymentCalls(payments Payments) subscriber.Spec {
	charge := func(ctx context.Context, e *event.Recorded, booked *bookingv1.Booked) error {
		payment, err := payments.Charge(ctx, booked.Provider, e.IdempotencyKey(), booked.Cents)
		if errors.Is(err, ErrDeclined) {
			return send(ctx, e.Stream, &bookingv1.Cancel{Reason: "declined"})
		}
		if err != nil {
			return err // the call is repeated
		}

		return send(ctx, e.Stream, &bookingv1.RecordPayment{Payment: payment})
	}

	refund := func(ctx context.Context, e *event.Recorded, late *bookingv1.PaidTooLate) error {
		if err := payments.Refund(ctx, late.Provider, e.IdempotencyKey(), late.Payment); err != nil {
			return err
		}

		return send(ctx, e.Stream, &bookingv1.RecordRefund{})
	}

	return subscriber.Spec{
		Name:     "payments",
		BeginAt:  consumers.Start,
		RetryFor: 24 * time.Hour,
		RetryKey: providerOf,
		On:       []subscriber.Handler{subscriber.On(charge), subscriber.On(refund)},
	}
}

// providerOf returns the payment provider that is called for an event.
func providerOf(e *event.Recorded) string {
	return e.Body.(interface{ GetProvider() string }).GetProvider()
}

// send sends a command to a booking. ctx is the context of a subscriber's handler.
func send(ctx context.Context, booking event.StreamID, command proto.Message) error {
	bookings, err := cqrsflow.Client(cqrsflow.FromContext(ctx), Aggregate)
	if err != nil {
		return err
	}

	_, err = bookings.Do(ctx, booking, command)
	return err
}
