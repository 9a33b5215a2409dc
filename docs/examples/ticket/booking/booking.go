package booking

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"

	bookingv1 "example.com/shop/booking/v1"
)

// TimeToPay is how long a booking waits for its payment.
const TimeToPay = 15 * time.Minute

// The statuses of a booking.
const (
	Held      = "held"
	Confirmed = "confirmed"
	Canceled  = "canceled"
)

var bookings = decider.New[*bookingv1.Booking]("booking", sales,
	decider.AwaitAnyCause(),
	decider.Records[*bookingv1.Held](decider.Creates),
	decider.Records[*bookingv1.Canceled](),
	decider.Records[*bookingv1.RefundOwed](),
	decider.Relation("owner", (*bookingv1.Booking).GetCustomer),
	decider.Handle(recordPayment, decider.Internal),
	decider.Handle(recordRefund, decider.Internal),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.Held) {
		s.Status = Held
		s.Concert = e.Concert
		s.Customer = e.Customer
		s.Seats = e.Seats
		s.Cents = e.Cents
		s.PayBy = e.PayBy
	}),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.Confirmed) {
		s.Status = Confirmed
		s.Payment = e.Payment
		s.PayBy = nil
	}),
	decider.Apply(func(s *bookingv1.Booking, _ *bookingv1.Canceled) {
		s.Status = Canceled
		s.PayBy = nil
	}),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.RefundOwed) {
		s.RefundsOwed = append(s.RefundsOwed, e.Payment)
	}),
	decider.Apply(func(s *bookingv1.Booking, e *bookingv1.Refunded) {
		s.RefundsOwed = slices.DeleteFunc(s.RefundsOwed, func(payment string) bool { return payment == e.Payment })
		s.Refunded = append(s.Refunded, e.Payment)
	}))

func book(tx *decider.Tx, cmd *bookingv1.Book) error {
	concertID := tx.Stream.PartitionKey()
	concert, _ := Concerts.Read(tx, concertID)
	_, err := bookings.Do(tx, tx.Stream, &bookingv1.Held{
		Concert:  string(concertID),
		Customer: cmd.Customer,
		Seats:    cmd.Seats,
		Cents:    int64(cmd.Seats) * int64(concert.CentsPerSeat),
		PayBy:    timestamppb.New(tx.RecordedTime.Add(TimeToPay)),
	})
	switch {
	case err != nil: // stream_exists comes first, so that a customer who has the seats is never told "sold out"
		return err
	case !concert.OnSale:
		return event.Reject("not_on_sale", "the concert %s is not on sale", concertID)
	case concert.FreeSeats < cmd.Seats:
		return event.Reject("sold_out", "only %d seats are free", concert.FreeSeats)
	}

	_, err = Concerts.Do(tx, concertID, &bookingv1.SeatsTaken{Seats: cmd.Seats})
	return err
}

func release(tx *decider.Tx, cmd *bookingv1.Release) error {
	booking, _ := bookings.Read(tx, tx.Stream)
	if booking.Status != Held {
		return nil
	}

	return cancel(tx, cmd.Reason)
}

func revoke(tx *decider.Tx, _ *bookingv1.Revoke) error {
	booking, _ := bookings.Read(tx, tx.Stream)
	if booking.Status == Canceled {
		return nil
	}

	if booking.Status == Confirmed {
		if _, err := bookings.Do(tx, tx.Stream, &bookingv1.RefundOwed{Payment: booking.Payment}); err != nil {
			return err
		}
	}

	return cancel(tx, "the concert was canceled")
}

// cancel cancels the transaction's booking, and frees its seats.
func cancel(tx *decider.Tx, reason string) error {
	booking, _ := bookings.Read(tx, tx.Stream)
	canceled := &bookingv1.Canceled{Reason: reason, WasPaid: booking.Status == Confirmed}
	if _, err := bookings.Do(tx, tx.Stream, canceled); err != nil {
		return err
	}

	_, err := Concerts.Do(tx, tx.Stream.PartitionKey(), &bookingv1.SeatsReleased{Seats: booking.Seats})
	return err
}

func recordPayment(c decider.CommandInfo, s *bookingv1.Booking, cmd *bookingv1.RecordPayment) (decider.Events, error) {
	known := slices.Concat([]string{s.Payment}, s.RefundsOwed, s.Refunded)
	switch {
	case c.Version == 0:
		return nil, event.Reject("unknown_booking", "there is no booking %s", c.Stream)
	case slices.Contains(known, cmd.Payment): // the webhook was repeated
		return nil, nil
	case s.Status == Held && cmd.Cents == s.Cents:
		return decider.Events{&bookingv1.Confirmed{Payment: cmd.Payment}}, nil
	default: // a late payment, a second payment, or a wrong amount
		return decider.Events{&bookingv1.RefundOwed{Payment: cmd.Payment}}, nil
	}
}

func recordRefund(_ decider.CommandInfo, s *bookingv1.Booking, cmd *bookingv1.RecordRefund) (decider.Events, error) {
	if !slices.Contains(s.RefundsOwed, cmd.Payment) { // the command was sent again
		return nil, nil
	}

	return decider.Events{&bookingv1.Refunded{Payment: cmd.Payment}}, nil
}
