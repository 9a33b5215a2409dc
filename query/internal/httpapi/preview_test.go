package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// Each command is decided on the current state, and nothing is published.
func TestPreview(t *testing.T) {
	f := apitest.New(t)
	f.History.Snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_SHIPPED, Customer: "ada"},
		Version: 4,
	}
	got := map[string]api.Preview{}
	for _, p := range apitest.Decode[api.PreviewList](t,
		f.Do(http.MethodGet, "/v1/orders/o1/preview", "").Want(200).Body).Items {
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

	if len(f.Processor.Published()) > 0 {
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
	f, _ := apitest.WithAssigner(t, func(c *apitest.Setup) { c.Aggregates = []*aggregates.Type{&typ} })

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
		f.History.Snapshot = aggregates.Snapshot{State: &orderv1.OrderState{}, Version: 1, Assignment: c.ofStream}

		got := f.Do(http.MethodGet, "/v1/orders/o1/preview", "", api.UnitHeader, c.unit).Want(200).Body
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want the code %s", c.name, got, c.want)
		}
	}
}

// Callers see only the commands that they may send, and nothing of streams that they may not see.
func TestPreviewObeysPolicies(t *testing.T) {
	f := apitest.Guarded(t)
	f.History.Snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	preview := func(who string, status int) apitest.Reply {
		t.Helper()
		return f.Do(http.MethodGet, "/v1/orders/o1/preview", "", "Authorization", "Bearer "+who).Want(status)
	}
	if r := preview("eve/auditor", 200); !strings.Contains(r.Body, `"items":[]`) {
		t.Errorf("an auditor changes nothing: %s", r.Body)
	}

	if r := preview("ada/customer", 200); !strings.Contains(r.Body, `"cancel"`) || strings.Contains(r.Body, `"ship"`) {
		t.Errorf("a customer: %s", r.Body)
	}

	preview("bea/customer", 404)
	preview("eve/nobody", 403)
}

// A user may read a stream without being in the relation that its commands need.
func TestPreviewObeysRelations(t *testing.T) {
	f := apitest.Guarded(t, `@id("reads") permit (principal, action == Action::"orders.read", resource);`)
	f.History.Snapshot = aggregates.Snapshot{
		State:   &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_PLACED, Customer: "ada"},
		Version: 1,
	}
	for who, want := range map[string]bool{"ada/customer": true, "bea/customer": false} {
		r := f.As(who, http.MethodGet, "/v1/orders/o1/preview", "").Want(200)
		if got := strings.Contains(r.Body, `"cancel"`); got != want {
			t.Errorf("%s may cancel: got %v, want %v: %s", who, got, want, r.Body)
		}
	}
}

// A user whom the policies limit to some values still gets the button, but only for the user's own streams.
func TestPreviewOffersACommandThatSomeBodyPermits(t *testing.T) {
	f := apitest.Guarded(t, `@id("reads") permit (principal, action == Action::"orders.read", resource);
		@id("few") permit (principal in Role::"guest", action == Action::"order.v1.AddLine", resource)
		when { resource.owner == principal && context.command.quantity == 77 };`)
	f.History.Snapshot = aggregates.Snapshot{State: &orderv1.OrderState{Customer: "ada"}, Version: 1}
	for who, want := range map[string]bool{"ada/guest": true, "bea/guest": false} {
		r := f.As(who, http.MethodGet, "/v1/orders/o1/preview", "").Want(200)
		if got := strings.Contains(r.Body, `"add-line"`); got != want {
			t.Errorf("%s may add a line: got %v, want %v: %s", who, got, want, r.Body)
		}
	}
}
