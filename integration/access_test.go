package integration_test

import (
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Every operation works only for the users whom the policies permit to use it. The test sends requests through the
// gateway, both on dev and on real servers (with all roles in one process). After a user's access is revoked, the
// user's next request is rejected.
func TestAccess(t *testing.T) {
	t.Parallel()
	t.Run("dev", func(t *testing.T) {
		d := harness.NewDev(t)
		access(t, d.Start(t))
		d.Stop(t)
	})
	t.Run("servers", func(t *testing.T) {
		s := harness.OnContainers(t)
		keys := filepath.Join(t.TempDir(), "keys")
		s.Must(t, "keys", keys)
		r := s.Serve(t, strings.Join(harness.AllRoles, ",")+",identity,gateway",
			"--policy-mode", "enforce", "--principal-keys-file", filepath.Join(keys, "principal-keys"),
			"--identity-token-keys", filepath.Join(keys, "token-keys"),
			"--identity-keys-file", filepath.Join(keys, "identity-keys"), "--console-keys-file",
			filepath.Join(keys, "console-keys"),
			"--identity-issuer", "https://shop.example", "--identity-public-url", "https://shop.example",
			"--identity-second-factor=false",
			"--identity-mail-from", "shop@example.com", "--identity-outbox", filepath.Join(t.TempDir(), "outbox"))
		r.AwaitReady(t)
		access(t, s.Target)
		r.Stop(t)
	})
}

// person is a user who has logged in.
type person struct{ id, token, password string }

type accessFixture struct {
	harness.Target
	t                                                    *testing.T
	customer, other, clerk, auditor, admin, noRole, gone person
}

func access(t *testing.T, g harness.Target) {
	a := &accessFixture{Target: g, t: t}
	for role, p := range map[string]*person{
		"customer":  &a.customer,
		"customer ": &a.other,
		"clerk":     &a.clerk,
		"auditor":   &a.auditor,
		"admin":     &a.admin,
		"":          &a.noRole,
		" ":         &a.gone,
	} {
		*p = a.person(fmt.Sprintf("%q", role), strings.TrimSpace(role))
	}

	a.checkPublicOperations()
	a.operations()
	a.checkRevocation()
}

// person creates a user with a role, and logs in.
func (a *accessFixture) person(name, role string) person {
	a.t.Helper()
	address := fmt.Sprintf("u%x@access.example", name)
	args := []string{"user", "create", address, "--name", "Somebody", "--json"}
	if role != "" {
		args = append(args, "--roles", role)
	}

	var made struct{ ID, Password string }
	harness.Response{Body: []byte(a.Must(a.t, args...).Stdout)}.Decode(a.t, &made)
	return person{made.ID, a.login(address, made.Password), made.Password}
}

func (a *accessFixture) login(address, password string) string {
	a.t.Helper()
	var tokens struct{ AccessToken string }
	// The login finds the user in a read model, which may be behind.
	poll.Eventually(a.t, harness.Timeout, address+" logs in", func() error {
		got := a.as(person{}, http.MethodPost, "/v1/auth/login",
			fmt.Sprintf(`{"email":%q,"password":%q}`, address, password))
		if got.Status != http.StatusOK {
			return fmt.Errorf("%s", got)
		}

		got.Decode(a.t, &tokens)
		return nil
	})
	return tokens.AccessToken
}

// as sends a request with the person's token; the zero person has none. It repeats requests that fail with a 5xx
// status, such as 503 from a server that is too busy to check the token.
func (a *accessFixture) as(p person, method, path, body string, headers ...string) harness.Response {
	a.t.Helper()
	authorization := "Authorization: "
	if p.token != "" {
		authorization += "Bearer " + p.token
	}

	var got harness.Response
	_ = poll.Try(30*time.Second, func() error { // the last response counts
		got = a.Do(a.t, method, path, body, append([]string{authorization}, headers...)...)
		if got.Status >= 500 {
			return fmt.Errorf("%s", got)
		}

		return nil
	})
	return got
}

// checkPublicOperations checks the operations that need no token.
func (a *accessFixture) checkPublicOperations() {
	for _, op := range [][2]string{
		{"GET", "/openapi.json"},
		{"GET", "/docs"},
		{"GET", "/console/login"},
		{"GET", "/.well-known/jwks.json"},
		{"POST", "/v1/auth/register"},
		{"POST", "/v1/auth/confirm"},
		{"POST", "/v1/auth/login"},
		{"POST", "/v1/auth/mfa"},
		{"POST", "/v1/auth/refresh"},
		{"POST", "/v1/auth/password/reset"},
		{"POST", "/v1/auth/password/reset/confirm"},
	} {
		if got := a.as(person{}, op[0], op[1], ""); got.Code() == "unauthenticated" || got.Status >= 500 ||
			op[0] == http.MethodGet && got.Status != 200 {
			a.t.Errorf("%s %s without a token: %s", op[0], op[1], got)
		}
	}
}

// operation is an API operation with a person who may use it, a person who may not, and the expected statuses.
type operation struct {
	method, path, body string
	right              person
	want               int
	wrong              person
	deniedStatus       int
}

func (a *accessFixture) operations() {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	order := fmt.Sprintf(`{"customer":%q,"lines":[{"sku":"cd","name":"A disc","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`, a.customer.id)
	one := "/v1/orders/" + a.customer.id + "-1"
	two := "/v1/orders/" + a.customer.id + "-2"
	trial := "/v1/experiments/e-" + a.customer.id
	plan := `{"plan":{"aggregate":"order","unit":"customer","control":"v1","candidate":"v2","primary":{"name":"rating","kind":"mean"}}}`
	for _, op := range []operation{
		{post, one + "/place", order, a.customer, 200, a.other, 403},
		{post, two + "/place", order, a.clerk, 200, a.auditor, 403},
		{
			post, one + "/add-line",
			`{"sku":"lp","name":"A record","quantity":1,"total":{"amount":"20.00","currency":"USD"}}`, a.customer,
			200, a.other, 403,
		},
		{post, one + "/remove-line", `{"sku":"lp"}`, a.customer, 200, a.other, 403},
		{post, one + "/annotate", `{"text":"a gift"}`, a.customer, 200, a.noRole, 403},
		{post, one + "/pay", "{}", a.customer, 200, a.other, 403},
		{post, one + "/ship", "{}", a.clerk, 200, a.auditor, 403},
		{post, one + "/deliver", "{}", a.admin, 200, a.auditor, 403},
		{post, two + "/cancel", "{}", a.customer, 200, a.other, 403},
		{get, one, "", a.customer, 200, a.other, 404},
		{get, "/v1/orders", "", a.customer, 200, a.noRole, 403},
		{get, "/v1/orders?q=cd", "", a.clerk, 200, a.noRole, 403},
		{get, "/v1/customers/" + a.customer.id, "", a.customer, 200, a.other, 404},
		{get, "/v1/customers", "", a.auditor, 200, a.clerk, 403},
		{get, "/v1/sales/daily", "", a.auditor, 200, a.customer, 403},
		{get, one + "/events", "", a.auditor, 200, a.clerk, 403},
		{get, "/v1/events?correlation=pay", "", a.auditor, 200, a.clerk, 403},
		{get, one + "/state", "", a.auditor, 200, a.customer, 403},
		{get, one + "/commands/pay", "", a.customer, 200, a.noRole, 403},
		// the outcome of this person's own command, which was rejected
		{get, one + "/commands/pay", "", a.other, 200, a.noRole, 403},
		{get, "/v1/principal", "", a.noRole, 200, person{}, 401},
		{get, "/asyncapi.json", "", a.noRole, 200, person{}, 401},
		{get, "/v1/me", "", a.noRole, 200, person{}, 401},
		{post, "/v1/me/name", `{"name":"Somebody Else"}`, a.noRole, 204, person{}, 401},
		{post, "/v1/me/email", `{"email":"somebody.else@example.org"}`, a.noRole, 202, person{}, 401},
		{get, "/v1/auth/sessions", "", a.noRole, 200, person{}, 401},
		{del, "/v1/auth/sessions/none", "", a.noRole, 404, person{}, 401},
		{del, "/v1/auth/sessions", "", a.noRole, 204, person{}, 401},
		{post, "/v1/auth/mfa/totp", "{}", a.noRole, 200, person{}, 401},
		{post, "/v1/auth/mfa/totp/activate", `{"code":"000000"}`, a.noRole, 422, person{}, 401},
		{del, "/v1/auth/mfa/totp", "", a.noRole, 409, person{}, 401},
		{post, "/v1/auth/mfa/recovery-codes", "{}", a.noRole, 409, person{}, 401},
		{
			post, "/v1/auth/password",
			fmt.Sprintf(`{"current":%q,"new":"eight grey geese in a row"}`, a.noRole.password), a.noRole, 204,
			person{},
			401,
		},
		{get, "/v1/users", "", a.admin, 200, a.auditor, 403},
		{get, "/v1/users/" + a.gone.id, "", a.admin, 200, a.clerk, 403},
		{post, "/v1/users/" + a.gone.id + "/roles", `{"roles":["clerk"]}`, a.admin, 204, a.clerk, 403},
		{post, "/v1/users/" + a.gone.id + "/lock", `{"reason":"reported_stolen"}`, a.admin, 204, a.clerk, 403},
		{post, "/v1/users/" + a.gone.id + "/unlock", "{}", a.admin, 204, a.clerk, 403},
		{post, "/v1/users/" + a.gone.id + "/forget", "{}", a.admin, 200, a.clerk, 403},
		{post, trial + "/define", plan, a.admin, 200, a.clerk, 403},
		{post, trial + "/start", "{}", a.admin, 200, a.auditor, 403},
		{post, trial + "/outcomes", `{"unit":"ada","metric":"rating","value":4}`, a.admin, 200, a.customer, 403},
		{get, trial + "/assignment?unit=" + a.customer.id, "", a.customer, 200, a.other, 403},
		{post, trial + "/stop", "{}", a.admin, 200, a.clerk, 403},
		{get, "/v1/experiments", "", a.auditor, 200, a.customer, 403},
		{get, trial, "", a.auditor, 200, a.customer, 403},
		{get, trial + "/results", "", a.auditor, 200, a.customer, 403},
	} {
		a.operation(op)
	}

	// The response to a batch has one line for each command.
	line := fmt.Sprintf(`{"aggregate":"order","id":"%s-1","command":"annotate","data":{"text":"again"}}`, a.customer.id)
	for p, want := range map[person]string{
		a.customer: `"status":200`,
		a.other:    `"status":403`,
		a.auditor:  `"status":403`,
	} {
		if got := a.as(p, post, "/v1/commands", line,
			"Content-Type: application/x-ndjson"); !strings.Contains(string(got.Body), want) {
			a.t.Errorf("a batch lacks %s: %s", want, got)
		}
	}

	if got := a.as(person{}, post, "/v1/commands", line, "Content-Type: application/x-ndjson"); got.Status != 401 {
		a.t.Errorf("a batch without a token: %s", got)
	}

	a.operation(operation{del, "/v1/me", "", a.other, 200, person{}, 401})
	// Logging out ends the token's session immediately.
	a.operation(operation{post, "/v1/auth/logout", "", a.noRole, 204, person{}, 401})
	if got := a.as(a.noRole, get, "/v1/me", ""); got.Status != 401 {
		a.t.Errorf("after logging out: %s", got)
	}
}

func (a *accessFixture) operation(op operation) {
	a.t.Helper()
	var headers []string
	if op.method == http.MethodPost &&
		(strings.HasPrefix(op.path, "/v1/orders/") || strings.HasPrefix(op.path, "/v1/experiments/")) {
		headers = append(headers, "Idempotency-Key: "+path.Base(op.path))
	}

	if strings.HasSuffix(op.path, "/pay") {
		headers = append(headers, "Cqrs-Wait-For: sql, search, history")
	}

	if got := a.as(person{}, op.method, op.path, op.body, headers...); got.Status != 401 ||
		got.Code() != "unauthenticated" {
		a.t.Errorf("%s %s without a token: %s", op.method, op.path, got)
	}

	if got := a.as(op.wrong, op.method, op.path, op.body, headers...); got.Status != op.deniedStatus ||
		strings.Contains(string(got.Body), "default-deny") {
		a.t.Errorf("%s %s with the wrong role, want %d: %s", op.method, op.path, op.deniedStatus, got)
	}

	// Read models may be behind.
	err := poll.Try(30*time.Second, func() error {
		if got := a.as(op.right, op.method, op.path, op.body, headers...); got.Status != op.want {
			return fmt.Errorf("%s", got)
		}

		return nil
	})
	if err != nil {
		a.t.Errorf("%s %s with the right role, want %d: %v", op.method, op.path, op.want, err)
	}
}

// checkRevocation checks that users who lost a role or were locked are rejected, even if their token has not expired.
func (a *accessFixture) checkRevocation() {
	note := "/v1/orders/" + a.customer.id + "-1/annotate"
	var live []*livetest.Stream
	for _, p := range []person{a.clerk, a.admin, a.auditor} {
		live = append(live,
			livetest.Open(a.t, 200, a.API+"/v1/orders?customer=nobody", "Authorization: Bearer "+p.token))
		live[len(live)-1].Until(a.t, `"total":0`)
	}
	defer func() { // although nothing changes
		for _, s := range live {
			s.Ends(a.t, "unauthenticated")
		}
	}()
	if got := a.as(a.auditor, http.MethodPost, "/v1/auth/logout", ""); got.Status != http.StatusNoContent {
		a.t.Errorf("logout: %s", got)
	}

	a.Must(a.t, "user", "roles", a.clerk.id, "customer")
	if got := a.as(a.clerk, http.MethodPost, note, `{"text":"still here"}`); got.Status != 401 && got.Status != 403 {
		a.t.Errorf("a user who is no longer a clerk: %s", got)
	}

	a.Must(a.t, "user", "lock", a.admin.id, "--reason", "reported_stolen")
	if got := a.as(a.admin, http.MethodPost, note, `{"text":"still here"}`); got.Status != 401 && got.Status != 403 {
		a.t.Errorf("a locked administrator: %s", got)
	}

	poll.Eventually(a.t, harness.Timeout, "queries are rejected, too", func() error {
		if got := a.as(a.admin, http.MethodGet, "/v1/orders", ""); got.Status != 401 {
			return fmt.Errorf("%s", got)
		}

		return nil
	})
}
