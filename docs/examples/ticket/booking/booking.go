// Package booking is a saga with an external payment, a timeout and a compensation (docs/guides/sagas.md).
package booking

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"

	bookingv1 "example.com/shop/booking/v1"
)

// TimeToPay is how long a booking waits for its payment.
const TimeToPay = 15 * time.Minute

// Parts returns the aggregate with its deadline, and the subscriber that calls the payment providers.
func Parts(payments Payments) []cqrsflow.Part {
	return []cqrsflow.Part{
		cqrsflow.Aggregate(Aggregate, cqrsflow.List("canceled"),
			cqrsflow.Deadline("pay_by", &bookingv1.Cancel{Reason: "not paid in time"})),
		subscriber.Part(paymentCalls(payments)),
	}
}

// Aggregate is the aggregate of bookings.
var Aggregate = decider.New[*bookingv1.Booking]("booking",
	decider.Handle(book),
	decider.Handle(recordPayment, decider.Internal),
	decider.Handle(cancel, decider.Internal),
	decider.Handle(recordRefund, decider.Internal),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.Booked) {
		s.Provider = e.Provider
		s.PayBy = e.PayBy
	}),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.Confirmed) {
		s.Payment = e.Payment
		s.PayBy = nil
	}),
	decider.Apply(func(s *bookingv1.Booking, _ *bookingv1.Canceled) {
		s.Canceled = true
		s.PayBy = nil
	}),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.PaidTooLate) { s.Payment = e.Payment }),
	decider.Apply(func(s *bookingv1.Booking, _ *bookingv1.Refunded) { s.Refunded = true }))

func book(c decider.CommandInfo, _ *bookingv1.Booking, cmd *bookingv1.Book) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("booking_exists", "booking %s already exists", c.Stream)
	}

	payBy := timestamppb.New(c.RecordedTime.Add(TimeToPay))
	return decider.Events{&bookingv1.Booked{Provider: cmd.Provider, Cents: cmd.Cents, PayBy: payBy}}, nil
}

func recordPayment(_ decider.CommandInfo, s *bookingv1.Booking, cmd *bookingv1.RecordPayment) (decider.Events, error) {
	switch {
	case s.Payment != "": // the command was sent again
		return nil, nil
	case s.Canceled:
		return decider.Events{&bookingv1.PaidTooLate{Provider: s.Provider, Payment: cmd.Payment}}, nil
	}

	return decider.Events{&bookingv1.Confirmed{Payment: cmd.Payment}}, nil
}

func cancel(_ decider.CommandInfo, s *bookingv1.Booking, cmd *bookingv1.Cancel) (decider.Events, error) {
	if s.PayBy == nil { // the booking is already confirmed or canceled
		return nil, nil
	}

	return decider.Events{&bookingv1.Canceled{Reason: cmd.Reason}}, nil
}

func recordRefund(_ decider.CommandInfo, s *bookingv1.Booking, _ *bookingv1.RecordRefund) (decider.Events, error) {
	if s.Refunded { // the command was sent again
		return nil, nil
	}

	return decider.Events{&bookingv1.Refunded{}}, nil
}
