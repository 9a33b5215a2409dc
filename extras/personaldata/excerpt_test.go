package personaldata

import (
	"testing"

	"google.golang.org/protobuf/proto"

	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestFilter(t *testing.T) {
	contact := &hotelv1.Contact{Name: "Ada"}
	bob := &hotelv1.Companion{GuestId: "bob", Name: "Bob"}
	eve := &hotelv1.Companion{GuestId: "eve", Name: "Eve"}
	booked := &hotelv1.Booked{
		GuestId:    "ada",
		Contact:    contact,
		Companions: []*hotelv1.Companion{eve, bob},
		Rooms:      map[string]*hotelv1.Companion{"1": bob, "2": eve},
		PriceCents: 100,
	}
	registered := &hotelv1.Registered{Name: "Ada", Country: "UK"}

	tests := map[string]struct {
		filter        subjectFilter
		message, want proto.Message
	}{
		"the subject of a message gets its unmarked fields": {
			subjectFilter{Subject: "ada", Stream: "b-1", Unmarked: true},
			booked,
			&hotelv1.Booked{GuestId: "ada", Contact: contact, PriceCents: 100},
		},
		"unmarked fields can be left out": {
			subjectFilter{Subject: "ada", Stream: "b-1"},
			booked,
			&hotelv1.Booked{GuestId: "ada", Contact: contact},
		},
		"the subject of elements gets only these elements": {
			subjectFilter{Subject: "bob", Stream: "b-1", Unmarked: true},
			booked,
			&hotelv1.Booked{Companions: []*hotelv1.Companion{bob}, Rooms: map[string]*hotelv1.Companion{"1": bob}},
		},
		"the stream is the subject": {
			subjectFilter{Subject: "ada", Stream: "ada", Unmarked: true},
			registered,
			registered,
		},
		"another stream":  {subjectFilter{Subject: "bob", Stream: "ada", Unmarked: true}, registered, nil},
		"another subject": {subjectFilter{Subject: "zoe", Stream: "b-1", Unmarked: true}, booked, nil},
		"erased fields": {
			subjectFilter{Subject: "ada", Stream: "b-1", Unmarked: true},
			&hotelv1.Booked{GuestId: "ada", PriceCents: 1}, nil,
		},
		"no marks": {subjectFilter{Subject: "ada", Stream: "ada", Unmarked: true}, contact, nil},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := test.filter.Of(test.message); !proto.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

func TestEventsWithoutMarks(t *testing.T) {
	unmarked := &hotelv1.Contact{Name: "Bob"}
	ofBob := &hotelv1.Companion{GuestId: "bob", Name: "Bob"}
	own := subjectFilter{Subject: "ada", Stream: "ada", Unmarked: true, OwnStream: true}
	tests := map[string]struct {
		filter subjectFilter
		forms  []proto.Message
		want   proto.Message
	}{
		"in the subject's own stream": {own, []proto.Message{unmarked}, unmarked},
		"in another stream": {
			subjectFilter{Subject: "ada", Stream: "b-1"},
			[]proto.Message{unmarked},
			nil,
		},
		"upcast to the data of another person": {own, []proto.Message{unmarked, ofBob}, nil},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := test.filter.OfEvent(test.forms); !proto.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}
