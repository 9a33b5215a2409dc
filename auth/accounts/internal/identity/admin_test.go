//go:build integration || full

package identity_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const adminAddress = "boss@example.org"

// administrator returns a client that is logged in with both factors.
func (f *fixture) administrator() *client {
	f.t.Helper()
	_, existed, err := f.services[0].CreateUser(f.t.Context(), identity.Registration{
		Email:    adminAddress,
		Name:     "Grace",
		Password: secret.Of(otherPassword),
		Roles:    []string{"admin"},
	})
	must(f.t, err)
	if existed {
		f.t.Fatal("there already is an administrator")
	}

	c := f.client()
	c.source = "192.0.2.9:1"
	c.login(adminAddress, otherPassword).expect(200, "")
	c.get("/v1/users").expect(403, "permission_denied") // the role needs a second factor
	seed, _ := c.enrol()
	f.advance(time.Minute)
	challenge := c.login(adminAddress, otherPassword).str("challenge")
	c.access = ""
	c.storeTokens(c.post("/v1/auth/mfa", object{
		"challenge": challenge,
		"code":      totp.Code(seed, f.now()),
	}).expect(200, ""))
	return c
}

// Administrators can assign the custom roles that custom policies use.
func TestCustomRoles(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{change: func(c *identity.Config) { c.Roles = []string{"warehouse"} }})
	admin := f.administrator()
	a := admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"warehose"}}).expect(422, "unknown_role")
	if !strings.Contains(a.text, "no role warehose; there are admin, auditor, clerk, customer and warehouse") {
		t.Error(a.text)
	}

	admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"warehouse"}}).expect(204, "")
	if roles := c.get("/v1/me").expect(200, "").body["roles"].([]any); len(roles) != 1 || roles[0] != "warehouse" {
		t.Errorf("the roles are %v", roles)
	}

	if roles := admin.get("/v1/users").expect(200, "").body["roles"].([]any); len(roles) != 5 ||
		roles[4] != "warehouse" {
		t.Errorf("the available roles are %v", roles)
	}

	assert.Regexp(t, `user:\S+ user roles `+id+` with the roles \[warehouse\]`, f.recorded.String())
}

// Administrators can list users, set their roles, and lock and unlock them. Other callers cannot.
func TestAdministration(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	for _, path := range []string{
		"/v1/users/" + id + "/roles", "/v1/users/" + id + "/lock",
		"/v1/users/" + id + "/unlock", "/v1/users/" + id + "/forget",
	} {
		c.post(path, object{}).expect(403, "permission_denied")
		f.client().post(path, object{}).expect(401, "unauthenticated")
		admin.get(path).expect(405, "method_not_allowed")
	}

	c.get("/v1/users").expect(403, "permission_denied")
	f.client().get("/v1/users/"+id).expect(401, "unauthenticated")

	page := admin.get("/v1/users?limit=1").expect(200, "")
	first := page.body["items"].([]any)[0].(object)
	second := admin.get("/v1/users?limit=1&cursor="+page.str("cursor")).expect(200,
		"").body["items"].([]any)[0].(object)
	if first["email"] != adminAddress || second["email"] != ada || second["id"] != id || second["status"] != "active" {
		t.Errorf("pages %v and %v; want the latest first", first, second)
	}

	for _, query := range []string{
		"?limit=0", "?limit=201", "?limit=x", "?cursor=x", "?email=ada", "?name=ada",
		"?q=%00", "?q=%ff", "?ids=", "?ids=a,b%00",
	} {
		admin.get("/v1/users"+query).expect(400, "malformed_request")
	}

	for email, want := range map[string]int{"ADA@example.org": 1, "nobody@example.org": 0} {
		found := admin.get("/v1/users?email="+email).expect(200, "").body["items"].([]any)
		if len(found) != want || want == 1 && found[0].(object)["id"] != id {
			t.Errorf("the address %s finds %v", email, found)
		}
	}

	for query, want := range map[string]int{
		"q=aDA": 1, "q=da%40exa": 1, "q=" + id: 1, "q=%25": 0, "ids=other," + id: 1, "ids=other": 0,
	} {
		found := admin.get("/v1/users?"+query).expect(200, "").body["items"].([]any)
		if len(found) != want || want == 1 && found[0].(object)["id"] != id {
			t.Errorf("%s finds %v", query, found)
		}
	}

	if u := admin.get("/v1/users/"+id).expect(200, ""); u.str("name") != "Ada" || u.str("email") != ada {
		t.Errorf("got the user %s, want Ada's name and address", u.text)
	}

	// Roles apply immediately, also in the existing session.
	admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"clerk", "king"}}).expect(422, "unknown_role")
	admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"clerk", "clerk"}}).expect(422, "invalid_request")
	admin.post("/v1/users/"+id+"/roles", object{}).expect(422, "invalid_request") // probably left out by mistake
	admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"clerk"}}).expect(204, "")
	if roles := c.get("/v1/me").expect(200, "").body["roles"].([]any); len(roles) != 1 || roles[0] != "clerk" {
		t.Errorf("the roles are %v", roles)
	}

	// A lock applies immediately, too.
	admin.post("/v1/users/"+id+"/lock", object{"reason": "Lost phone!"}).expect(422, "invalid_request")
	admin.post("/v1/users/"+id+"/lock", object{"reason": "lost_phone"}).expect(204, "")
	c.get("/v1/me").expect(401, "unauthenticated")
	f.client().login(ada, goodPassword).expect(429, "too_many_attempts")
	if u := admin.get("/v1/users/"+id).expect(200, ""); u.str("status") != "locked" || u.str("reason") != "lost_phone" {
		t.Errorf("after the lock: %s", u.text)
	}

	admin.post("/v1/users/"+id+"/unlock", object{}).expect(204, "")
	c.get("/v1/me").expect(401, "unauthenticated")
	f.advance(time.Second)
	c.login(ada, goodPassword).expect(200, "")

	for _, who := range []string{"somebody", "a%20b"} {
		admin.get("/v1/users/"+who).expect(404, "not_found")
		admin.post("/v1/users/"+who+"/roles", object{"roles": []string{}}).expect(404, "not_found")
		admin.post("/v1/users/"+who+"/lock", object{"reason": "x"}).expect(404, "not_found")
		admin.post("/v1/users/"+who+"/forget", object{}).expect(404, "not_found")
	}

	assert.Regexp(t, `user:\S+ user lock `+id, f.recorded.String())
}

// Administrators who lose the role or the account can no longer administer anything, even with a token that contains
// the role.
func TestASVS_8_3_2_RevokedAdministrators(t *testing.T) {
	f, _, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	admin.post("/v1/users/"+admin.get("/v1/me").str("id")+"/roles", object{"roles": []string{"clerk"}}).expect(204, "")
	admin.post("/v1/users/"+id+"/forget", object{}).expect(403, "permission_denied")
	admin.get("/v1/users").expect(401, "unauthenticated")
	admin.storeTokens(admin.post("/v1/auth/refresh", object{"refreshToken": admin.refresh}).expect(200, ""))
	admin.get("/v1/users").expect(403, "permission_denied")
}

// After a user is erased, logins fail, only the ID is left, and the address is free. The receipt is returned only after
// the erasure is recorded in Kafka.
func TestForget(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	poll.Within(f.t, time.Minute, "Kafka knows the user", func() bool {
		return f.kafka.eventTypes(id) == "UserRegistered"
	})
	f.kafka.setDown(true)
	admin.post("/v1/users/"+id+"/forget", object{}).expect(503, "unavailable")
	c.get("/v1/me").expect(401, "unauthenticated")
	f.kafka.setDown(false)
	r := admin.post("/v1/users/"+id+"/forget", object{}).expect(200, "")
	if r.str("user") != id || r.str("erasedAt") == "" || f.kafka.eventTypes(id) != "UserRegistered UserErased" {
		t.Errorf("the receipt is %s; Kafka has %s", r.text, f.kafka.eventTypes(id))
	}

	for _, place := range []string{"streams", "accounts-file", "postgres-files"} {
		if !strings.Contains(r.text, `"place":"`+place+`"`) {
			t.Errorf("got the receipt %s, want it to name the place %s", r.text, place)
		}
	}

	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	c.login(ada, goodPassword).expect(401, "invalid_credentials")
	f.services[0].Wait()
	rows, err := planted.Rows(t.Context(), f.pool)
	must(t, err)
	if text := string(rows); strings.Contains(text, ada) || strings.Contains(text, "Ada") ||
		!strings.Contains(text, id) {
		t.Errorf("personal data is left, or nothing: %s", text)
	}

	again := admin.post("/v1/users/"+id+"/forget", object{}).expect(200, "")
	if again.str("erasedAt") != r.str("erasedAt") || again.body["again"] != true {
		t.Errorf("the second receipt is %s, the first %s", again.text, r.text)
	}

	admin.get("/v1/users/"+id).expect(404, "not_found")
	f.advance(15 * time.Minute)
	f.register(ada)
	c.login(ada, goodPassword).expect(200, "")
	if now := c.get("/v1/me").str("id"); now == id {
		t.Error("a new user has the ID of the erased one")
	}
}

// Role changes are published to Kafka for other consumers, without names and addresses.
func TestRolesArePublishedToKafka(t *testing.T) {
	f, _, id := newLoggedInFixture(t, options{})
	admin := f.administrator()
	f.kafka.setDown(true)
	admin.post("/v1/users/"+id+"/roles", object{"roles": []string{"clerk"}}).expect(204, "")
	f.services[0].Wait()
	f.kafka.setDown(false)
	must(t, f.services[0].PublishChanges(t.Context())) // as Run does
	if got := f.kafka.eventTypes(id); got != "UserRegistered UserChanged" {
		t.Errorf("Kafka has %s", got)
	}

	for _, personal := range []string{"Ada", "example.org", "argon2id"} {
		if strings.Contains(string(f.kafka.bodies), personal) {
			t.Errorf("Kafka has %s", personal)
		}
	}
}

// Services and clerks can read users only if a policy permits it, for example in order to send mails.
func TestPoliciesDecideWhoSeesUsers(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{
		policies: `@id("mailer") permit (principal == Service::"mailer", action == Action::"users.read", resource);
		@id("clerks") permit (principal in Role::"clerk", action == Action::"users.read", resource);`,
	})
	mailer := f.client()
	mailer.access = operatorToken
	if u := mailer.get("/v1/users/"+id).expect(200, ""); u.str("email") != ada || u.str("name") != "Ada" {
		t.Errorf("got the user %s, want Ada's name and address", u.text)
	}

	// Only users with an account can lock users.
	mailer.post("/v1/users/"+id+"/lock", object{"reason": "x"}).expect(403, "permission_denied")
	c.get("/v1/users/"+id).expect(403, "permission_denied")
	f.do(id, &userv1.SetRoles{Roles: []string{"clerk"}})
	c.login(ada, goodPassword).expect(200, "")
	c.get("/v1/users").expect(200, "")
	c.post("/v1/users/"+id+"/lock", object{"reason": "x"}).expect(403, "permission_denied")
}

func TestUsersAreTheirOwnOwners(t *testing.T) {
	_, c, id := newLoggedInFixture(t, options{
		policies: `@id("self") permit (principal, action == Action::"users.read", resource)
		when { resource.owner == principal };`,
	})
	c.get("/v1/users/"+id).expect(200, "")
	c.get("/v1/users/somebody-else").expect(403, "permission_denied")
	c.get("/v1/users").expect(403, "permission_denied")
}

// Operators can create the first users. Invalid requests get specific error codes.
func TestOperator(t *testing.T) {
	f := newFixture(t, options{})
	h := f.services[0].Operator()
	post := func(path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set(jobs.AuthorHeader, "support")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	made := `{"email":"` + ada + `","name":"Ada","password":"` + goodPassword + `","roles":["clerk"]}`
	if w := post("/users", made); w.Code != 201 {
		t.Fatalf("creating a user: got %d %s, want 201", w.Code, w.Body)
	}

	f.client().login(ada, goodPassword).expect(200, "")
	for body, want := range map[string]string{
		made: "email_claimed",
		`{"email":"eve@example.org","name":"Eve","password":"short","roles":[]}`:                      "password_too_short",
		`{"email":"eve@example.org","name":"Eve","password":"` + goodPassword + `","roles":["king"]}`: "unknown_role",
		`{"email":"eve","name":"Eve","password":"` + goodPassword +
			`"}`: "invalid_request",
		`{"email":"eve@example.org","mail":"x"}`: "malformed_request",
	} {
		if w := post("/users", body); !strings.Contains(w.Body.String(), `"code":"`+want+`"`) {
			t.Errorf("%s: %d %s, want %s", body, w.Code, w.Body, want)
		}
	}

	if w := post("/users/somebody/forget", ""); w.Code != 404 {
		t.Errorf("erasing an unknown user: got %d %s, want 404", w.Code, w.Body)
	}

	if w := post("/v1/auth/login", "{}"); w.Code != 404 {
		t.Errorf("operators are served the paths of users: %d", w.Code)
	}
}

// An operator resets the second factor of a user who has lost it. The user is notified, and all sessions end, because
// somebody else may have found the factor.
func TestOperatorsResetTheSecondFactor(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	f.do(id, &userv1.SetRoles{Roles: []string{"admin"}}) // requires the factor, so the owner cannot remove it
	c.enrol()
	f.nextMail(f.notices)
	reset := func(user string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, "/users/"+user+"/reset-factor", strings.NewReader("{}"))
		r.Header.Set(jobs.AuthorHeader, "support")
		w := httptest.NewRecorder()
		f.services[0].Operator().ServeHTTP(w, r)
		return w
	}
	if w := reset(id); w.Code != 204 {
		t.Fatalf("resetting the factor: got %d %s, want 204", w.Code, w.Body)
	}

	c.get("/v1/me").expect(401, "unauthenticated")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	if m := f.nextMail(f.notices); m.To != ada || !strings.HasSuffix(m.Subject, ": the second factor was removed") {
		t.Errorf("%s got %q", m.To, m.Subject)
	}

	f.advance(time.Second)
	c.login(ada, goodPassword).expect(200, "")
	if me := c.get("/v1/me").expect(200, ""); me.body["mfa"].(object)["totp"] != false ||
		len(me.body["roles"].([]any)) != 0 {
		t.Errorf("got %s, want a user without a second factor and without roles", me.text)
	}

	c.enrol()
	if w := reset("somebody"); w.Code != 404 {
		t.Errorf("an unknown user: %d %s", w.Code, w.Body)
	}

	assert.Equal(t, "support (claimed) user reset-factor "+id+"\n", f.recorded.String())
}
