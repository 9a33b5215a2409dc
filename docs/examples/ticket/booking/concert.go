package booking

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"

	bookingv1 "example.com/shop/booking/v1"
)

// sales is the boundary of concerts and bookings. Its partition key is the ID of the concert.
var sales = decider.KeyedBoundary("sales")

// Concerts is the aggregate of concerts.
var Concerts = decider.New[*bookingv1.Concert]("concert", sales,
	decider.Handle(announce),
	decider.Handle(cancelConcert),
	decider.Records[*bookingv1.SeatsTaken](),
	decider.Records[*bookingv1.SeatsReleased](),
	decider.Apply(func(s *bookingv1.Concert, e *bookingv1.Announced) {
		s.FreeSeats = e.Seats
		s.CentsPerSeat = e.CentsPerSeat
		s.OnSale = true
	}),
	decider.Apply(func(s *bookingv1.Concert, e *bookingv1.SeatsTaken) {
		s.FreeSeats -= e.Seats
		s.TakenSeats += e.Seats
	}),
	decider.Apply(func(s *bookingv1.Concert, e *bookingv1.SeatsReleased) {
		s.FreeSeats += e.Seats
		s.TakenSeats -= e.Seats
	}),
	decider.Apply(func(s *bookingv1.Concert, _ *bookingv1.ConcertCanceled) { s.OnSale = false }))

func announce(c decider.CommandInfo, _ *bookingv1.Concert, cmd *bookingv1.Announce) (decider.Events, error) {
	switch {
	case c.Version > 0:
		return nil, event.Reject("concert_exists", "the concert %s already exists", c.Stream)
	case c.Stream != c.Stream.PartitionKey():
		return nil, event.Reject("invalid_concert_id", "the ID of a concert must not contain a colon")
	}

	return decider.Events{&bookingv1.Announced{Seats: cmd.Seats, CentsPerSeat: cmd.CentsPerSeat}}, nil
}

func cancelConcert(c decider.CommandInfo, s *bookingv1.Concert, _ *bookingv1.CancelConcert) (decider.Events, error) {
	if !s.OnSale {
		return nil, event.Reject("not_on_sale", "the concert %s is not on sale", c.Stream)
	}

	return decider.Events{&bookingv1.ConcertCanceled{}}, nil
}
