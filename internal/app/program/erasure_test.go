package program_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// visitors are in the same boundary as the guests. Only the old type of their event Commented has personal fields.
var visitors = decider.New[*hotelv1.Guest]("visitor", decider.Boundary("reception"),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.SignedUp) (decider.Events, error) {
		return nil, nil
	}),
	decider.Ignore[*hotelv1.Commented](),
	decider.Upcast(func(*hotelv1.Arrived, time.Time) (*hotelv1.Commented, error) { return &hotelv1.Commented{}, nil }))

// hotelWith returns a program with tenants, in which the bookings are shared.
func hotelWith(part program.Entry) (*program.Catalog, error) {
	return program.NewCatalog(program.Builtins{}, part, program.Entry{Tenants: true},
		program.Entry{Type: aggregates.MustTypeOf(hotel.Guests)},
		program.Entry{Type: aggregates.MustTypeOf(visitors)},
		program.Entry{Type: aggregates.MustTypeOf(hotel.Bookings.With(decider.Shared()))})
}

func project[E proto.Message]() projection.Handler {
	return projection.On(func(*pgx.Batch, *event.Recorded, E) {})
}

func projectionOf(handlers ...projection.Handler) program.Entry {
	tables := fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes ();")}}
	spec := projection.Spec{Name: "notes", SchemaVersion: 1, Migrations: tables, On: handlers}
	return program.Entry{Projection: &spec}
}

func subscribeTo[E proto.Message]() subscriber.Handler {
	return subscriber.On(func(context.Context, *event.Recorded, E) error { return nil })
}

// reactTo returns a handler that sends a command to a guest, which belongs to a tenant.
func reactTo[E proto.Message]() reactor.Handler {
	return reactor.Handle(func(e *event.Recorded, _ E) (event.StreamID, *hotelv1.Note) { return e.Stream, nil })
}

func TestProjectionsWithApplyMustHandleErasures(t *testing.T) {
	withApply := func(change func(*projection.Spec), handlers ...projection.Handler) error {
		entry := projectionOf(handlers...)
		entry.Projection.Apply = func(context.Context, pgx.Tx, *projection.Batch) error { return nil }
		change(entry.Projection)
		_, err := hotelWith(entry)
		return err
	}
	ofGuests := func(spec *projection.Spec) { spec.Aggregates = []string{"guest"} }

	require.ErrorContains(t, withApply(func(*projection.Spec) {}), "*decider.Forgotten")
	require.ErrorContains(t, withApply(ofGuests), "personal fields of guest")
	require.NoError(t, withApply(ofGuests, project[*decider.Forgotten]()))
	require.NoError(t, withApply(func(spec *projection.Spec) { spec.Raw = true }), "raw events stay encrypted")

	deletable := aggregates.MustTypeOf(hotel.Guests.With(decider.Deletable()))
	entry := projectionOf(project[*decider.Forgotten]())
	entry.Projection.Apply = func(context.Context, pgx.Tx, *projection.Batch) error { return nil }
	_, err := program.NewCatalog(program.Builtins{}, entry, program.Entry{Type: deletable})
	require.ErrorContains(t, err, "*decider.Deleted")
}

func TestProjectionsMustHandleErasures(t *testing.T) {
	tests := map[string]struct {
		on []projection.Handler
		// wantField is the field that the error names. It is empty if the program is valid.
		wantField string
	}{
		"personal field":      {[]projection.Handler{project[*hotelv1.Registered]()}, "hotel.v1.Registered.name"},
		"through an upcaster": {[]projection.Handler{project[*hotelv1.Commented]()}, "hotel.v1.Arrived.name"},
		"no personal field":   {on: []projection.Handler{project[*hotelv1.Anonymized]()}},
		"with Forgotten":      {on: []projection.Handler{project[*hotelv1.Booked](), project[*decider.Forgotten]()}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := hotelWith(projectionOf(test.on...))
			if test.wantField == "" {
				if err != nil {
					t.Errorf("got %v, want no error", err)
				}

				return
			}

			for _, want := range []string{test.wantField, "*decider.Forgotten"} {
				if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want a configuration error with %q", err, want)
				}
			}
		})
	}
}

// selectionOf returns the event types and the filter of a program's only consumer.
func selectionOf(set *program.Catalog) (wants map[string][]string, filter func(*event.Envelope) bool) {
	switch {
	case len(set.Projections) > 0:
		return set.Projections[0].Wants, set.Projections[0].Filter
	case len(set.Subscribers) > 0:
		return set.Subscribers[0].Projection.Wants, set.Subscribers[0].Projection.Filter
	default:
		return set.Reactors[0].Wants, set.Reactors[0].Filter
	}
}

func TestErasuresComeFromTheConsumersAggregates(t *testing.T) {
	const registered = "hotel.v1.Registered"
	ofGuests := map[string][]string{"reception": {registered, personal.ForgottenType}}
	outbound := &consumerserver.Outbound{Name: "public", BeginAt: consumers.Start, Events: ofGuests["reception"]}
	outbound.Topic = "public.guests"
	outbound.Records = func(*event.Recorded) ([]*kgo.Record, error) { return nil, nil }
	tests := map[string]struct {
		part        program.Entry
		wantTypes   map[string][]string
		wantSources []string
	}{
		"projection": {
			projectionOf(project[*hotelv1.Registered](), project[*decider.Forgotten]()), ofGuests, []string{"guest"},
		},
		"subscriber": {
			program.Entry{Subscriber: &subscriber.Spec{Name: "mail", BeginAt: consumers.End, On: []subscriber.Handler{
				subscribeTo[*hotelv1.Registered](), subscribeTo[*decider.Forgotten](),
			}}},
			ofGuests,
			[]string{"guest"},
		},
		"reactor": {
			program.Entry{Reactor: &reactor.Spec{Name: "notes", BeginAt: consumers.Start, On: []reactor.Handler{
				reactTo[*hotelv1.Registered](), reactTo[*decider.Forgotten](),
			}}},
			ofGuests,
			[]string{"guest"},
		},
		"outbound topic": {program.Entry{Outbound: outbound}, ofGuests, []string{"guest"}},
		"only erasures": {
			projectionOf(project[*decider.Forgotten]()),
			map[string][]string{"reception": {personal.ForgottenType}, "booking": {personal.ForgottenType}},
			[]string{"guest", "visitor", "booking"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			set, err := hotelWith(test.part)
			if err != nil {
				t.Fatal(err)
			}

			wants, filter := selectionOf(set)
			if diff := cmp.Diff(test.wantTypes, wants); diff != "" {
				t.Errorf("event types (-want +got):\n%s", diff)
			}

			var sources []string
			for _, aggregate := range set.TypeNames() {
				if filter(&event.Envelope{Aggregate: aggregate, Type: personal.ForgottenType}) {
					sources = append(sources, aggregate)
				}
			}

			if diff := cmp.Diff(test.wantSources, sources); diff != "" {
				t.Errorf("aggregates whose erasures pass the filter (-want +got):\n%s", diff)
			}
		})
	}
}

func TestFilterOfProjectionCannotSkipErasures(t *testing.T) {
	part := projectionOf(project[*hotelv1.Booked](), project[*decider.Forgotten]())
	part.Projection.Filter = func(e *event.Envelope) bool { return e.Variant != "" }
	set, err := hotelWith(part)
	if err != nil {
		t.Fatal(err)
	}

	_, filter := selectionOf(set)
	for eventType, want := range map[string]bool{"hotel.v1.Booked": false, personal.ForgottenType: true} {
		if got := filter(&event.Envelope{Aggregate: "booking", Type: eventType}); got != want {
			t.Errorf("the filter returns %t for %s, want %t", got, eventType, want)
		}
	}
}

func TestSharedErasuresCannotCauseCommandsOfTenants(t *testing.T) {
	spec := reactor.Spec{Name: "notes", BeginAt: consumers.Start, On: []reactor.Handler{reactTo[*decider.Forgotten]()}}
	_, err := hotelWith(program.Entry{Reactor: &spec})
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "but bookings do not") {
		t.Errorf("got %v, want a configuration error that names the bookings", err)
	}
}

func TestMarksOfEventAndStateMustAgree(t *testing.T) {
	guests := hotel.Guests.With(decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Country = e.Name }))
	_, err := program.NewCatalog(program.Builtins{}, program.Entry{Type: aggregates.MustTypeOf(guests)})
	for _, want := range []string{"aggregate guest", "hotel.v1.Registered.name", "hotel.v1.Guest.country"} {
		if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a configuration error with %q", err, want)
		}
	}
}

func TestHandlersWithoutMarksAreNotCalled(t *testing.T) {
	board := decider.New[*hotelv1.Commented]("board",
		decider.Handle(func(decider.CommandInfo, *hotelv1.Commented, *hotelv1.Note) (decider.Events, error) {
			return nil, nil
		}),
		decider.Apply(func(_, _ *hotelv1.Commented) { t.Error("the event handler was called") }))
	if _, err := program.NewCatalog(program.Builtins{}, program.Entry{Type: aggregates.MustTypeOf(board)}); err != nil {
		t.Fatal(err)
	}
}

func TestUpcastersMustKeepMarks(t *testing.T) {
	type booked = hotelv1.Booked
	tests := map[string]struct {
		upcast func(old *hotelv1.Companion) *booked
		// wantField is the field that the error names. It is empty if the program is valid.
		wantField string
	}{
		"same subject": {upcast: func(old *hotelv1.Companion) *booked {
			return &booked{GuestId: old.GuestId, Contact: &hotelv1.Contact{Name: old.Name}}
		}},
		"computed subject": {
			func(old *hotelv1.Companion) *booked {
				return &booked{GuestId: "user-" + old.GuestId, Contact: &hotelv1.Contact{Name: old.Name}}
			},
			"hotel.v1.Booked.contact",
		},
		"no subject": {
			func(old *hotelv1.Companion) *booked { return &booked{Contact: &hotelv1.Contact{Name: old.Name}} },
			"hotel.v1.Booked.contact",
		},
		"no mark": {
			func(old *hotelv1.Companion) *booked { return &booked{GuestId: old.Name} },
			"hotel.v1.Booked.guest_id",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			upcast := func(old *hotelv1.Companion, _ time.Time) (*booked, error) { return test.upcast(old), nil }
			bookings := aggregates.MustTypeOf(hotel.Bookings.With(decider.Upcast(upcast)))
			_, err := program.NewCatalog(program.Builtins{}, program.Entry{Type: bookings})
			if test.wantField == "" {
				require.NoError(t, err)
				return
			}

			require.ErrorIs(t, err, event.ErrConfig)
			require.ErrorContains(t, err, "hotel.v1.Companion.name into "+test.wantField)
		})
	}
}
