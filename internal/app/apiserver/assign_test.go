package apiserver

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// trials is an Assigner for the aggregate type order, with one kind of unit.
type trials struct{ kind string }

func (x *trials) Tries(aggregate string) bool { return aggregate == "order" }

func (x *trials) Assign(_ string, of api.Units) string {
	if u := map[string]string{"customer": of.Customer(), "stream": of.Stream, "user": of.User}[x.kind]; u != "" {
		return "ship=v2@" + u
	}

	return ""
}

func (x *trials) IsSticky(_, experiment string) bool { return experiment == "ship" }

func withTrials(t *testing.T, changes ...func(*setup)) (*fixture, *trials) {
	t.Helper()
	x := &trials{kind: "customer"}
	return newFixture(t, append(changes, func(c *setup) { c.Assigner = x })...), x
}

// A command gets the variant of its unit before it is published. If the unit is not known, it is published without one.
func TestCommandsAreAssigned(t *testing.T) {
	f, x := withTrials(t)
	last := func() string { p := f.processor.mu.published; return p[len(p)-1].Variant }
	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the customer of the order is not its unit: %q", got)
	}

	f.do(http.MethodPost, "/v1/orders/o1/place", placeBody, "Cqrs-Unit", "somebody").want(409)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit overrides the body's: %q", got)
	}

	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}

	f.do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "ship=v2@c1" {
		t.Errorf("the caller's unit is ignored: %q", got)
	}

	f.do(http.MethodPost, "/v1/accounts/a1/deposit", `{"amount":5}`, "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "" {
		t.Errorf("a type without an experiment is assigned %q", got)
	}

	if p := f.do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Unit", "no body").want(400).
		problem(); p.Errors[0].Field != "Cqrs-Unit" {
		t.Error(p)
	}

	x.kind = "stream"
	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`).want(200)
	if got := last(); got != "ship=v2@o1" {
		t.Errorf("the stream is not the unit: %q", got)
	}

	x.kind = "user"
	f.do(http.MethodPost, "/v1/orders/o1/annotate", `{"text":"x"}`, "Cqrs-Unit", "c1").want(200)
	if got := last(); got != "" {
		t.Errorf("a command without a unit is assigned %q", got)
	}

	r := httptest.NewRequest(http.MethodPost, "/v1/orders/o1/annotate", strings.NewReader(`{"text":"x"}`))
	r.Header.Set("Content-Type", "application/json")
	f.send(r.WithContext(principal.NewContext(r.Context(), principal.Principal{
		Kind: principal.User,
		ID:   "u-1",
	}))).want(200)
	if got := last(); got != "ship=v2@u-1" {
		t.Errorf("the caller is not the unit: %q", got)
	}
}

// Customers are always their own unit; otherwise they could choose the variant that they like best, or none. Clerks
// name the customer that they act for.
func TestCustomersDoNotChooseTheirVariant(t *testing.T) {
	access := policies(t, `@id("pay") permit (principal in Role::"payer", action == Action::"order.v1.PayOrder", resource);
		@id("blind") forbid (principal in Role::"payer", action in Action::"queries", resource);`)
	f, _ := withTrials(t, func(c *setup) { c.Authenticate, c.Access = byName, access })
	for _, tc := range []struct{ who, unit, want string }{
		{"ada/customer", "bea", "ada"},
		{"ada/customer", "", "ada"},
		{"cleo/clerk", "bea", "bea"},
		{"dora/payer", "bea", "dora"}, // may read no stream at all
	} {
		f.do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Authorization", "Bearer "+tc.who, "Cqrs-Unit", tc.unit)
		if p := f.processor.mu.published; p[len(p)-1].Variant != "ship=v2@"+tc.want {
			t.Errorf("%s for %q: %q", tc.who, tc.unit, p[len(p)-1].Variant)
		}
	}

	// The body names the customer c1. Whether ada may order for that customer is up to the policies.
	f.do(http.MethodPost, "/v1/orders/o2/place", placeBody, "Authorization", "Bearer ada/customer")
	published := f.processor.mu.published
	if last := published[len(published)-1]; last.Stream != "o2" || last.Variant != "ship=v2@ada" {
		t.Errorf("the command for %s has the variant %q, want one for o2 with the unit ada", last.Stream, last.Variant)
	}
}

func TestBatchesAreAssigned(t *testing.T) {
	f, _ := withTrials(t)
	lines := `{"aggregate":"order","id":"o1","command":"place","data":` + strings.ReplaceAll(placeBody, "\n", "") + `}
{"aggregate":"order","id":"o1","command":"pay","unit":"c1"}
{"aggregate":"order","id":"o1","command":"ship","unit":"no body"}
`
	r := f.do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson").want(200)
	if responses := strings.Split(strings.TrimSpace(r.body), "\n"); len(responses) != 3 ||
		!strings.Contains(responses[2], `"field":"unit"`) {
		t.Error(r.body)
	}

	var got []string
	for _, c := range f.processor.mu.published {
		got = append(got, c.Variant)
	}

	if len(got) != 2 || got[0] != "ship=v2@c1" || got[1] != "ship=v2@c1" {
		t.Errorf("the lines are assigned %q", got)
	}

	f.do(http.MethodPost, "/v1/commands", lines, "Content-Type", "application/x-ndjson", "Cqrs-Unit", "c1").want(400)
}
