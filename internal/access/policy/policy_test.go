package policy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	customers "github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func vocabulary(t testing.TB) *Vocabulary {
	t.Helper()
	v, err := NewVocabulary(shoptest.Types(), ReadModel{Name: "daily_sales"})
	if err != nil {
		t.Fatal(err)
	}

	return v
}

func parse(t testing.TB, text string) *Set {
	t.Helper()
	s, err := Parse(vocabulary(t), []Source{{Name: "test.cedar", Text: []byte(text)}})
	if err != nil {
		t.Fatal(err)
	}

	return s
}

// builtIn returns the built-in policies with those of the shop.
func builtIn(t testing.TB) *Set {
	t.Helper()
	s, err := Parse(vocabulary(t), append(Defaults(), Source{
		Name: "order",
		Text: []byte(order.Policies),
	}, Source{Name: "customer", Text: []byte(customers.Policies)},
		Source{
			Name: "reactor",
			Text: []byte(`@id("reactor-purchases") permit (principal == Service::"react", action == Action::"customer.v1.RecordPurchase", resource);`),
		}))
	if err != nil {
		t.Fatal(err)
	}

	return s
}

// The built-in policies need no aggregates but the built-in ones.
func TestDefaults(t *testing.T) {
	words, err := NewVocabulary([]*aggregates.Type{shoptest.Account})
	if err != nil {
		t.Fatal(err)
	}

	if _, err := Parse(words, Defaults()); err != nil {
		t.Error(err)
	}
}

func TestTwoAggregatesCannotShareACommand(t *testing.T) {
	commands := []aggregates.Command{{Type: "Expire"}}
	_, err := NewVocabulary([]*aggregates.Type{
		{Name: "booking", Plural: "bookings", Commands: commands},
		{Name: "guest", Plural: "guests", Commands: commands},
	})
	require.ErrorContains(t, err, "booking and guest both handle the command Expire")
}

func user(id string, roles ...string) principal.Principal {
	return principal.Principal{Kind: principal.User, ID: id, Roles: roles}
}

var (
	customer  = user("ada", "customer")
	clerk     = user("bob", "clerk")
	auditor   = user("cy", "auditor")
	admin     = user("dan", "admin")
	nobody    = user("eve")
	react     = principal.Principal{Kind: principal.Service, ID: "react"}
	cli       = principal.Principal{Kind: principal.Service, ID: "cli"}
	stranger  = principal.Principal{Kind: principal.Service, ID: "stranger"}
	anonymous principal.Principal
)

// orderRequest returns a request to send a command to an order of owner. If owner is empty, the order does not exist.
func orderRequest(p principal.Principal, command, owner string, change ...func(*Request)) *Request {
	facts := aggregates.Facts{Attributes: map[string]any{"status": "", "totalCents": int64(0), "currency": ""}}
	if owner != "" {
		facts.Attributes["status"] = "placed"
		facts.Members = aggregates.Members{"owner": {owner}}
	}

	r := &Request{Principal: p, Command: "order.v1." + command, Stream: "o-1", Exists: owner != "", Facts: given(facts)}
	for _, f := range change {
		f(r)
	}

	return r
}

func withNewOwner(owner string) func(*Request) {
	return func(r *Request) { setAssigned(r, aggregates.Members{"owner": {owner}}) }
}

func withAttributes(attributes map[string]any) func(*Request) {
	return func(r *Request) {
		facts := r.Facts()
		facts.Attributes = attributes
		r.Facts = given(facts)
	}
}

func setAssigned(r *Request, assigned aggregates.Members) {
	facts := r.Facts()
	facts.Assigned = assigned
	r.Facts = given(facts)
}

func noFacts() aggregates.Facts { return aggregates.Facts{} }

func given(facts aggregates.Facts) func() aggregates.Facts {
	return func() aggregates.Facts { return facts }
}
func backdated(r *Request) { r.Backdated = true }

// The built-in policies allow or deny each command as expected, and the decision names the policy.
func TestBuiltInCommandPermissions(t *testing.T) {
	s := builtIn(t)
	purchase := func(p principal.Principal) *Request {
		return &Request{Principal: p, Command: "customer.v1.RecordPurchase", Stream: "ada", Facts: noFacts}
	}
	for name, c := range map[string]struct {
		r       *Request
		allowed bool
		policy  string
	}{
		"customer pays own order":       {orderRequest(customer, "PayOrder", "ada"), true, "customer-own-orders"},
		"customer ships own order":      {orderRequest(customer, "ShipOrder", "ada"), false, DefaultDeny},
		"customer pays another's order": {orderRequest(customer, "PayOrder", "bea"), false, DefaultDeny},
		"customer pays no order":        {orderRequest(customer, "PayOrder", ""), false, DefaultDeny},
		"customer places for themselves": {
			orderRequest(customer, "PlaceOrder", "", withNewOwner("ada")),
			true,
			"customer-places-order",
		},
		"customer places for another": {
			orderRequest(customer, "PlaceOrder", "", withNewOwner("bea")),
			false,
			DefaultDeny,
		},
		"customer places over another's order": {
			orderRequest(customer, "PlaceOrder", "bea", withNewOwner("ada")),
			false,
			DefaultDeny,
		},
		"customer places own order again": {
			orderRequest(customer, "PlaceOrder", "ada", withNewOwner("ada")),
			true,
			"customer-places-order",
		},
		"customer gives own order to another": {
			orderRequest(customer, "PlaceOrder", "ada", withNewOwner("bea")),
			false,
			DefaultDeny,
		},
		"customer backdates": {
			orderRequest(customer, "PayOrder", "ada", backdated),
			false,
			"backdating",
		},
		"customer records a purchase": {purchase(customer), false, DefaultDeny},
		"a customer by role only: a service": {
			orderRequest(principal.Principal{
				Kind:  principal.Service,
				ID:    "ada",
				Roles: []string{"customer"},
			}, "PayOrder", "ada"),
			false,
			DefaultDeny,
		},
		"clerk ships any order":                    {orderRequest(clerk, "ShipOrder", "ada"), true, "clerk-orders"},
		"clerk ships an order that does not exist": {orderRequest(clerk, "ShipOrder", ""), true, "clerk-orders"},
		"clerk backdates": {
			orderRequest(clerk, "ShipOrder", "ada", backdated),
			false,
			"backdating",
		},
		"clerk records a purchase":       {purchase(clerk), false, DefaultDeny},
		"auditor changes nothing":        {orderRequest(auditor, "AnnotateOrder", "cy"), false, DefaultDeny},
		"admin ships any order":          {orderRequest(admin, "ShipOrder", "ada"), true, "admin"},
		"admin backdates":                {orderRequest(admin, "ShipOrder", "ada", backdated), true, "admin"},
		"admin records a purchase":       {purchase(admin), true, "admin"},
		"a user without roles":           {orderRequest(nobody, "PayOrder", "eve"), false, DefaultDeny},
		"the reactor records a purchase": {purchase(react), true, "reactor-purchases"},
		"the reactor ships":              {orderRequest(react, "ShipOrder", "ada"), false, DefaultDeny},
		"the command line backdates": {
			orderRequest(cli, "PlaceOrder", "", withNewOwner("ada"), backdated),
			true,
			"command-line",
		},
		"another service": {purchase(stranger), false, DefaultDeny},
		"anonymous":       {orderRequest(anonymous, "PayOrder", "ada"), false, DefaultDeny},
	} {
		if d := s.Command(c.r); d.Allowed != c.allowed || d.Policy != c.policy || d.Err != nil {
			t.Errorf("%s: %+v; want %v by %s", name, d, c.allowed, c.policy)
		}
	}

	// An admin may send every command, an anonymous caller none.
	for _, typ := range shoptest.Types() {
		for _, c := range typ.Commands {
			facts := typ.Facts("x", typ.Initial())
			r := &Request{Command: c.Type, Stream: "x", Facts: given(facts), Principal: admin}
			if d := s.Command(r); !d.Allowed || d.Err != nil {
				t.Errorf("admin, %s: %+v", c.Type, d)
			}

			r.Principal = anonymous
			if d := s.Command(r); d.Allowed || d.Err != nil {
				t.Errorf("anonymous, %s: %+v", c.Type, d)
			}

			as, err := s.WithAnonymous([]string{"admin"})
			if err != nil {
				t.Fatal(err)
			}

			if d := as.Command(r); !d.Allowed {
				t.Errorf("anonymous as admin, %s: %+v", c.Type, d)
			}
		}
	}
}

func TestScopesOfQueries(t *testing.T) {
	s := builtIn(t)
	for _, c := range []struct {
		p principal.Principal
		// The scopes of orders.read, orders.history, customers.read, customers.history, daily_sales.read.
		want string
	}{
		{customer, "owner none owner none none"},
		{clerk, "all none none none none"},
		{auditor, "all all all all all"},
		{admin, "all all all all all"},
		{user("ada", "customer", "clerk"), "all none owner none none"},
		{nobody, "none none none none none"},
		{cli, "all all all all all"},
		{react, "none none none none none"},
		{
			principal.Principal{Kind: principal.Service, ID: "ada", Roles: []string{"customer"}},
			"none none none none none",
		},
		{anonymous, "none none none none none"},
	} {
		var got []string
		for _, q := range []string{
			"orders.read", "orders.history", "customers.read", "customers.history",
			"daily_sales.read",
		} {
			got = append(got, s.Scope(c.p, q).String())
		}

		if g := strings.Join(got, " "); g != c.want {
			t.Errorf("%s %v: %s, want %s", c.p, c.p.Roles, g, c.want)
		}
	}

	if got := s.Scope(admin, "houses.read"); !got.IsNone() {
		t.Errorf("an unknown query: %s", got)
	}
}

func TestCachedScopes(t *testing.T) {
	s := parse(t, `@id("a") permit (principal == User::"ada", action, resource);
		@id("b") permit (principal in Role::"auditor", action, resource);`)
	for range 2 { // the second round uses the cache
		ada := s.Scope(user("ada"), "orders.read")
		bob := s.Scope(user("bob"), "orders.read")
		if !ada.IsAll() || !bob.IsNone() {
			t.Errorf("ada has the scope %q and bob %q, want all and none", ada, bob)
		}
	}

	before := s.Scope(anonymous, "orders.read")
	public, err := s.WithAnonymous([]string{"auditor"})
	if err != nil {
		t.Fatal(err)
	}
	if after := public.Scope(anonymous, "orders.read"); !before.IsNone() || !after.IsAll() {
		t.Errorf("anonymous has the scope %q without roles and %q as an auditor, want none and all", before, after)
	}

	for n := range maxCached {
		s.Scope(user(fmt.Sprint("u-", n)), "orders.read")
	}

	if size := s.scopes.Len(); size > maxCached {
		t.Errorf("the cache has %d entries, want at most %d", size, maxCached)
	}
}

func TestPolicyErrorsHaveLocationAndReason(t *testing.T) {
	const ok = "@id(\"ok\")\npermit (principal, action, resource);\n"
	for name, c := range map[string]struct{ text, want string }{
		"no Cedar": {ok + "permit everything;", "test.cedar:3: it cannot be parsed: "},
		"no semicolon": {
			"@id(\"ok\")\npermit (principal, action, resource)\n",
			"test.cedar:3: it cannot be parsed: there should be ; before the end",
		},
		"no comma": {
			"@id(\"ok\")\npermit (principal action, resource);",
			"test.cedar:2: it cannot be parsed: there should be , before action",
		},
		"an open comment": {"@id(\"a\")\npermit (principal, action, resource) when { \"", "test.cedar:2: "},
		"no ID": {
			ok + "permit (principal, action, resource);",
			`test.cedar:3: it has no ID: write @id("a-name")`,
		},
		"a bad ID": {
			`@id("A b") permit (principal, action, resource);`,
			"test.cedar:1: policy A b: the ID must be",
		},
		"a reserved ID": {`@id("default-deny") permit (principal, action, resource);`, "not default-deny"},
		"an ID twice":   {ok + "\n" + ok, "test.cedar:4: policy ok: the ID is not unique: test.cedar:1 has it"},
		"an unknown action": {
			ok + "@id(\"x\")\npermit (principal, action == Action::\"order.v1.BurnOrder\", resource);",
			"test.cedar:3: policy x: ",
		},
		"an unknown type": {`@id("x") permit (principal is Robot, action, resource);`, "Robot"},
		"an unknown attribute": {
			`@id("x") permit (principal, action == Action::"order.v1.PayOrder", resource) when { resource.colour == "red" };`,
			"colour",
		},
		"another's attribute": {
			`@id("x") permit (principal, action in Action::"commands", resource) when { resource.status == "placed" };`,
			"status",
		},
		"a wrong type": {
			`@id("x") permit (principal, action == Action::"order.v1.PayOrder", resource) when { resource.status > 3 };`,
			"Long",
		},
		"an optional attribute that was not looked for": {
			`@id("x") permit (principal, action == Action::"order.v1.PayOrder", resource) when { context.owner == principal };`,
			"owner",
		},
		"no such pair of action and resource": {
			`@id("x") permit (principal, action == Action::"order.v1.PayOrder", resource is customer);`,
			"policy x: ",
		},
	} {
		_, err := Parse(vocabulary(t), []Source{{Name: "test.cedar", Text: []byte(c.text)}})
		if !errors.Is(err, event.ErrConfig) || !strings.Contains(fmt.Sprint(err), c.want) || len(Problems(err)) == 0 {
			t.Errorf("%s: %v; want %s", name, err, c.want)
		}
	}

	// All problems are reported, sorted by file and line.
	_, err := Parse(vocabulary(t), []Source{
		{Name: "b.cedar", Text: []byte("permit")},
		{Name: "a.cedar", Text: []byte("permit (principal, action, resource);\npermit (principal, action, resource);")},
	})
	var at []string
	for _, p := range Problems(err) {
		at = append(at, fmt.Sprintf("%s:%d", p.File, p.Line))
	}

	if got := strings.Join(at, " "); got != "a.cedar:1 a.cedar:2 b.cedar:1" {
		t.Error(got)
	}
}

// A request whose command or attributes are not as declared is denied, because the policies were not checked for it.
func TestUndeclaredRequestsAreDenied(t *testing.T) {
	s := builtIn(t)
	if d := s.Command(&Request{Principal: admin, Command: "house.v1.Burn", Stream: "h-1"}); d.Allowed || d.Err == nil {
		t.Errorf("an unknown command: got %+v, want a denial with an error", d)
	}

	for name, attributes := range map[string]map[string]any{
		"a missing attribute":  {"status": "placed"},
		"another type":         {"status": int64(1)},
		"a type that is none":  {"status": 1},
		"no attributes at all": nil,
	} {
		request := orderRequest(customer, "PayOrder", "ada", withAttributes(attributes))
		if d := s.Command(request); d.Allowed || d.Err == nil {
			t.Errorf("%s: got %+v, want a denial with an error", name, d)
		}
	}

	// The schema cannot rule out an overflow. Cedar alone would ignore the failing forbid policy and permit the
	// command.
	overflow := parse(t, `@id("a") permit (principal, action, resource);
		@id("b") forbid (principal, action == Action::"order.v1.PayOrder", resource) when { 9223372036854775807 + 1 > 0 };`)
	if d := overflow.Command(orderRequest(admin, "PayOrder", "ada")); d.Allowed || d.Policy != "b" || d.Err == nil {
		t.Errorf("got %+v, want a denial by the policy b, with an error", d)
	}
}

// Policies can depend on amounts: here, clerks may ship only small orders.
func TestAmounts(t *testing.T) {
	s := parse(t, `@id("ships") permit (principal in Role::"clerk", action == Action::"order.v1.ShipOrder", resource);
		@id("small") forbid (principal in Role::"clerk", action == Action::"order.v1.ShipOrder", resource) when { resource.currency != "USD" || resource.totalCents > 10000 };`)
	placed, _ := shoptest.Lookup("order")
	for amount, may := range map[string]bool{"100.00": true, "100.01": false} {
		state := &orderv1.OrderState{
			Customer: "ada",
			Status:   orderv1.OrderStatus_ORDER_STATUS_PAID,
			Total:    &typev1.Money{Amount: amount, Currency: "USD"},
		}
		request := orderRequest(clerk, "ShipOrder", "ada", withAttributes(placed.Attributes(state)))
		if d := s.Command(request); d.Allowed != may || d.Err != nil {
			t.Errorf("%s: got %+v, want only amounts up to 100.00 to be allowed", amount, d)
		}
	}
}

// An explanation lists the relevant policies, with the reason why each does not apply.
func TestExplanation(t *testing.T) {
	s := builtIn(t)
	x, err := s.ExplainCommand(orderRequest(customer, "PayOrder", "bea"))
	if err != nil || x.Allowed || x.Policy != DefaultDeny {
		t.Fatalf("got %+v, %v; want a denial by default", x, err)
	}

	why := map[string]string{}
	for _, c := range x.Policies {
		if c.Applies || c.Line == 0 || c.File == "" {
			t.Errorf("got %+v, want a policy that does not apply, with its file and line", c)
		}

		why[c.ID] = c.Why
	}

	for id, want := range map[string]string{
		"clerk-orders":        `the principal is not in Role::"clerk"`,
		"customer-own-orders": "its conditions do not hold",
		"command-line":        `the principal is not Service::"cli"`,
		"backdating":          "its conditions do not hold",
	} {
		if why[id] != want {
			t.Errorf("%s: %q, want %q", id, why[id], want)
		}
	}

	if _, ok := why["auditor"]; ok {
		t.Error("a policy about queries is considered for a command")
	}

	if x, err := s.ExplainQuery(customer, "orders.read"); err != nil || !x.Allowed ||
		x.Policy != "customer-reads-own-orders" {
		t.Errorf("got %+v, %v; want it to be allowed by customer-reads-own-orders", x, err)
	}

	if _, err := s.ExplainQuery(customer, "houses.read"); !errors.Is(err, event.ErrUnknownType) {
		t.Error(err)
	}
}

// Possible is true for every command that is permitted on some state, and false for callers whom no policy permits
// anything.
func TestPossibleAgreesWithCommand(t *testing.T) {
	s := builtIn(t)
	all := []principal.Principal{customer, clerk, auditor, admin, nobody, react, cli, stranger, anonymous}
	for _, p := range all {
		for _, command := range vocabulary(t).Commands() {
			may := s.Possible(p, command)
			if may.Err != nil || may.Policy == "" {
				t.Fatalf("%s %s: got %+v, want a policy and no error", p, command, may)
			}

			name, ok := strings.CutPrefix(command, "order.v1.")
			if !ok {
				continue
			}

			for _, owner := range []string{"", "ada", "eve"} {
				for _, change := range []func(
					*Request,
				){func(*Request) {}, withNewOwner("ada"), withNewOwner("eve"), backdated} {
					if d := s.Command(orderRequest(p, name, owner, change)); d.Allowed && !may.Allowed {
						t.Errorf("%s may do %s on an order of %q, but Possible denies it", p, command, owner)
					}
				}
			}
		}
	}

	for _, p := range []principal.Principal{auditor, nobody, stranger, anonymous} {
		if d := s.Possible(p, "order.v1.PayOrder"); d.Allowed || d.Policy != DefaultDeny {
			t.Errorf("%s: got %+v, want a denial by default", p, d)
		}
	}

	if d := s.Possible(customer, "order.v1.PayOrder"); !d.Allowed || d.Policy != "customer-own-orders" {
		t.Errorf("got %+v, want it to be allowed by customer-own-orders", d)
	}

	forbids := parse(t,
		`@id("reads") permit (principal, action, resource); @id("not-eve") forbid (principal == User::"eve", action in Action::"queries", resource);`)
	if got := forbids.DeniedBy(nobody, "orders.read"); got != "not-eve" {
		t.Errorf("denied by %s", got)
	}

	if got := s.DeniedBy(clerk, "orders.history"); got != DefaultDeny {
		t.Errorf("denied by %s", got)
	}

	if d := s.Possible(admin, "order.v1.Burn"); d.Allowed || !errors.Is(d.Err, event.ErrUnknownType) {
		t.Errorf("got %+v, want a denial with ErrUnknownType", d)
	}
}
