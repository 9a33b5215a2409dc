package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// The outcome of a command comes with the command itself, for those who may see the history.
func TestTheCommandItself(t *testing.T) {
	f := apitest.Guarded(t)
	f.History.Snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	f.History.StoredOutcome = wire.Outcome{
		Aggregate:     "order",
		Stream:        "o1",
		CommandID:     "c",
		Kind:          event.Rejected,
		Code:          "no",
		Version:       1,
		CommandOffset: 41,
		Principal:     "user:ada",
	}
	f.Processor.Logged = &apitest.LoggedCommand{
		Sent: transport.Sent{
			Command:     wire.Command{Type: "order.v1.AnnotateOrder"},
			ContentType: "application/json",
			Data:        []byte(`{"text":"ring twice"}`),
			At:          apitest.Start,
		},
		Offset: 41,
	}
	call := func(who string) apitest.Reply {
		t.Helper()
		return f.Do(http.MethodGet, "/v1/orders/o1/commands/c?content=true", "", "Authorization", "Bearer "+who).
			Want(200)
	}
	if got := apitest.Decode[api.Problem](t, call("eve/auditor").Body).Sent; got == nil ||
		string(got.Data) != `{"text":"ring twice"}` || got.Principal != "user:ada" ||
		got.Time != apitest.Start.Format(time.RFC3339Nano) {
		t.Errorf("%+v", got)
	}

	if r := call("ada/clerk"); strings.Contains(r.Body, "ring twice") {
		t.Errorf("a clerk may not see the history: %s", r.Body)
	}

	f.Processor.Logged = nil
	if r := call("eve/auditor"); strings.Contains(r.Body, `"sent"`) {
		t.Errorf("the log no longer has it: %s", r.Body)
	}
}

// The list includes commands that were refused.
func TestCommandsOfAStream(t *testing.T) {
	f := apitest.New(t)
	f.History.StoredOutcome = wire.Outcome{
		Aggregate:     "order",
		Stream:        "o1",
		CommandID:     "x",
		Kind:          event.Rejected,
		Code:          "order_not_paid",
		Message:       "it is placed",
		Version:       1,
		CommandOffset: 41,
		Principal:     "user:u1",
		Variant:       "shipping=v2",
	}
	list := apitest.Decode[api.CommandList](t,
		f.Do(http.MethodGet, "/v1/orders/o1/commands?outcome=rejected&limit=1", "").Want(200).Body)
	if len(list.Items) != 1 || list.Cursor != "41" {
		t.Fatalf("%+v", list)
	}

	if got := list.Items[0]; got.CommandID != "x" || got.Outcome != "rejected" || got.Code != "order_not_paid" ||
		got.Detail != "it is placed" || got.Principal != "user:u1" || got.Events == nil ||
		got.Assignment == nil || *got.Assignment != (api.Assignment{Experiment: "shipping", Variant: "v2"}) {
		t.Errorf("%+v", got)
	}

	for query, n := range map[string]int{
		"":                  1,
		"?outcome=accepted": 0,
		"?outcome=refused":  1,
		"?cursor=41":        0,
		"?cursor=42":        1,
	} {
		if list := apitest.Decode[api.CommandList](t,
			f.Do(http.MethodGet, "/v1/orders/o1/commands"+query, "").Want(200).Body); len(list.Items) != n {
			t.Errorf("%s: %+v", query, list)
		}
	}

	f.Do(http.MethodGet, "/v1/orders/o1/commands?outcome=lost", "").Want(400)
}

func TestOutcome(t *testing.T) {
	position := event.Position{Aggregate: "order", Partition: 3, Offset: 41}
	f := apitest.New(t)
	f.History.Snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_SHIPPED, Customer: "c1"},
		Version: 4,
	}
	f.History.StoredOutcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "a/b",
		Kind:      event.Accepted,
		Version:   4,
		Position:  position,
		Events:    []event.Ref{{Type: "order.v1.OrderShipped", Version: 4}},
	}
	r := f.Do(http.MethodGet, "/v1/orders/o1/commands/a%2Fb", "").Want(200)
	apitest.Golden(t, "outcome_accepted.json", r.Masked())
	if diff := cmp.Diff(readstore.At{Version: 4}, f.History.StateAt); diff != "" {
		t.Errorf("state at (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff([]event.Position{position}, f.Models["history"].Requested); diff != "" {
		t.Errorf("waited for (-want +got):\n%s", diff)
	}

	f.History.StoredOutcome.Kind = event.Rejected
	f.History.StoredOutcome.Code = "order_already_shipped"
	f.History.StoredOutcome.Message = "it is on its way"
	f.History.StoredOutcome.Events = nil
	r = f.Do(http.MethodGet, "/v1/orders/o1/commands/a%2Fb", "").Want(200)
	apitest.Golden(t, "outcome_rejected.json", r.Masked())

	f.History.StoredOutcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "x",
		Kind:      event.Invalid,
		Code:      "malformed_command",
		Message:   "no JSON",
	}
	if m := f.Do(http.MethodGet, "/v1/orders/o1/commands/x", "").Want(200).JSON(); m["code"] != "malformed_command" ||
		m["status"] != 400.0 {
		t.Errorf("a malformed record: %v", m)
	}

	f.DeadLetters["o1"] = true
	f.History.StoredOutcome.Kind = event.Accepted
	f.History.StoredOutcome.Version = 4
	stale := f.Do(http.MethodGet, "/v1/orders/o1/commands/x", "").Want(200)
	if stale.Header.Get("Cqrs-Stale") != "dead-letters" || !strings.Contains(stale.Body, `"state":null`) {
		t.Errorf("of a dead-lettered stream: %s", stale.Body)
	}
}
