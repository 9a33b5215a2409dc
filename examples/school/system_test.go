//go:build integration || full

package school_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// orders clears the time of the payment when an order is shipped, because that time serves as a deadline.
var orders = order.Aggregate.With(decider.Apply(func(s *orderv1.OrderState, _ *orderv1.OrderShipped) {
	s.Status = orderv1.OrderStatus_ORDER_STATUS_SHIPPED
	s.PaidAt = nil
}))

// The system has more than the school, so that each kind of part runs with tenants: orders outside the boundary, which
// expire at once, customers that all tenants share, a reactor that sends a transaction, a subscriber, a composite route
// and the console.
func TestMain(m *testing.M) {
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: login}, append(school.Parts(), console.Part(), accounts.Part(),
		school.CardWebhook(cardSecret), school.MonthlyFees(),
		cqrsflow.Aggregate(orders, cqrsflow.List("customer", "paid_at"),
			cqrsflow.Deadline("paid_at", &orderv1.ShipOrder{}, cqrsflow.DueTime)),
		cqrsflow.Aggregate(customer.Aggregate.With(decider.Shared()), cqrsflow.List()),
		reactor.Part(reactor.Spec{Name: "welcome", BeginAt: consumers.Start, On: []reactor.Handler{
			reactor.Handle(func(e *event.Recorded, body *schoolv1.StudentRegistered) (event.StreamID, *schoolv1.Enrol) {
				if !strings.HasPrefix(body.Name, "new") {
					return "", nil
				}

				return e.Stream, &schoolv1.Enrol{Course: "intro"}
			}),
		}}),
		subscriber.Part(subscriber.Spec{
			Name:    "gifts",
			BeginAt: consumers.Start,
			On:      []subscriber.Handler{subscriber.On(gift)},
		}),
		cqrsflow.Compose(cqrsflow.Composite{
			Path:    "/v1/overviews/{id}",
			Summary: "A student with a wallet.",
			Parts: []cqrsflow.CompositePart{
				{Name: "student", Get: "/v1/students/{id}", Optional: true},
				{Name: "wallet", Get: "/v1/wallets/{id}", Optional: true},
			},
		}),
		cqrsflow.Compose(cqrsflow.Composite{
			Path:    "/v1/classes/{id}",
			Summary: "A course with its roster.",
			Parts: []cqrsflow.CompositePart{
				{Name: "course", Get: "/v1/courses/{id}", Optional: true},
				{Name: "roster", Get: "/v1/rosters/{id}", Optional: true},
			},
		}))...)
}

// gift opens a wallet for a student of the introduction. It names no tenant.
func gift(ctx context.Context, e *event.Recorded, body *schoolv1.CourseJoined) error {
	wallets, err := cqrsflow.Client(cqrsflow.FromContext(ctx), school.Wallets)
	if err == nil && body.Course == "intro" {
		_, err = wallets.Do(ctx, e.Stream, &schoolv1.OpenWallet{Balance: 7})
	}

	return err
}

// login believes "ada@acme". The names admin and service have the role admin, and "teacher-…" is a teacher.
func login(r *http.Request) (principal.Principal, error) {
	name, _, _ := r.BasicAuth()
	id, tenant, _ := strings.Cut(name, "@")
	who := principal.Principal{Kind: principal.User, ID: id, Tenant: tenant}
	if id == "admin" || id == "service" {
		who.Roles = []string{"admin"}
	}
	if strings.HasPrefix(id, "teacher-") {
		who.Roles = []string{"teacher"}
	}
	if id == "service" {
		who.Kind = principal.Service
	}

	return who, nil
}

type response struct {
	status int
	header http.Header
	body   string
}

// call sends a request such as `POST /v1/students/ada/enrol {"course": "go"}`, with headers such as "Prefer: wait=1".
func call(t *testing.T, who, request string, headers ...string) response {
	t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	w := httptest.NewRecorder()
	r.SetBasicAuth(who, "")
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	cqrsflowtest.Start(t).App.ServeHTTP(w, r)
	text, _ := io.ReadAll(w.Body)
	return response{w.Code, w.Header(), string(text)}
}

// is checks the status, and that the body has each text, or does not have it if it begins with "!".
func (r response) is(t *testing.T, status int, texts ...string) response {
	t.Helper()
	for _, text := range append(texts, "") {
		if absent, not := strings.CutPrefix(text, "!"); r.status != status || strings.Contains(r.body, absent) == not {
			t.Fatalf("want %d with %s, got %d %s", status, text, r.status, r.body)
		}
	}

	return r
}

// after returns the header that makes a query wait for the command.
func (r response) after() string { return "Cqrs-After: " + r.header.Get("Cqrs-Position") }

func (r response) field(name string) string {
	var fields map[string]any
	_ = json.Unmarshal([]byte(r.body), &fields) // then there is none
	return fmt.Sprint(cmp.Or[any](fields[name], ""))
}

func TestEnrolment(t *testing.T) {
	testmode.RequireServers(t)
	const admin, ada, bob = "admin@one", "ada@one", "bob@one"
	call(t, admin, `POST /v1/courses/go/open {"title": "Go", "capacity": 1, "price": 500}`).is(t, 200)
	call(t, ada, `POST /v1/students/ada/register {"name": "Ada", "email": "ada@example.org"}`).is(t, 200)
	call(t, bob, `POST /v1/students/bob/register {"name": "Bob", "email": "ADA@example.org"}`).
		is(t, 409, `"not_unique"`, `"email"`, `!"ada"`, "!/ada", "!ada@", "! ada") // a hexadecimal ID may contain "ada"
	call(t, bob, `POST /v1/students/bob/register {"name": "Bob", "email": "bob@example.org"}`).is(t, 200)
	call(t, bob, `POST /v1/students/ada/enrol {"course": "go"}`).is(t, 403)
	call(t, admin, `POST /v1/courses/go/take-seat {}`).is(t, 404)

	const allStates = "Prefer: return=all-states"

	// On request, the response has the states that the student may read: the course and the invoice, not the counter.
	enrolled := call(t, ada, `POST /v1/students/ada/enrol {"course": "go"}`, "Idempotency-Key: k", allStates).is(t, 200,
		`"taken":1`, `"amount":500`, `!"last"`)
	call(t, ada, `POST /v1/students/ada/enrol {"course": "go"}`, "Idempotency-Key: k", allStates).is(t, 200,
		"InvoiceIssued", `"taken":1`)
	call(t, ada, `POST /v1/students/ada/enrol {"course": "go"}`, "Idempotency-Key: k").is(t, 200,
		`"name":"Ada"`, `!"streams"`, "!NumberDrawn")
	call(t, bob, `POST /v1/students/bob/enrol {"course": "go"}`, allStates).is(t, 409, `"course_full"`, `"taken":1`)
	call(t, bob, `POST /v1/students/bob/enrol {"course": "go"}`).is(t, 409, `"name":"Bob"`, `!"streams"`)
	for request, want := range map[string]string{
		"/v1/rosters/go":                          `"name":"Ada"`,
		"/v1/invoices?student=ada":                `-1"`,
		"/v1/courses/go/events":                   `"school.v1.Enrol"`,
		"/v1/courses/go/commands":                 `"k"`,
		"/v1/students/ada/commands/k":             "InvoiceIssued",
		"/v1/courses/go/state?version=2":          `"taken":1`,
		"/v1/courses/go/state?version=1":          `!"taken":1`,
		"/v1/students?q=ada":                      `"go"`,
		"/v1/students/bob":                        `!"go"`,
		"/console/streams/course/go":              "student/ada",
		"/console/outcomes/student/ada?command=k": "/streams/course/go",
	} {
		t.Run(request, func(t *testing.T) { call(t, admin, "GET "+request, enrolled.after()).is(t, 200, want) })
	}

	// A payer needs no right to the other wallet, and does not see it.
	call(t, admin, `POST /v1/wallets/ada/open {"balance": 100}`).is(t, 200)
	call(t, admin, `POST /v1/wallets/bob/open {"balance": 7000}`).is(t, 200)
	paid := call(t, ada, `POST /v1/wallets/ada/transfer {"to": "bob", "amount": 30}`, "Idempotency-Key: pay").is(t,
		200, `"balance":70`, `!"bob"`)
	call(t, ada, `POST /v1/wallets/ada/transfer {"to": "bob", "amount": 30}`, "Idempotency-Key: pay", allStates).is(t,
		200, `"balance":70`, `!"bob"`)
	call(t, ada, "GET /v1/wallets/ada/commands/pay", paid.after()).is(t, 200, `!"bob"`)
	call(t, ada, "GET /v1/wallets/bob/commands/pay", paid.after()).is(t, 404)
	call(t, bob, "GET /v1/wallets/bob/commands/pay?content=true", paid.after()).is(t, 200, `!"sent"`)
	call(t, ada, `POST /v1/wallets/ada/transfer {"to": "nobody", "amount": 30}`).is(t, 409, "wallet_unknown",
		`"balance":70`)
	call(t, ada, `POST /v1/wallets/ada/transfer {"to": "../bob", "amount": 30}`).is(t, 422, "invalid_command")

	result, err := cqrsflowtest.Client(t, school.Wallets).Do(cqrsflowtest.AsUser(t, "one/admin", "admin"), "bob",
		&schoolv1.Transfer{To: "ada", Amount: 30}, producer.WithAllStates())
	others, _ := cqrsflowtest.Client(t, school.Wallets).States(result.Outcome)
	if err != nil || result.State.Balance != 7000 || others["ada"].GetBalance() != 100 {
		t.Errorf("%v, %v, %v", result.State, others, err)
	}

	asAda, err := cqrsflowtest.Client(t, school.Wallets).Do(cqrsflowtest.AsUser(t, "one/ada"), "ada",
		&schoolv1.Transfer{To: "bob", Amount: 1}, producer.WithAllStates())
	if err != nil || len(asAda.Events) != 1 {
		t.Errorf("the payer's result has the events %v, %v; want only the payer's own", asAda.Events, err)
	}

	result, err = cqrsflowtest.Client(t, school.Wallets).Do(cqrsflowtest.AsUser(t, "one/bob"), "bob",
		&schoolv1.Transfer{To: "ada", Amount: 1})
	if err != nil {
		t.Fatal(err)
	}

	if len(result.Events) != 1 {
		t.Errorf("without all states, the payer's result has the events %v; want only the payer's own", result.Events)
	}

	if row, err := cqrsflowtest.Read(t, school.Wallets).State(cqrsflowtest.AsUser(t, "one/ada"), "ada",
		query.After(result.Position)); err != nil || row.State.Balance != 100 {
		t.Errorf("%+v, %v", row, err)
	}
}

const placeOrder = `{"customer": "%s", "lines": [{"sku": "cd", "quantity": 1, "price": {"amount": "1.00", "currency": "USD"}}]}`

// Both tenants have the same IDs, so the commands of their reactions would be each other's repeats if their IDs did not
// differ.
func TestConsequencesStayInTheTenant(t *testing.T) {
	testmode.RequireServers(t)
	for _, tenant := range []string{"two", "three"} {
		admin := "admin@" + tenant
		call(t, admin, `POST /v1/courses/intro/open {"title": "Introduction", "capacity": 1}`).is(t, 200)
		call(t, admin, `POST /v1/students/ada/register {"name": "new", "email": "ada@example.org"}`,
			"Cqrs-Await: school.v1.SeatTaken").is(t, 200, "SeatTaken")
		call(t, admin, "POST /v1/orders/o-1/place "+fmt.Sprintf(placeOrder, tenant)).is(t, 200)
		call(t, admin, "POST /v1/orders/o-1/pay {}").is(t, 200)
	}

	for _, tenant := range []event.StreamID{"two", "three"} {
		cqrsflowtest.Await(t, school.Courses, tenant+"/intro", func(c *schoolv1.Course) bool { return c.Taken == 1 })
		cqrsflowtest.Await(t, school.Wallets, tenant+"/ada", func(w *schoolv1.Wallet) bool { return w.Balance == 7 })
		cqrsflowtest.Await(t, orders, tenant+"/o-1", func(o *orderv1.OrderState) bool {
			return o.Customer == string(tenant) && o.Status == orderv1.OrderStatus_ORDER_STATUS_SHIPPED
		})
	}
}

func TestACallerWithoutATenantGetsNothing(t *testing.T) {
	testmode.RequireServers(t)
	const open = `POST /v1/courses/c/open {"title": "C", "capacity": 1}`
	for _, request := range []string{
		open, "GET /v1/courses", "GET /v1/courses/c", "GET /v1/courses/c/events",
		"GET /v1/rosters/c", "GET /v1/orders",
	} {
		call(t, "admin", request).is(t, 403, "tenant_required")
		call(t, "service", request).is(t, 403, "tenant_required")
		call(t, "admin", request, "Cqrs-Tenant: four").is(t, 403)
	}

	if _, err := cqrsflowtest.Client(t, school.Courses).Do(t.Context(), "c",
		&schoolv1.OpenCourse{Title: "C", Capacity: 1}); !errors.Is(err, event.ErrNoTenant) {
		t.Error(err)
	}

	if _, err := cqrsflow.RunQuery(t.Context(), cqrsflowtest.Start(t).App, school.RosterOfCourse,
		query.Param("id", "c")); !errors.Is(err, event.ErrNoTenant) {
		t.Error(err)
	}

	call(t, "service", open, "Cqrs-Tenant: a/b").is(t, 400)
	opened := call(t, "service", open, "Cqrs-Tenant: four").is(t, 200)
	// a cache may have that version of another tenant
	call(t, "ada@four", "GET /v1/courses/c", opened.after(), `If-None-Match: "1"`).is(t, 200)
	call(t, "admin@four", "GET /v1/users").is(t, 403)
	call(t, "admin@four", "GET /v1/customers").is(t, 403) // the admin of a tenant is not that of what all share
	call(t, "admin", "GET /v1/customers").is(t, 200)
}
