package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// A command gets the variant of its unit before it is published. If the unit is not known, it is published without one.
func TestCommandsAreAssigned(t *testing.T) {
	f, x := apitest.WithAssigner(t)
	last := func() string { p := f.Processor.Published(); return p[len(p)-1].Variant }
	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody).Want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the customer of the order is not its unit: %q", got)
	}

	f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Cqrs-Unit", "somebody").Want(409)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit overrides the body's: %q", got)
	}

	f.Do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).Want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}

	f.Do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Unit", "c1").Want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit is ignored: %q", got)
	}

	f.Do(http.MethodPost, "/v1/accounts/a1/deposit", `{"amount":5}`, "Cqrs-Unit", "c1").Want(200)
	if got := last(); got != "" {
		t.Errorf("a type without an experiment is assigned %q", got)
	}

	if p := f.Do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Unit", "no body").Want(400).
		Problem(); p.Errors[0].Field != "Cqrs-Unit" {
		t.Error(p)
	}

	x.Kind = "stream"
	f.Do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).Want(200)
	if got := last(); got != "ship=v2@o1" {
		t.Errorf("the stream is not the unit: %q", got)
	}

	x.Kind = "user"
	f.Do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`, "Cqrs-Unit", "c1").Want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}

	r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/annotate", strings.NewReader(`{"text":"x"}`))
	r.Header.Set("Content-Type", "application/json")
	f.Send(r.WithContext(principal.NewContext(r.Context(), principal.Principal{
		Kind: principal.User,
		ID:   "u-1",
	}))).Want(200)
	if got := last(); got != "ship=v2@u-1" {
		t.Errorf("the caller is not the unit: %q", got)
	}
}

// Customers are always their own unit; otherwise they could choose the variant that they like best, or none. Clerks
// name the customer that they act for.
func TestCustomersDoNotChooseTheirVariant(t *testing.T) {
	access := apitest.Policies(t, `@id("pay") permit (principal in Role::"payer", action == Action::"order.v1.PayOrder", resource);
		@id("blind") forbid (principal in Role::"payer", action in Action::"queries", resource);`)
	f, _ := apitest.WithAssigner(t, func(c *apitest.Setup) { c.Authenticate, c.Access = apitest.ByName, access })
	for _, tc := range []struct{ who, unit, want string }{
		{"ada/customer", "bea", "ada"},
		{"ada/customer", "", "ada"},
		{"cleo/clerk", "bea", "bea"},
		{"dora/payer", "bea", "dora"}, // may read no stream at all
	} {
		f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Authorization", "Bearer "+tc.who, "Cqrs-Unit", tc.unit)
		if p := f.Processor.Published(); p[len(p)-1].Variant != "ship=v2@"+tc.want {
			t.Errorf("%s for %q: %q", tc.who, tc.unit, p[len(p)-1].Variant)
		}
	}

	// The body names the customer c1. Whether ada may order for that customer is up to the policies.
	f.Do(http.MethodPost, "/v1/orders/o2/place", apitest.PlaceBody, "Authorization", "Bearer ada/customer")
	published := f.Processor.Published()
	if last := published[len(published)-1]; last.Stream != "o2" || last.Variant != "ship=v2@ada" {
		t.Errorf("the command for %s has the variant %q, want one for o2 with the unit ada", last.Stream, last.Variant)
	}
}

func TestBatchesAreAssigned(t *testing.T) {
	f, _ := apitest.WithAssigner(t)
	lines := `{"aggregate":"order","id":"o1","command":"place","data":` + strings.ReplaceAll(apitest.PlaceBody, "\n", "") + `}
{"aggregate":"order","id":"o1","command":"pay","unit":"c1"}
{"aggregate":"order","id":"o1","command":"ship","unit":"no body"}
`
	r := f.Do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson").Want(200)
	if responses := strings.Split(strings.TrimSpace(r.Body), "\n"); len(responses) != 3 ||
		!strings.Contains(responses[2], `"field":"unit"`) {
		t.Error(r.Body)
	}

	var got []string
	for _, c := range f.Processor.Published() {
		got = append(got, c.Variant)
	}

	if len(got) != 2 || got[0] != "ship=v2@c1" || got[1] != "ship=v2@c1" {
		t.Errorf("the lines are assigned %q", got)
	}

	f.Do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson", "Cqrs-Unit", "c1").Want(400)
}
