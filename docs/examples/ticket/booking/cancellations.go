package booking

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"

	bookingv1 "example.com/shop/booking/v1"
)

// cancellations is the subscriber that revokes the bookings of a canceled concert.
var cancellations = subscriber.Spec{
	Name:     "cancellations",
	BeginAt:  consumers.Start,
	RetryFor: 24 * time.Hour,
	On:       []subscriber.Handler{subscriber.On(revokeSome)},
}

// bookingsPerCall keeps each call far below the subscriber's timeout.
const bookingsPerCall = 100

func revokeSome(ctx context.Context, e *event.Recorded, _ *bookingv1.ConcertCanceled) error {
	app := cqrsflow.FromContext(ctx)
	concert, err := cqrsflow.Read(app, Concerts).State(ctx, e.Stream, query.After(e.Position()))
	if err != nil {
		return err
	}
	if concert.State.TakenSeats == 0 {
		return nil
	}

	remaining := cqrsflow.Read(app, Bookings).List(ctx, query.After(e.Position()), query.PageSize(bookingsPerCall),
		query.Equal("concert", string(e.Stream)), query.In("status", Held, Confirmed))

	var ids []event.StreamID
	for row, err := range remaining {
		if err != nil {
			return err
		}

		ids = append(ids, row.ID)
		if len(ids) == bookingsPerCall {
			break
		}
	}

	if len(ids) == 0 {
		return errors.New("seats are taken, but no booking is listed: a list is behind, or has dead letters")
	}

	key := producer.WithIdempotencyKey(e.IdempotencyKey()) // it is combined with the ID of each booking
	var senders sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		senders.Go(func() { errs[i] = send(ctx, app, id, &bookingv1.Revoke{}, key) })
	}

	senders.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	return consumers.Continue
}
