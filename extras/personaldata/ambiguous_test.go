//go:build integration || full

package personaldata_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

var employees = decider.New[*hotelv1.Guest]("employee",
	decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Guest, cmd *hotelv1.Contact) (decider.Events, error) {
		return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }))

func TestANumberOfSeveralTypesIsNotOnePerson(t *testing.T) {
	t.Parallel()
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil,
		cqrsflow.Aggregate(hotel.Guests), cqrsflow.Aggregate(employees), cqrsflow.Aggregate(hotel.Bookings))
	for _, id := range []event.StreamID{"17", "p-17"} {
		mustSend(ctx, t, s.App, hotel.Guests, id, &hotelv1.Register{Name: "Ada"})
		mustSend(ctx, t, s.App, employees, id, &hotelv1.Contact{Name: "Bea"})
	}

	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("17", "Ada"))

	_, err := personaldata.Erase(ctx, s.App, "17")
	require.ErrorIs(t, err, event.ErrInvalid)
	require.ErrorContains(t, err, "employee/17 and guest/17")
	assert.Equal(t, 3, liveKeysOf(t, s.App, "17"))

	_, err = personaldata.Export(ctx, s.App, "17")
	require.ErrorContains(t, err, "employee/17 and guest/17")

	for query, want := range map[string]int{
		"subject=17":                          http.StatusBadRequest,
		"subject=17&aggregates=client":        http.StatusBadRequest,
		"subject=17&aggregates=guest,booking": http.StatusOK,
	} {
		response := serveAs(s.App, "admin", "GET /v1/personal-data/preview?"+query)
		assert.Equal(t, want, response.Code, "%s: %s", query, response.Body)
		assert.Contains(t, response.Body.String(), "aggregates", query)
	}

	receipt, err := personaldata.Erase(ctx, s.App, "17", "guest", "bookings")
	require.NoError(t, err)
	assert.Equal(t, personaldata.StatusComplete, receipt.Status)
	assert.Len(t, receipt.Streams, 2)
	assert.Contains(t, placesOf(receipt), "other-aggregates")

	_, err = personaldata.Erase(ctx, s.App, "17")
	require.ErrorIs(t, err, event.ErrInvalid, "a repetition must not erase the other person")
	assert.Equal(t, 1, liveKeysOf(t, s.App, "17"))

	assert.Len(t, mustErase(ctx, t, s.App, "p-17", personaldata.StatusComplete).Streams, 2)
}
