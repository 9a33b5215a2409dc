package erasure

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestClearTextInsideAnyIsIndexed(t *testing.T) {
	bookings := aggregates.MustTypeOf(hotel.Bookings.With(decider.Ignore[*hotelv1.Attachments]()))
	imported := event.Envelope{
		Aggregate: "booking",
		Stream:    "b-1",
		Type:      "hotel.v1.Attachments",
		Data: []byte(`{"single":
			{"@type": "type.googleapis.com/hotel.v1.Companion", "guestId": "g-1", "name": "Ada"}}`),
	}
	require.Equal(t, []string{"g-1"}, schemaOf([]*aggregates.Type{bookings}).unencryptedSubjects(imported))
}
