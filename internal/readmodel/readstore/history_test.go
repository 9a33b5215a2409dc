package readstore_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func TestEvents(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	s.Command("order", "o1", place("c1", "1.00"), day(0))
	for i := range 4 {
		s.Command("order", "o1", &orderv1.AnnotateOrder{Text: strings.Repeat("x", i+1)}, day(i))
	}

	// another aggregate's stream of the same name
	s.Command("customer", "o1", purchase("o1", 1, usd("1"), day(0)), day(0))
	var versions []event.Version
	for after := event.Version(0); ; {
		events, more, err := h.Events(t.Context(), "order", "o1", after, 2)
		if err != nil {
			t.Fatal(err)
		}

		for _, e := range events {
			if e.Err != nil || e.Body == nil || e.Aggregate != "order" || e.Stream != "o1" || e.CausationID == "" ||
				!e.LastOfCommand || e.Time.Location() != time.UTC {
				t.Errorf("event %+v", e)
			}

			after = e.Version
			versions = append(versions, e.Version)
		}

		if !more {
			break
		}
	}

	if diff := cmp.Diff([]event.Version{1, 2, 3, 4, 5}, versions); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	if after, err := h.LastPage(t.Context(), "order", "o1", 5, 2); after != 2 || err != nil {
		t.Errorf("the last page begins after %d (%v), want 2", after, err)
	}

	if events, more, err := h.Events(t.Context(), "order", "o1", 5, 2); len(events) != 0 || more || err != nil {
		t.Errorf("after the last: %v, %v, %v", events, more, err)
	}

	for _, after := range []event.Version{0, 7} {
		if _, _, err := h.Events(t.Context(), "order", "o2", after, 2); !errors.Is(err, event.ErrNotFound) {
			t.Errorf("an absent stream, after %d: %v", after, err)
		}
	}

	if _, _, err := h.Events(t.Context(), "thing", "o1", 0, 2); !errors.Is(err, event.ErrUnknownType) {
		t.Errorf("an unknown aggregate: %v", err)
	}

	s.Exec(`UPDATE cqrsflow_history_v1.events SET type = 'order.v9.OrderForgotten' WHERE aggregate = 'order' AND version = 2`)
	s.Exec(`UPDATE cqrsflow_history_v1.events SET data = '\xff' WHERE aggregate = 'order' AND version = 3`)
	events, _, err := h.Events(t.Context(), "order", "o1", 0, 9)
	if err != nil || len(events) != 5 || events[0].Err != nil || !errors.Is(events[1].Err, event.ErrUnknownType) ||
		!errors.Is(events[2].Err, event.ErrUndecodable) {
		t.Errorf("events that cannot be read: %v %v", events, err)
	}

	var unread *readstore.EventError
	if _, err := h.State(t.Context(), "order", "o1", readstore.At{}); !errors.As(err, &unread) || unread.Version != 2 ||
		unread.Type != "order.v9.OrderForgotten" || !errors.Is(err, event.ErrUnknownType) {
		t.Errorf("the state: %v", err)
	}

	if _, err := h.State(t.Context(), "order", "o1", readstore.At{Version: 1}); err != nil {
		t.Errorf("the state before them: %v", err)
	}

	s.Exec(`DELETE FROM cqrsflow_history_v1.events WHERE aggregate = 'order' AND version = 2`)
	if _, err := h.State(t.Context(), "order", "o1", readstore.At{}); !errors.Is(err, event.ErrCorrupt) {
		t.Errorf("a gap: %v", err)
	}
}

// Events and outcomes have the variant that decided them.
func TestVariantThatDecided(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	events, o := s.Decide("order", "o1", place("c1", "1.00"), day(0), day(0))
	events[0].Variant = "shipping=v2@c1"
	o.Variant = "shipping=v2@c1"
	s.Apply("history", events...)
	s.ApplyOutcome(o)
	got, _, err := h.Events(t.Context(), "order", "o1", 0, 9)
	if err != nil || len(got) != 1 || got[0].Variant != o.Variant {
		t.Errorf("events: %+v, %v; want variant %q", got, err, o.Variant)
	}

	one, err := h.Outcome(t.Context(), "order", "o1", attemptOf(o.CommandID), "")
	if err != nil || one.Variant != o.Variant {
		t.Errorf("outcome: %+v, %v; want variant %q", one, err, o.Variant)
	}
}

// The assignment of another stream names a unit that the readers of the transaction's target may not know.
func TestOutcomeOfATransactionHasOnlyTheVariantOfItsTarget(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	ofTarget, o := s.Decide("order", "o1", place("zoe", "1.00"), day(0), day(0))
	ofOther, _ := s.Decide("order", "o2", place("ada", "1.00"), day(0), day(0))
	events := append(ofTarget, ofOther...)
	for i, variant := range []string{"shipping=v2@zoe", "shipping=v1@ada"} {
		events[i].Variant = variant
		events[i].Boundary = "shop"
		events[i].Transaction = event.Transaction{Type: "order.v1.Split", Aggregate: "order", Stream: "o1"}
		events[i].CausationID = o.CommandID
		events[i].Partition = events[0].Partition
		events[i].CommandOffset = events[0].CommandOffset
	}

	s.Apply("history", events...)
	got, err := h.Outcome(t.Context(), "order", "o1", attemptOf(o.CommandID), "")
	if err != nil || len(got.Events) != 2 || got.Variant != "shipping=v2@zoe" {
		t.Errorf("got %+v, %v; want two events and the variant of zoe", got, err)
	}
}

// What happened before a stream was created makes no state. A stream that no event creates begins with the earliest
// one.
func TestAStateHasTheLatestAssignmentOfItsStream(t *testing.T) {
	s, pool := side(t)
	placed, _ := s.Decide("order", "o1", place("c1", "1.00"), day(0), day(0))
	placed[0].Variant = "shipping=v2@c1"
	noted, _ := s.Decide("order", "o1", &orderv1.AnnotateOrder{Text: "unassigned"}, day(1), day(1))
	s.Apply("history", slices.Concat(placed, noted)...)

	got, err := readstore.NewHistory(pool, nil, shoptest.Types()...).State(t.Context(), "order", "o1", readstore.At{})
	if err != nil || got.Assignment != "shipping=v2@c1" {
		t.Errorf("got the assignment %q, %v; want that of the first event", got.Assignment, err)
	}
}

func TestStateBeforeTheFirstEvent(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	placed, _ := s.Decide("order", "o1", place("c1", "1.00"), day(5), day(10))
	noted, _ := s.Decide("order", "o1", &orderv1.AnnotateOrder{Text: "early"}, day(2), day(11))
	late, _ := s.Decide("customer", "c1", purchase("o1", 1, usd("1"), day(5)), day(5), day(10))
	early, _ := s.Decide("customer", "c1", purchase("o2", 1, usd("1"), day(2)), day(2), day(11))
	s.Apply("history", slices.Concat(placed, noted, late, early)...)
	for _, tc := range []struct {
		aggregate string
		stream    event.StreamID
		at        int
		version   event.Version // 0 for none
	}{
		{"order", "o1", 3, 0},
		{"order", "o1", 5, 2},
		{"customer", "c1", 1, 0},
		{"customer", "c1", 3, 2},
		{"customer", "c1", 5, 2},
	} {
		got, err := h.State(t.Context(), tc.aggregate, tc.stream, readstore.At{EffectiveAt: day(tc.at)})
		if got.Version != tc.version || (tc.version == 0) != errors.Is(err, readoptions.ErrNotYet) {
			t.Errorf("%s on day %d: version %d, %v; want version %d", tc.aggregate, tc.at, got.Version, err, tc.version)
		}
	}
}

// TestStateAsOf has a stream whose events became known in another order than they happened in:
//
//	version   1 placed   2 note "late"   3 note "early"   4 paid
//	happened  day 0      day 4           day 2            day 6
//	recorded  day 10     day 11          day 12           day 13
func TestStateAsOf(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	step := func(body any, happened, recorded int) {
		var events []event.Recorded
		switch b := body.(type) {
		case *orderv1.PlaceOrder:
			events, _ = s.Decide("order", "o1", b, day(happened), day(recorded))
		case *orderv1.AnnotateOrder:
			events, _ = s.Decide("order", "o1", b, day(happened), day(recorded))
		case *orderv1.PayOrder:
			events, _ = s.Decide("order", "o1", b, day(happened), day(recorded))
		}

		s.Apply("history", events...)
	}
	step(place("c1", "1.00"), 0, 10)
	step(&orderv1.AnnotateOrder{Text: "late"}, 4, 11)
	step(&orderv1.AnnotateOrder{Text: "early"}, 2, 12)
	step(&orderv1.PayOrder{}, 6, 13)
	for _, tc := range []struct {
		name    string
		at      readstore.At
		version event.Version
		status  string
		notes   string
		err     error
	}{
		{"now", readstore.At{}, 4, "PAID", "late early", nil},
		{"version 1", readstore.At{Version: 1}, 1, "PLACED", "", nil},
		{"version 3", readstore.At{Version: 3}, 3, "PLACED", "late early", nil},
		{"version 5", readstore.At{Version: 5}, 0, "", "", readoptions.ErrNotYet},
		{"recorded, before", readstore.At{RecordedAt: day(10).Add(-1000)}, 0, "", "", readoptions.ErrNotYet},
		{"recorded, at once", readstore.At{RecordedAt: day(10)}, 1, "PLACED", "", nil},
		{"recorded, between", readstore.At{RecordedAt: day(12).Add(-1000)}, 2, "PLACED", "late", nil},
		{"recorded, after", readstore.At{RecordedAt: day(99)}, 4, "PAID", "late early", nil},
		{"effective, before", readstore.At{EffectiveAt: day(-1)}, 0, "", "", readoptions.ErrNotYet},
		{"effective, day 0", readstore.At{EffectiveAt: day(0)}, 1, "PLACED", "", nil},
		{"effective, day 3", readstore.At{EffectiveAt: day(3)}, 3, "PLACED", "early", nil},
		{"effective, day 5", readstore.At{EffectiveAt: day(5)}, 3, "PLACED", "late early", nil},
		{"effective, day 6", readstore.At{EffectiveAt: day(6)}, 4, "PAID", "late early", nil},
	} {
		got, err := h.State(t.Context(), "order", "o1", tc.at)
		if !errors.Is(err, tc.err) {
			t.Errorf("%s: %v", tc.name, err)
			continue
		}

		if tc.err != nil {
			continue
		}

		state := got.State.(*orderv1.OrderState)
		var notes []string
		for _, n := range state.GetNotes() {
			notes = append(notes, n.GetText())
		}

		if got.Version != tc.version || state.GetStatus().String() != "ORDER_STATUS_"+tc.status ||
			strings.Join(notes, " ") != tc.notes ||
			!got.RecordedTime.Equal(day(9+int(tc.version))) {
			t.Errorf("%s: version %d, recorded %v, %v, notes %v",
				tc.name, got.Version, got.RecordedTime, state.GetStatus(), notes)
		}
	}

	if _, err := h.State(t.Context(), "order", "o2", readstore.At{EffectiveAt: day(1)}); !errors.Is(err,
		event.ErrNotFound) {
		t.Errorf("an absent stream: %v", err)
	}
}

func TestOutcomes(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	accepted := s.Command("order", "o1", place("c1", "1.00"), day(0))
	got, err := h.Outcome(t.Context(), "order", "o1", attemptOf(accepted.CommandID), "")
	want := accepted
	want.State = nil
	want.Digest = nil
	want.Offset = 0
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}

	for _, absent := range []struct{ stream, id string }{{"o1", "x"}, {"o2", accepted.CommandID}} {
		_, err := h.Outcome(t.Context(), "order", event.StreamID(absent.stream), attemptOf(absent.id), "")
		if !errors.Is(err, event.ErrNotFound) {
			t.Errorf("%v: %v", absent, err)
		}
	}

	// Attempts with the same ID: invalid, rejected, accepted, replayed, and used for another command.
	attempt := func(offset int64, change func(*wire.Outcome)) {
		o := want
		o.CommandID = "k"
		o.Offset = offset
		o.CommandOffset = offset
		o.Events = nil
		o.Fields = nil
		change(&o)
		s.ApplyOutcome(o)
	}
	attempt(100, func(o *wire.Outcome) {
		o.Kind = event.Invalid
		o.Code = "invalid_command"
		o.Fields = []event.FieldError{{Field: "lines[0].sku", Message: "must not be empty"}}
	})
	if got, err := h.Outcome(t.Context(), "order", "o1", attemptOf("k"), ""); err != nil || got.Kind != event.Invalid ||
		len(got.Fields) != 1 || got.Fields[0].Field != "lines[0].sku" {
		t.Errorf("invalid: %+v, %v", got, err)
	}

	attempt(101, func(o *wire.Outcome) { o.Kind, o.Code = event.Rejected, "order_not_paid" })
	if got, err := h.Outcome(t.Context(), "order", "o1", attemptOf("k"), ""); err != nil ||
		got.Kind != event.Rejected ||
		got.Code != "order_not_paid" {
		t.Errorf("rejected: %+v, %v", got, err)
	}

	events, _ := s.Decide("order", "o1", &orderv1.AnnotateOrder{Text: "k"}, day(1), day(1))
	events[0].CausationID, events[0].CommandOffset = "k", 102
	s.Apply("history", events...)
	attempt(103, func(o *wire.Outcome) { o.Replayed = true; o.Events = want.Events })
	attempt(104, func(o *wire.Outcome) {
		o.Kind = event.Invalid
		o.Code = "command_id_reused"
	})
	if got, err := h.Outcome(t.Context(), "order", "o1", attemptOf("k"), ""); err != nil ||
		got.Kind != event.Accepted ||
		got.CommandOffset != 102 || got.Replayed {
		t.Errorf("accepted: %+v, %v", got, err)
	}

	if got, err := h.Outcome(t.Context(), "order", "o1", attemptOf(`"k"`), ""); err != nil || got.CommandOffset != 102 {
		t.Errorf("the ID in quotes: %+v, %v", got, err)
	}

	// Outcomes are listed latest first, in pages, and optionally of one kind.
	list := func(kinds []event.Kind, before int64, limit int) (offsets []int64, more bool) {
		found, more, err := h.Outcomes(t.Context(), "order", "o1", kinds, before, limit, "")
		if err != nil {
			t.Fatal(err)
		}

		for _, o := range found {
			offsets = append(offsets, o.CommandOffset)
			if o.CommandOffset >= 100 && o.CommandID != "k" || kinds != nil && !slices.Contains(kinds, o.Kind) {
				t.Errorf("%+v", o)
			}
		}

		return offsets, more
	}
	if got, more := list(nil, math.MaxInt64, 3); !slices.Equal(got, []int64{104, 103, 102}) || !more {
		t.Errorf("the first page is %v, %v", got, more)
	}

	if got, more := list(nil, 102, 3); len(got) != 3 || got[0] != 101 || more {
		t.Errorf("the second page is %v, %v", got, more)
	}

	if got, _ := list([]event.Kind{event.Invalid}, math.MaxInt64, 9); !slices.Equal(got, []int64{104, 100}) {
		t.Errorf("invalid are %v", got)
	}

	// Another user uses the same ID and is denied. Each sees their own outcome.
	attempt(105, func(o *wire.Outcome) {
		o.Kind = event.Rejected
		o.Code = "order_not_paid"
		o.Principal = "user:ada"
	})
	attempt(106, func(o *wire.Outcome) {
		o.Kind = event.Denied
		o.Code = "permission_denied"
		o.Principal = "user:eve"
	})
	attempt(107, func(o *wire.Outcome) {
		o.Principal = "user:eve"
		o.CommandID = "nothing to do"
	})
	ofAda, _, err := h.Outcomes(t.Context(), "order", "o1", nil, math.MaxInt64, 3, "user:ada")
	var offsets []int64
	for _, o := range ofAda {
		offsets = append(offsets, o.CommandOffset)
	}

	if want := []int64{105, 103, 102}; err != nil || !slices.Equal(offsets, want) {
		t.Errorf("the list for user:ada is %v, %v; want %v", offsets, err, want)
	}

	for caller, want := range map[string]int64{"user:ada": 105, "user:eve": 106, "user:bea": 102} {
		if got, err := h.Outcome(t.Context(), "order", "o1", attemptOf("k"), caller); err != nil ||
			got.CommandOffset != want {
			t.Errorf("for %s: %+v, %v", caller, got, err)
		}
	}
}

// beforeQuery is a tracer that calls a function before each statement.
type beforeQuery func()

func (f beforeQuery) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	f()
	return ctx
}

func (beforeQuery) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// A stream that begins between the two queries of a read was not found. It is not one that began after the time asked
// for.
func TestStreamBeginsDuringRead(t *testing.T) {
	s, db := side(t)
	var id event.StreamID
	queries := 0
	traced := db.Config()
	traced.ConnConfig.Tracer = beforeQuery(func() {
		queries++
		if queries%2 == 0 {
			s.Command("order", string(id), place("c1", "1.00"), day(0))
		}
	})
	var err error
	if db.Pool, err = pgxpool.NewWithConfig(t.Context(), traced); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for i, at := range []readstore.At{
		{},
		{Version: 1},
		{RecordedAt: time.Now().AddDate(100, 0, 0)},
		{EffectiveAt: day(1)},
	} {
		id = event.StreamID(fmt.Sprint("o", i))
		if _, err := readstore.NewHistory(db, nil, shoptest.Types()...).State(t.Context(), "order", id,
			at); !errors.Is(err, event.ErrNotFound) || queries != 2*(i+1) {
			t.Errorf("%+v: %v, after %d queries", at, err, queries)
		}
	}
}

func attemptOf(commandID string) readstore.Attempt { return readstore.Attempt{CommandID: commandID} }
