package readstore_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Events are related by their correlation ID or, if they have none, by the ID of their command, across streams and
// pages.
func TestRelated(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	add := func(order string, at int, correlation, command string) {
		t.Helper()
		events, _ := s.Decide("order", order, place("c1", "1.00"), day(at), day(at))
		events[0].CorrelationID, events[0].CausationID = correlation, command
		s.Apply("history", events...)
	}
	add("o1", 3, "", "first")
	add("o2", 1, "first", "second")
	add("o3", 1, "first", "third")
	add("o4", 2, "other", "first") // its command has the ID
	bought, _ := s.Decide("customer", "c1", purchase("o1", 1, usd("1"), day(5)), day(5), day(5))
	bought[0].CorrelationID, bought[0].Origin = "first", "order/o1/1"
	s.Apply("history", bought...)

	related := func(limit int, aggregates ...string) []string {
		t.Helper()
		return pages(t, func(cursor string) (ids []string, next string, err error) {
			p, err := h.Related(t.Context(), "first", aggregates, cursor, limit)
			for _, e := range p.Items {
				if e.Err != nil || e.Body == nil {
					t.Errorf("%+v", e)
				}

				ids = append(ids, fmt.Sprintf("%s/%s", e.Aggregate, e.Stream))
			}

			return ids, p.Cursor, err
		})
	}
	for limit := 1; limit < 6; limit++ {
		if got, want := related(limit, "order", "customer"), []string{
			"order/o2", "order/o3", "order/o4", "order/o1",
			"customer/c1",
		}; !slices.Equal(got, want) {
			t.Errorf("%d a page: %v, want %v", limit, got, want)
		}
	}

	if got, want := related(9, "customer"), []string{"customer/c1"}; !slices.Equal(got, want) {
		t.Errorf("of customers: %v, want %v", got, want)
	}

	first, err := h.Related(t.Context(), "first", []string{"order"}, "", 1)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := h.Related(t.Context(), "other", []string{"order"}, first.Cursor,
		1); !errors.Is(err, readstore.ErrBadCursor) || !errors.Is(err, event.ErrMalformed) {
		t.Errorf("another query's cursor: %v", err)
	}

	if p, err := h.Related(t.Context(), "nobody", []string{"order"}, "", 1); err != nil || len(p.Items) != 0 {
		t.Errorf("an unknown correlation ID: %+v, %v", p, err)
	}

	// With more events, the query uses the indexes.
	s.Exec(`INSERT INTO cqrsflow_history_v1.events (aggregate, stream, version, type, time, recorded_time, content_type, data, causation_id, correlation_id,
			command_offset, last_of_command, partition, event_offset)
		SELECT 'order', 'more-' || n, 1, '', now(), now(), '', '', 'command-' || n, CASE WHEN n % 2 = 0 THEN 'request-' || n END, n, true, 0, n FROM generate_series(1000, 9999) AS n`)
	s.Exec(`ANALYZE cqrsflow_history_v1.events`)
	var plan string
	err = pool.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+readstore.RelatedSQL, "first", []string{"order"},
		day(0), "", "", 0, 9, "").Scan(&plan)
	if err != nil || !strings.Contains(plan, "events_correlation") || !strings.Contains(plan, "events_causation") {
		t.Errorf("%v, %s", err, plan)
	}
}

// What has followed from a command are the events of the given types, and the commands that were rejected.
func TestFollowed(t *testing.T) {
	s, pool := side(t)
	h := readstore.NewHistory(pool, nil, shoptest.Types()...)
	placed, _ := s.Decide("order", "o1", place("c1", "1.00"), day(1), day(1))
	placed[0].CausationID = "first"
	s.Apply("history", placed...)
	bought, _ := s.Decide("customer", "c1", purchase("o1", 1, usd("1"), day(1)), day(1), day(3))
	bought[0].CorrelationID, bought[0].Origin = "first", "order/o1/1"
	s.Apply("history", bought...)
	for correlation, recorded := range map[string]int{"first": 2, "other": 1, "subscriber": 1} {
		_, rejected := s.Decide("order", "o1", place("c1", "1.00"), day(1), day(recorded))
		rejected.CommandID = "no-" + correlation
		rejected.CorrelationID = correlation
		rejected.Origin = "order/o1/1"
		rejected.DeadLettered = correlation == "other"
		if correlation != "subscriber" {
			rejected.Reactor = "purchases"
		}

		s.ApplyOutcome(rejected)
	}

	for id, want := range map[string]int{"first": 1, "no-first": 1, "no-other": 1, "nobody": 0} {
		if got, err := h.RefusedCommands(t.Context(), id, []string{"order"}); err != nil || len(got) != want ||
			want > 0 && got[0].Stream != "o1" {
			t.Errorf("refused commands with the ID %s: %+v, %v", id, got, err)
		}
	}

	followed := func(events ...string) (out []string) {
		t.Helper()
		repeat := wire.Outcome{
			Aggregate:     "order",
			Stream:        "o1",
			CommandID:     "first",
			CorrelationID: "another request",
			Events:        []event.Ref{{Version: 1}},
		}
		all, err := h.Followed(t.Context(), repeat, events)
		if err != nil {
			t.Fatal(err)
		}

		for _, o := range all {
			out = append(out, fmt.Sprintf("%s/%s %s %s %v", o.Aggregate, o.Stream, o.Kind, o.Code, o.Events))
		}

		return out
	}
	if got, want := followed("customer.v1.PurchaseRecorded"), []string{
		"order/o1 rejected order_already_placed []",
		"customer/c1 accepted  [{customer.v1.PurchaseRecorded 1  }]",
	}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}

	same := wire.Outcome{
		Aggregate:     "order",
		Stream:        "o2",
		CommandID:     "first",
		CorrelationID: "first",
		Events:        []event.Ref{{Version: 1}},
	}
	if got, err := h.Followed(t.Context(), same, []string{"customer.v1.PurchaseRecorded"}); len(got) > 0 || err != nil {
		t.Errorf("another caller's command with the same IDs: %+v, %v", got, err)
	}

	s.Exec(`INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, command_id, kind, version, replayed, correlation_id, recorded_time, partition, command_offset, outcome_offset, origin, dead_lettered)
		SELECT 'order', 'more-' || n, 'c', 2, 1, false, 'request-' || n, now(), 0, n, n, 'order/o/' || n, false FROM generate_series(1000, 9999) AS n`)
	s.Exec(`ANALYZE cqrsflow_history_v1.eventless`)
	var plan string
	if err := pool.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+readstore.RefusedFollowUpsSQL,
		[]string{"order/o1/1"}, 9).
		Scan(&plan); err != nil || !strings.Contains(plan, "eventless_origin") {
		t.Errorf("%v, %s", err, plan)
	}
}

func TestRejectionsInChainsAreThoseThatStillHold(t *testing.T) {
	s, pool := side(t)
	placed, _ := s.Decide("order", "o1", place("c1", "1.00"), day(1), day(1))
	placed[0].CausationID = "accepted later"
	s.Apply("history", placed...)
	for _, id := range []string{"rejected", "accepted later", "dead", "of another chain"} {
		_, rejected := s.Decide("order", "o1", place("c1", "1.00"), day(1), day(1))
		rejected.CommandID = id
		rejected.DeadLettered = id == "dead"
		if id != "of another chain" {
			rejected.Origin = "customer/c1/1"
		}

		s.ApplyOutcome(rejected)
	}

	rejections, err := readstore.RejectionsInChains(t.Context(), pool, []string{"customer/c1/1"})

	require.NoError(t, err)
	require.Len(t, rejections, 1)
	require.Equal(t, "rejected", rejections[0].CommandID)
}

func TestEventsOfTypes(t *testing.T) {
	s, pool := side(t)
	other, _ := s.Decide("order", "o1", place("c1", "1.00"), day(1), day(1))
	placed, _ := s.Decide("order", "o2", place("c1", "1.00"), day(1), day(1))
	s.Apply("history", other[0], placed[0])
	streams := []event.Address{placed[0].Address()}

	found, err := readstore.EventsOfTypes(t.Context(), pool, streams, placed[0].Type)
	require.NoError(t, err)
	require.Equal(t,
		[]event.Position{{Aggregate: "order", Partition: placed[0].Partition, Offset: placed[0].Offset}}, found)

	found, err = readstore.EventsOfTypes(t.Context(), pool, streams, "order.v1.OrderPaid")
	require.NoError(t, err)
	require.Empty(t, found)
}
