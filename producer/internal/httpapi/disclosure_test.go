package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

const moreRights = `
@id("own-history")
permit (principal in Role::"customer", action == Action::"orders.history", resource) when { resource.owner == principal };
@id("warehouse-ships")
permit (principal in Role::"warehouse", action == Action::"order.v1.ShipOrder", resource);`

// ownedByAda is a fixture in which the user ada owns every order in the history, and may see that history.
func ownedByAda(t *testing.T) *apitest.Fixture {
	t.Helper()
	f := apitest.Guarded(t, moreRights)
	f.History.Snapshot = aggregates.Snapshot{Version: 9, State: &orderv1.OrderState{Customer: "ada"}}
	return f
}

// logAnnotation puts a command with the text "confidential" into the log.
func logAnnotation(f *apitest.Fixture, stream event.StreamID) {
	f.Processor.Logged = &apitest.LoggedCommand{Sent: transport.Sent{
		Command:     wire.Command{Type: "order.v1.AnnotateOrder", Aggregate: "order", Stream: stream},
		ContentType: "application/json",
		Data:        []byte(`{"text":"confidential"}`),
	}}
}

func TestCommandsWithoutEventsAreForTheirSenders(t *testing.T) {
	f := ownedByAda(t)
	logAnnotation(f, "o1")
	for _, kind := range api.OutcomeKinds {
		t.Run(kind.String(), func(t *testing.T) {
			f.History.StoredOutcome = wire.Outcome{
				Aggregate: "order", Stream: "o1", CommandID: "key-of-bea", Kind: kind, Principal: "user:bea",
			}

			statuses := map[string]int{"ada/customer": 404, "cleo/clerk": 404, "bea/customer": 200, "ann/auditor": 200}
			for who, want := range statuses {
				if r := f.As(who, http.MethodGet, "/v1/orders/o1/commands/key-of-bea?content=true",
					""); r.Status != want {
					t.Errorf("%s gets %d, want %d: %s", who, r.Status, want, r.Body)
				}
			}

			for who, want := range map[string]bool{"ada/customer": false, "ann/auditor": true} {
				r := f.As(who, http.MethodGet, "/v1/orders/o1/commands", "")
				if got := strings.Contains(r.Body, "key-of-bea"); got != want {
					t.Errorf("listed for %s: %v, want %v: %s", who, got, want, r.Body)
				}
			}
		})
	}
}

func TestRefusedOutcomesHideTheVersionOfUnreadableStreams(t *testing.T) {
	f := ownedByAda(t)
	f.Processor.Override = func(c wire.Command, aggregate, _ string, _ []byte) (wire.Outcome, error) {
		o := wire.Outcome{Aggregate: aggregate, Stream: c.Stream, CommandID: c.ID, Kind: event.Rejected, Version: 77}
		if c.ExpectedVersion != nil {
			o.Kind = event.Conflict
			o.Message = "expected version 1 of o1, but it is 77"
		}

		return o, nil
	}

	for name, ifMatch := range map[string]string{"rejection": "", "conflict": `"1"`} {
		t.Run(name, func(t *testing.T) {
			for who, want := range map[string]bool{"will/warehouse": false, "cleo/clerk": true} {
				p := f.Do(http.MethodPost, "/v1/orders/o1/ship", "{}", "Authorization", "Bearer "+who, "If-Match",
					ifMatch).Problem()
				if got := p.Version != nil || strings.Contains(p.Detail, "77"); got != want {
					t.Errorf("%s learns the version: %v, want %v", who, got, want)
				}
			}
		})
	}
}

func TestTransactionsHideUnreadableStreams(t *testing.T) {
	f := ownedByAda(t)
	transaction := wire.Outcome{
		Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Accepted, Version: 1, Principal: "user:ada",
		Events: []event.Ref{
			{Type: "order.v1.OrderPaid", Version: 1, Aggregate: "order", Stream: "o1"},
			{Type: "order.v1.OrderPaid", Version: 2, Aggregate: "order", Stream: "o2"},
			{Type: awaited, Version: 3, Aggregate: "customer", Stream: "ada"},
			{Type: awaited, Version: 4, Aggregate: "customer", Stream: "bea"},
		},
	}
	f.History.StoredOutcome = transaction
	f.Processor.Override = func(wire.Command, string, string, []byte) (wire.Outcome, error) {
		return transaction, nil
	}

	t.Run("a response without all states does not look up the owner of o2", func(t *testing.T) {
		r := f.As("ada/customer", http.MethodPost, "/v1/orders/o1/pay", "{}")
		var streams []string
		for _, e := range apitest.Decode[api.Accepted](t, r.Body).Events {
			streams = append(streams, e.Stream)
		}

		require.Equal(t, []string{"o1", "ada"}, streams)
	})

	for name, send := range map[string]func(who string) []api.EventRef{
		"response": func(who string) []api.EventRef {
			r := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Authorization", "Bearer "+who,
				"Prefer", "return=all-states")
			return apitest.Decode[api.Accepted](t, r.Body).Events
		},
		"batch": func(who string) []api.EventRef {
			r := f.Do(http.MethodPost, "/v1/commands", `{"aggregate":"order","id":"o1","command":"pay"}`,
				"Content-Type", apitest.NDJSON, "Authorization", "Bearer "+who, "Prefer", "return=all-states")
			return apitest.Decode[api.Accepted](t, r.Body).Events
		},
		"recorded outcome": func(who string) []api.EventRef {
			r := f.As(who, http.MethodGet, "/v1/orders/o1/commands/k", "")
			return apitest.Decode[api.Accepted](t, r.Body).Events
		},
		"list of commands": func(who string) []api.EventRef {
			return apitest.Decode[api.CommandList](t,
				f.As(who, http.MethodGet, "/v1/orders/o1/commands", "").Body).Items[0].Events
		},
	} {
		t.Run(name, func(t *testing.T) {
			for who, want := range map[string][]string{
				"ada/customer": {"o1", "o2", "ada"},
				"root/admin":   {"o1", "o2", "ada", "bea"},
			} {
				var got []string
				for _, e := range send(who) {
					got = append(got, e.Stream)
				}

				if !slices.Equal(got, want) {
					t.Errorf("%s sees events of %v, want %v", who, got, want)
				}
			}
		})
	}
}

// The owner of a stream that somebody else's transaction has changed sees the event, but not the transaction itself.
func TestTransactionsOfOthers(t *testing.T) {
	f := ownedByAda(t)

	t.Run("body", func(t *testing.T) {
		logAnnotation(f, "order-of-bea")
		f.History.StoredOutcome = wire.Outcome{
			Boundary: "shop", Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Accepted, Version: 1,
			Command: "order.v1.AnnotateOrder", Principal: "user:bea", Events: []event.Ref{{Version: 1}},
		}
		r := f.As("ada/customer", http.MethodGet, "/v1/orders/o1/commands/k?content=true", "")
		if r.Status != 200 || strings.Contains(r.Body, "confidential") {
			t.Errorf("want 200 without the body, got %d: %s", r.Status, r.Body)
		}
	})

	t.Run("subject", func(t *testing.T) {
		e := event.Envelope{Aggregate: "order", Stream: "o1", Version: 1, Principal: "user:bea"}
		e.Transaction.Type = "customer.v1.Refund"
		e.Transaction.Aggregate = "customer"
		e.Transaction.Stream = "bea"
		f.History.StoredEvents = []readstore.Event{{Recorded: event.Recorded{Envelope: e}}}
		for who, want := range map[string]string{"ada/customer": "", "ann/auditor": "bea"} {
			list := apitest.Decode[api.EventList](t, f.As(who, http.MethodGet, "/v1/orders/o1/events", "").Body)
			if got := list.Items[0].Transaction.Stream; got != want {
				t.Errorf("%s sees the subject %q, want %q", who, got, want)
			}
		}
	})
}

func TestRecordedOutcomesNeedThePermissionsOfTheirContent(t *testing.T) {
	f := ownedByAda(t)
	const path = "/v1/orders/o1/commands/k"

	t.Run("an earlier state needs the history", func(t *testing.T) {
		f.History.StoredOutcome = wire.Outcome{
			Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Accepted, Version: 1, Principal: "user:bea",
			Events: []event.Ref{{Version: 1}},
		}
		reader := apitest.Guarded(t,
			`@id("reads") permit (principal in Role::"reader", action == Action::"orders.read", resource);`)
		reader.History.StoredOutcome = f.History.StoredOutcome
		reader.History.Snapshot = f.History.Snapshot
		for who, want := range map[string]bool{"rita/reader": false, "ann/auditor": true} {
			r := reader.As(who, http.MethodGet, path, "")
			if got := strings.Contains(r.Body, `"customer":"ada"`); r.Status != 200 || got != want {
				t.Errorf("%s sees the state: %v, want %v: %d %s", who, got, want, r.Status, r.Body)
			}
		}
	})

	t.Run("a transaction does not show its sender the other streams that it has changed", func(t *testing.T) {
		f.History.StoredOutcome = wire.Outcome{
			Boundary: "shop", Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Accepted, Version: 9,
			Principal: "user:bea",
			Events: []event.Ref{
				{Aggregate: "order", Stream: "o1", Version: 9}, {Aggregate: "order", Stream: "other", Version: 3},
			},
		}
		r := f.As("bea/customer", http.MethodGet, path, "")
		require.Equal(t, http.StatusOK, r.Status, r.Body)
		require.Contains(t, r.Body, `"state":null`)
		require.NotContains(t, r.Body, "other")
	})

	t.Run("nor if the history has derived the outcome from the events of one stream", func(t *testing.T) {
		f.History.StoredOutcome = wire.Outcome{
			Boundary: "shop", Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Accepted, Version: 9,
			Principal: "user:bea", Command: "customer.v1.Refund", Events: []event.Ref{{Version: 9}},
		}
		if r := f.As("bea/customer", http.MethodGet, path, ""); r.Status != 404 {
			t.Errorf("got %d, want 404: %s", r.Status, r.Body)
		}
	})
}
