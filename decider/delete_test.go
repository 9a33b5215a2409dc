package decider_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// guestsThatReturn returns the guests with a handler for Anonymize that returns the events.
func guestsThatReturn(events ...proto.Message) *decider.Aggregate[*hotelv1.Guest] {
	return hotel.Guests.With(decider.Handle(
		func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Anonymize) (decider.Events, error) {
			return events, nil
		}))
}

func TestADeletionErasesAllSubjectsOnce(t *testing.T) {
	for _, returned := range []decider.Events{{decider.Delete()}, {decider.ForgetAll(), decider.Delete()}} {
		guests := guestsThatReturn(returned...).With(decider.Deletable())
		events, err := guests.Decide(decider.CommandInfo{Version: 1}, &hotelv1.Guest{}, &hotelv1.Anonymize{})
		require.NoError(t, err)
		require.Len(t, events, 2)
		require.True(t, proto.Equal(decider.ForgetAll(), events[0]), "the first event is %v", events[0])
	}
}

func TestMistakesWithDeletions(t *testing.T) {
	_, err := guestsThatReturn(decider.Delete()).Decide(decider.CommandInfo{}, &hotelv1.Guest{}, &hotelv1.Anonymize{})
	require.ErrorContains(t, err, "add decider.Deletable()")

	notLast := guestsThatReturn(decider.Delete(), &hotelv1.Noted{}).With(decider.Deletable())
	_, err = notLast.Decide(decider.CommandInfo{}, &hotelv1.Guest{}, &hotelv1.Anonymize{})
	require.ErrorContains(t, err, "must be the last event")

	require.ErrorContains(t, hotel.Guests.With(decider.Ignore[*decider.Deleted]()).Err(), "applies cqrsflow.v1.Deleted")
}

// After a rollback, a release without the option reads the state from a snapshot.
func TestAStreamStaysDeletedWithoutTheOption(t *testing.T) {
	deletable := hotel.Guests.With(decider.Deletable())
	registered := &hotelv1.Registered{Email: "ada@example.org"}
	state := deletable.Fold(registered, decider.Delete(), &hotelv1.Noted{Text: "late"})
	snapshot, err := aggregates.MustTypeOf(deletable).Codec.EncodeState(nil, state)
	require.NoError(t, err)

	earlier := aggregates.MustTypeOf(hotel.Guests)
	restored, err := earlier.Codec.DecodeState(snapshot)
	require.NoError(t, err)
	require.Nil(t, earlier.View(restored))
	require.Empty(t, earlier.Claims(restored))

	_, err = earlier.Decide(wire.Command{Version: 3}, &hotelv1.Register{}, restored)
	rejection, isRejected := errors.AsType[*event.Rejection](err)
	require.True(t, isRejected, "the error is %v", err)
	require.Equal(t, "stream_deleted", rejection.Code)
}

func TestTransactionsAndDeletedStreams(t *testing.T) {
	steps := hotel.Guests.With(decider.Deletable())
	guests := steps.With(decider.Transaction(func(tx *decider.Tx, cmd *hotelv1.Book) error {
		other := event.StreamID(cmd.GuestId)
		if _, version := steps.Read(tx, other); version > 0 {
			return event.Reject("exists", "the guest exists")
		}

		_, err := steps.Do(tx, other, &hotelv1.Register{})
		return err
	}))
	streams := decidertest.NewStreams(t, guests).Given(guests, "gone", &hotelv1.Registered{}, decider.Delete())

	// The deleted stream reads as missing, but no step can create it again.
	streams.When(guests, "subject", &hotelv1.Book{GuestId: "gone"}).ThenRejected("stream_deleted")
	// A deleted stream cannot be the subject either.
	streams.When(guests, "gone", &hotelv1.Book{GuestId: "new"}).ThenRejected("stream_deleted")
}

func TestAScenarioOfSeveralStreamsHasOneErasureBeforeADeletion(t *testing.T) {
	guests := guestsThatReturn(decider.Delete()).With(decider.Deletable())
	decidertest.NewStreams(t, guests).Given(guests, "ada", &hotelv1.Registered{}).
		When(guests, "ada", &hotelv1.Anonymize{}).
		Then(decidertest.In(guests, "ada", decider.Delete()))
}
