package apiserver

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Each command is decided on the current state, and nothing is published.
func TestPreview(t *testing.T) {
	f := newFixture(t)
	f.history.snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_SHIPPED, Customer: "ada"},
		Version: 4,
	}
	got := map[string]api.Preview{}
	for _, p := range decode[api.PreviewList](t,
		f.do(http.MethodGet, "/v1/orders/o1/preview", "").want(200).body).Items {
		got[p.Command] = p
	}

	for command, code := range map[string]string{
		"deliver":  "",
		"annotate": "",
		"pay":      "order_already_paid",
		"place":    "order_already_placed",
		"cancel":   "order_already_shipped",
	} {
		if p, ok := got[command]; !ok || p.Accepted != (code == "") || code != "" && (p.Code == "" || p.Detail == "") {
			t.Errorf("%s: %+v, want %q", command, p, code)
		}
	}

	if len(f.processor.mu.published) > 0 {
		t.Error("a command was published")
	}
}

func TestPreviewUsesTheVariant(t *testing.T) {
	typ := *aggregates.MustTypeOf(order.Aggregate)
	variant := func(name string, decide func() error) aggregates.Variant {
		return aggregates.Variant{
			Name:   name,
			Decide: func(wire.Command, any, any) ([]any, error) { return nil, decide() },
		}
	}
	typ.Funcs.Variants = []aggregates.Variant{
		variant("v1", func() error { return event.Reject("by_default", "no") }),
		variant("v2", func() error { return event.Reject("by_v2", "no") }),
		variant("panics", func() error { panic("a bug") }),
		variant("hangs", func() error { <-t.Context().Done(); return nil }),
	}
	f, _ := withTrials(t, func(c *setup) { c.Aggregates = []*aggregates.Type{&typ} })

	for _, c := range []struct {
		name, ofStream, unit, want string
	}{
		{"no unit", "", "", "by_default"},
		{"the unit's variant", "", "ada", "by_v2"},
		{"the stream's variant", "ship=v2@ada", "", "by_v2"},
		{"the stream's variant comes first", "ship=v1@bea", "ada", "by_default"},
		{"a stopped experiment", "old=v2@ada", "", "by_default"},
		{"a variant that panics", "ship=panics@ada", "", "by_default"},
		{"a variant that hangs", "ship=hangs@ada", "", "by_default"},
	} {
		f.history.snapshot = aggregates.Snapshot{State: &orderv1.OrderState{}, Version: 1, Assignment: c.ofStream}

		got := f.do(http.MethodGet, "/v1/orders/o1/preview", "", api.UnitHeader, c.unit).want(200).body
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want the code %s", c.name, got, c.want)
		}
	}
}

// Callers see only the commands that they may send, and nothing of streams that they may not see.
func TestPreviewObeysPolicies(t *testing.T) {
	f := guarded(t)
	f.history.snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	preview := func(who string, status int) reply {
		t.Helper()
		return f.do(http.MethodGet, "/v1/orders/o1/preview", "", "Authorization", "Bearer "+who).want(status)
	}
	if r := preview("eve/auditor", 200); !strings.Contains(r.body, `"items":[]`) {
		t.Errorf("an auditor changes nothing: %s", r.body)
	}

	if r := preview("ada/customer", 200); !strings.Contains(r.body, `"cancel"`) || strings.Contains(r.body, `"ship"`) {
		t.Errorf("a customer: %s", r.body)
	}

	preview("bea/customer", 404)
	preview("eve/nobody", 403)
}

// A user may read a stream without being in the relation that its commands need.
func TestPreviewObeysRelations(t *testing.T) {
	f := guarded(t, `@id("reads") permit (principal, action == Action::"orders.read", resource);`)
	f.history.snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	for who, want := range map[string]bool{"ada/customer": true, "bea/customer": false} {
		r := f.as(who, http.MethodGet, "/v1/orders/o1/preview", "").want(200)
		if got := strings.Contains(r.body, `"cancel"`); got != want {
			t.Errorf("%s may cancel: got %v, want %v: %s", who, got, want, r.body)
		}
	}
}

// A user whom the policies limit to some values still gets the button, but only for the user's own streams.
func TestPreviewOffersACommandThatSomeBodyPermits(t *testing.T) {
	f := guarded(t, `@id("reads") permit (principal, action == Action::"orders.read", resource);
		@id("few") permit (principal in Role::"guest", action == Action::"order.v1.AddLine", resource)
		when { resource.owner == principal && context.command.quantity == 77 };`)
	f.history.snapshot = aggregates.Snapshot{State: &orderv1.OrderState{Customer: "ada"}, Version: 1}
	for who, want := range map[string]bool{"ada/guest": true, "bea/guest": false} {
		r := f.as(who, http.MethodGet, "/v1/orders/o1/preview", "").want(200)
		if got := strings.Contains(r.body, `"add-line"`); got != want {
			t.Errorf("%s may add a line: got %v, want %v: %s", who, got, want, r.body)
		}
	}
}

// The outcome of a command comes with the command itself, for those who may see the history.
func TestTheCommandItself(t *testing.T) {
	f := guarded(t)
	f.history.snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	f.history.outcome = wire.Outcome{
		Aggregate:     "order",
		Stream:        "o1",
		CommandID:     "c",
		Kind:          event.Rejected,
		Code:          "no",
		Version:       1,
		CommandOffset: 41,
		Principal:     "user:ada",
	}
	f.processor.sent = &struct {
		transport.Sent
		at int64
	}{
		transport.Sent{
			Command:     wire.Command{Type: "order.v1.AnnotateOrder"},
			ContentType: "application/json",
			Data:        []byte(`{"text":"ring twice"}`),
			At:          start,
		},
		41,
	}
	call := func(who string) reply {
		t.Helper()
		return f.do(http.MethodGet, "/v1/orders/o1/commands/c?content=true", "", "Authorization", "Bearer "+who).
			want(200)
	}
	if got := decode[api.Problem](t, call("eve/auditor").body).Sent; got == nil ||
		string(got.Data) != `{"text":"ring twice"}` || got.Principal != "user:ada" ||
		got.Time != start.Format(time.RFC3339Nano) {
		t.Errorf("%+v", got)
	}

	if r := call("ada/clerk"); strings.Contains(r.body, "ring twice") {
		t.Errorf("a clerk may not see the history: %s", r.body)
	}

	f.processor.sent = nil
	if r := call("eve/auditor"); strings.Contains(r.body, `"sent"`) {
		t.Errorf("the log no longer has it: %s", r.body)
	}
}
