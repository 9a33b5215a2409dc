package decider_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

type booking = *hotelv1.Booking

// decideEvents decides a command of the stream "b-1" whose handler returns the given events.
func decideEvents[S proto.Message](state S, handler decider.Option, events ...proto.Message) (decider.Events, error) {
	aggregate := decider.New[S]("booking", handler,
		decider.Handle(func(decider.CommandInfo, S, *hotelv1.Note) (decider.Events, error) { return events, nil }))
	return aggregate.Decide(decider.CommandInfo{Stream: "b-1"}, state, &hotelv1.Note{})
}

// requireRejectionOf checks that err rejects the data in a field, or is nil if the field is empty.
func requireRejectionOf(t *testing.T, field string, err error) {
	t.Helper()
	if field == "" {
		require.NoError(t, err)
		return
	}

	rejection, rejected := errors.AsType[*event.Rejection](err)
	require.True(t, rejected, "got %v, want a rejection", err)
	require.Equal(t, wire.CodeInvalidDataSubject, rejection.Code)
	require.Contains(t, rejection.Message, field)
	require.NotContains(t, rejection.Message, "Ada")
}

func TestPersonalDataCannotMove(t *testing.T) {
	const contact, companion = "hotel.v1.Booking.contact", "hotel.v1.Companion.name"
	state := &hotelv1.Booking{
		GuestId:    "visitor-1",
		Contact:    &hotelv1.Contact{Name: "Ada"},
		Companions: []*hotelv1.Companion{{GuestId: "g-2", Name: "Bob"}, {GuestId: "g-3", Name: "Cy"}},
		Rooms:      map[string]*hotelv1.Companion{"7": {GuestId: "g-4", Name: "Di"}},
	}
	linked := &hotelv1.Linked{GuestId: "user-1", Contact: &hotelv1.Contact{Phone: "123"}}
	tests := map[string]struct {
		apply func(booking, *hotelv1.Linked)
		// wantField is the field that the rejection names. It is empty if the decision is valid.
		wantField string
	}{
		"another subject":   {func(s booking, e *hotelv1.Linked) { s.GuestId = e.GuestId }, contact},
		"no subject":        {func(s booking, _ *hotelv1.Linked) { s.GuestId = "" }, contact},
		"in a list":         {func(s booking, e *hotelv1.Linked) { s.Companions[1].GuestId = e.GuestId }, companion},
		"in a map":          {func(s booking, e *hotelv1.Linked) { s.Rooms["7"].GuestId = e.GuestId }, companion},
		"to a known person": {func(s booking, _ *hotelv1.Linked) { s.GuestId = "g-2" }, contact},
		"from the event":    {func(s booking, e *hotelv1.Linked) { s.Contact = e.Contact }, contact},
		"two people swap": {
			func(s booking, _ *hotelv1.Linked) {
				s.Companions[0].Name, s.Companions[1].Name = s.Companions[1].Name, s.Companions[0].Name
			},
			companion,
		},
		"a derived value": {
			func(s booking, _ *hotelv1.Linked) { s.Companions[0].Name = strings.ToUpper(s.Contact.GetName()) },
			companion,
		},
		"the new subject's own data": {apply: func(s booking, e *hotelv1.Linked) {
			s.GuestId = e.GuestId
			s.Contact = e.Contact
		}},
		"a value derived from the subject's own data": {apply: func(s booking, e *hotelv1.Linked) {
			s.GuestId = e.GuestId
			s.Contact = &hotelv1.Contact{Name: strings.Replace(e.Contact.GetPhone(), "123", "Bob", 1)}
		}},
		"another field of the same subject": {apply: func(s booking, _ *hotelv1.Linked) {
			s.Contact = &hotelv1.Contact{Phone: s.Companions[0].Name}
			s.GuestId = s.Companions[0].GuestId
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := decideEvents(state, decider.Apply(test.apply), linked)
			requireRejectionOf(t, test.wantField, err)
		})
	}

	relink := decider.Apply(func(s booking, e *hotelv1.Linked) { s.GuestId = e.GuestId })
	t.Run("Forget comes too late", func(t *testing.T) {
		_, err := decideEvents(state, relink, linked, decider.Forget("visitor-1"))
		requireRejectionOf(t, contact, err)
	})

	t.Run("Forget comes first", func(t *testing.T) {
		_, err := decideEvents(state, relink, decider.Forget("visitor-1"), linked)
		require.NoError(t, err)
	})
}

func TestSearchForMovesNeedsFewRounds(t *testing.T) {
	booked := &hotelv1.Booked{}
	for i := range 1024 {
		booked.Companions = append(booked.Companions, &hotelv1.Companion{GuestId: fmt.Sprint("g-", i), Name: "ada"})
	}

	calls := 0
	capitalize := decider.Apply(func(s booking, e *hotelv1.Booked) {
		calls++
		s.Companions = e.Companions
		for _, companion := range s.Companions {
			companion.Name = strings.ToUpper(companion.Name)
		}
	})
	_, err := decideEvents(&hotelv1.Booking{}, capitalize, booked)
	require.NoError(t, err)
	require.Equal(t, 1+2*10, calls, "one call for the result, and two for each bit")
}

func TestUpcasterCannotMovePersonalData(t *testing.T) {
	replaceID := decider.Upcast(func(old *hotelv1.Companion, _ time.Time) (*hotelv1.Linked, error) {
		if old.GuestId == "visitor-1" {
			old.GuestId = "user-1"
		}

		return &hotelv1.Linked{GuestId: old.GuestId, Contact: &hotelv1.Contact{Name: old.Name}}, nil
	})
	codec := aggregates.MustTypeOf(guests(replaceID, decider.Ignore[*hotelv1.Linked]())).Codec
	decode := func(subject string) error {
		data := fmt.Appendf(nil, `{"guestId": %q, "name": "Ada"}`, subject)
		_, err := codec.DecodeEvent(&event.Envelope{Type: "hotel.v1.Companion", Data: data})
		return err
	}

	require.NoError(t, decode("visitor-2"))
	require.ErrorIs(t, decode("visitor-1"), event.ErrUndecodable)
	require.ErrorContains(t, decode("visitor-1"), "hotel.v1.Linked.contact gets the data of another subject")
}

// withUnknown adds a field with the text "Ada" that another release knows.
func withUnknown[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 99, protowire.BytesType), "Ada"))
	return m
}

func encode(t *testing.T, m any) string {
	data, err := codec.Marshal(m.(proto.Message))
	require.NoError(t, err)
	return string(data)
}

func TestUnknownFieldsAreNotRecorded(t *testing.T) {
	companion := withUnknown(&hotelv1.Companion{GuestId: "g-1"})
	for name, e := range map[string]proto.Message{
		"outermost": withUnknown(&hotelv1.Booked{}),
		"nested":    &hotelv1.Booked{GuestId: "g-1", Contact: withUnknown(&hotelv1.Contact{})},
		"list":      &hotelv1.Booked{Companions: []*hotelv1.Companion{{}, companion}},
		"map":       &hotelv1.Booked{Rooms: map[string]*hotelv1.Companion{"7": companion}},
	} {
		t.Run(name, func(t *testing.T) {
			events, err := decideEvents(&hotelv1.Commented{}, decider.Ignore[*hotelv1.Booked](), e)
			require.NoError(t, err)
			require.NotContains(t, encode(t, events[0]), "Ada")
			require.Contains(t, encode(t, e), "Ada", "the handler's own message must not change")
		})
	}
}

func TestUnknownFieldsAreNotDecoded(t *testing.T) {
	// Without this, the messages would be refused.
	require.NoError(t, codec.IgnoreFields([]string{"hotel.v1.Companion:99", "hotel.v1.Guest:99"}))
	decoder := aggregates.MustTypeOf(guests(decider.Ignore[*hotelv1.Booked]())).Codec
	t.Run("event", func(t *testing.T) {
		data := encode(t, &hotelv1.Booked{Companions: []*hotelv1.Companion{withUnknown(&hotelv1.Companion{})}})
		stored := &event.Envelope{Type: "hotel.v1.Booked", ContentType: codec.ContentTypeProtobuf, Data: []byte(data)}
		e, err := decoder.DecodeEvent(stored)
		require.NoError(t, err)
		require.NotContains(t, encode(t, e), "Ada")
	})

	t.Run("state", func(t *testing.T) {
		state, err := decoder.DecodeState([]byte(encode(t, withUnknown(&hotelv1.Guest{}))))
		require.NoError(t, err)
		require.NotContains(t, encode(t, state), "Ada")
	})
}
