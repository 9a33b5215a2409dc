//go:build integration || full

package personaldata_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestALegalHoldStopsAHandlerThatErases(t *testing.T) {
	t.Parallel()
	stays := decider.New[*hotelv1.Booking]("stay", decider.Deletable(),
		decider.Handle(func(_ decider.CommandInfo, _ *hotelv1.Booking, cmd *hotelv1.Book) (decider.Events, error) {
			return decider.Events{&hotelv1.Booked{GuestId: cmd.GuestId, Contact: cmd.Contact}}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Anonymize) (decider.Events, error) {
			return decider.Events{decider.ForgetAll()}, nil
		}),
		decider.Handle(func(decider.CommandInfo, *hotelv1.Booking, *hotelv1.Register) (decider.Events, error) {
			return decider.Events{decider.Delete()}, nil
		}),
		decider.Apply(func(s *hotelv1.Booking, e *hotelv1.Booked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
		}))
	s := newErasureSystem(t)
	s.restart(t, nil, cqrsflow.Aggregate(stays), cqrsflow.Policies(`@id("hold")
		forbid (principal, action == Action::"cqrsflow.v1.Forget", resource == PersonalData::"stay/held");`))
	client, err := cqrsflow.Client(s.App, stays)
	require.NoError(t, err)

	const name = "Zebulon"
	ctx := t.Context()
	mustSend(ctx, t, s.App, stays, "held", bookingOf("held", name))
	mustSend(ctx, t, s.App, stays, "free", bookingOf("free", name))

	var rejection *event.Rejection
	_, err = client.Do(ctx, "held", &hotelv1.Anonymize{})
	require.ErrorAs(t, err, &rejection, "ForgetAll")
	assert.Equal(t, wire.CodeLegalHold, rejection.Code)

	_, err = client.Do(ctx, "held", &hotelv1.Register{Name: name})
	require.ErrorAs(t, err, &rejection, "Delete")
	assert.Equal(t, wire.CodeLegalHold, rejection.Code)

	after := mustSend(ctx, t, s.App, stays, "free", &hotelv1.Anonymize{})
	assert.Empty(t, mustRead(ctx, t, s.App, stays, "free", after).State.Contact.GetName())
	after = mustSend(ctx, t, s.App, stays, "held", bookingOf("held", name))
	assert.EqualValues(t, 2, mustRead(ctx, t, s.App, stays, "held", after).Version)
}
