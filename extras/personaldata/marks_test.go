//go:build integration || full

package personaldata_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestEraseStreamClearsDataWithoutKeys(t *testing.T) {
	t.Parallel()
	// The check at the start cannot see that this handler fills a personal field from an unmarked number.
	bookings := hotel.Bookings.With(decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
		s.GuestId = e.GuestId
		s.Contact = &hotelv1.Contact{Phone: time.Duration(e.PriceCents).String()}
	}))
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, cqrsflow.Aggregate(bookings, cqrsflow.List()))
	eraseStream := func(t *testing.T, id event.StreamID) personaldata.Status {
		receipt, err := personaldata.EraseStream(ctx, s.App, "booking", id)
		require.NoError(t, err)
		return receipt.Status
	}

	t.Run("the stream never had a key", func(t *testing.T) {
		mustSend(ctx, t, s.App, bookings, "b-1", &hotelv1.Book{GuestId: "g-1"})
		assert.Equal(t, personaldata.StatusComplete, eraseStream(t, "b-1"))
		assert.Nil(t, mustList(ctx, t, s.App, bookings)[0].State.Contact)
	})

	t.Run("the keys were destroyed before", func(t *testing.T) {
		mustSend(ctx, t, s.App, bookings, "b-1", bookingOf("visitor-1", "Ada"))
		mustSend(ctx, t, s.App, bookings, "b-1", &hotelv1.Book{GuestId: "user-1"})
		mustErase(ctx, t, s.App, "visitor-1", personaldata.StatusComplete)
		assert.Equal(t, personaldata.StatusComplete, eraseStream(t, "b-1"))
		assert.Nil(t, mustList(ctx, t, s.App, bookings)[0].State.Contact)
	})

	t.Run("the stream does not exist", func(t *testing.T) {
		assert.Equal(t, personaldata.StatusNoData, eraseStream(t, "b-2"))
	})

	t.Run("after a rollback to a release without a mark, an erasure is pending", func(t *testing.T) {
		mustExec(t, s.App, `INSERT INTO cqrsflow_views.all_personal_data_marks
			SELECT aggregate, type, 'later', marks || '{hotel.v1.Booked.price_cents=guest_id}'
			FROM cqrsflow_views.all_personal_data_marks WHERE type = 'hotel.v1.Booked'`)
		receipt := mustErase(ctx, t, s.App, "visitor-1", personaldata.StatusPending)
		assert.Equal(t, []string{"missing_marks"}, pendingOf(receipt))
		assert.Contains(t, receipt.String(), "hotel.v1.Booked.price_cents")
	})
}

func TestRetentionDoesNotDependOnTheView(t *testing.T) {
	t.Parallel()
	bookings := hotel.Bookings.With(decider.View(func(s *hotelv1.Booking) *hotelv1.Booking {
		if s.GuestId == "hidden" {
			return nil
		}

		return &hotelv1.Booking{GuestId: s.GuestId}
	}))
	s := newErasureSystem(t)
	s.restart(t, nil, cqrsflow.Tenants(),
		cqrsflow.Aggregate(bookings, cqrsflow.List(),
			cqrsflow.Deadline("anonymize_at", &hotelv1.Anonymize{}, cqrsflow.DueTime)))
	acme := principal.WithTenant(t.Context(), "acme")
	var after query.Option
	for guest, due := range map[string]time.Duration{"later": time.Hour, "hidden": -time.Hour, "visible": -time.Hour} {
		book := bookingOf(guest, "Ada")
		book.AnonymizeAt = timestamppb.New(time.Now().Add(due))
		after = mustSend(acme, t, s.App, bookings, event.StreamID(guest), book)
	}

	awaitLiveKeys(t, s.App, "hidden", 0)
	awaitLiveKeys(t, s.App, "visible", 0)
	assert.Equal(t, 1, liveKeysOf(t, s.App, "later"), "the keys of a booking that is not due")
	assert.Len(t, mustList(acme, t, s.App, bookings, after), 2, "the visible bookings")
}
