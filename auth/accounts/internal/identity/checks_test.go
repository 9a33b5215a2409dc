//go:build integration || full

package identity_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const ada = "ada@example.org"

// newLoggedInFixture returns a fixture, the client of a user who is logged in, and the user's ID.
func newLoggedInFixture(t *testing.T, o options) (*fixture, *client, string) {
	t.Helper()
	f := newFixture(t, o)
	f.register(ada)
	c := f.client()
	c.login(ada, goodPassword).expect(200, "")
	return f, c, c.get("/v1/me").expect(200, "").str("id")
}

// Without a second factor, a password needs at least 15 characters. Passwords of 64 characters and more, spaces and
// Unicode are accepted, and nothing is truncated. Common passwords are rejected, and the response gives the reason.
func TestNIST_3_1_1_2_PasswordLength(t *testing.T) {
	f := newFixture(t, options{})
	c := f.client()
	c.post("/v1/auth/register", object{"email": ada}).expect(202, "")
	token := f.nextToken()
	for plain, code := range map[string]string{
		"seven lamps ov": "password_too_short", strings.Repeat("q", 5000): "password_too_long",
		"passwordpassword": "password_common", "i am ada lovelace the first": "password_context",
	} {
		a := c.post("/v1/auth/confirm", object{
			"token":    token,
			"password": plain,
			"name":     "Ada Lovelace",
		}).expect(422, code)
		if strings.Contains(a.text, plain) || len(a.body["errors"].([]any)) != 1 {
			t.Errorf("got %s, want one error that does not quote the password", a.text)
		}
	}

	long := strings.Repeat("žluťoučký kůň a šest lamp nad přístavem ", 4)
	c.post("/v1/auth/confirm", object{"token": token, "password": long, "name": "Ada"}).expect(204, "")
	c.login(ada, long[:len(long)-1]).expect(401, "invalid_credentials")
	c.login(ada, long).expect(200, "")
}

// Passwords do not expire.
func TestASVS_6_2_10_NoForcedRotation(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.advance(5 * 365 * 24 * time.Hour)
	c.login(ada, goodPassword).expect(200, "")
	c.get("/v1/me").expect(200, "")
}

// The issuer and the subject identify a user. The address does not: no token contains it, and the next owner of the
// address is a different user.
func TestASVS_10_3_3_IdentityIsIssuerAndSubject(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	claims := func() map[string]any {
		t.Helper()
		var out map[string]any
		body, err := base64.RawURLEncoding.DecodeString(strings.Split(c.access, ".")[1])
		must(t, err)
		must(t, json.Unmarshal(body, &out))
		return out
	}
	first := claims()
	if first["iss"] != "https://id.example" || first["sub"] != id || first["email"] != nil {
		t.Errorf("got the claims %v, want the issuer, the user's ID and no email", first)
	}

	for name, v := range first {
		if strings.Contains(fmt.Sprint(v), "@") {
			t.Errorf("%s is %v", name, v)
		}
	}

	old := c.access
	_, err := f.services[0].Forget(t.Context(), id)
	must(t, err)
	f.advance(time.Minute) // until then, the address gets no other mail
	f.register(ada)
	c.login(ada, goodPassword).expect(200, "")
	if next := claims(); next["sub"] == id || next["sub"] == "" {
		t.Errorf("the next owner of the address has the same identity: %v", next)
	}

	c.access = old
	c.get("/v1/me").expect(401, "unauthenticated")
}

// A hash with other parameters is replaced when its password is known, and the password remains valid.
func TestASVS_11_4_2_RehashOnLogin(t *testing.T) {
	n := 0
	f, c, id := newLoggedInFixture(t, options{instances: 2, change: func(cfg *identity.Config) {
		n++
		pool, err := password.NewPool(password.Config{
			Params: password.Params{Time: uint32(1 + n), Memory: password.Default.Memory, Threads: 1},
		})
		must(t, err)
		cfg.Passwords = pool
	}})
	c.instance = 1
	c.login(ada, goodPassword).expect(200, "")
	poll.Within(f.t, time.Minute, "the hash is replaced", func() bool {
		return strings.Contains(f.user(id).GetCredential(), ",t=3,")
	})
	c.login(ada, goodPassword).expect(200, "")
	c.login(ada, otherPassword).expect(401, "invalid_credentials")
}

// Changing the password requires the current one. It immediately ends all sessions except this one.
func TestASVS_7_4_3_ChangeEndsOtherSessions(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	elsewhere := f.client()
	elsewhere.login(ada, goodPassword).expect(200, "")
	c.post("/v1/auth/password", object{
		"current": otherPassword,
		"new":     otherPassword,
	}).expect(401, "invalid_credentials")
	c.post("/v1/auth/password", object{"current": goodPassword, "new": "too short"}).expect(422, "password_too_short")
	elsewhere.get("/v1/me").expect(200, "")
	c.post("/v1/auth/password", object{"current": goodPassword, "new": otherPassword}).expect(204, "")
	elsewhere.get("/v1/me").expect(401, "unauthenticated")
	elsewhere.post("/v1/auth/refresh", object{"refreshToken": elsewhere.refresh}).expect(401, "refresh_token_invalid")
	c.get("/v1/me").expect(200, "")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, "")
}

// A lock applies to login, access tokens, refreshing and every way of recovery. It also ends existing sessions.
func TestASVS_6_3_4_LockHoldsOnEveryPath(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	anonymous := f.client()
	anonymous.post("/v1/auth/password/reset", object{"email": ada}).expect(202, "")
	reset := f.nextToken()
	f.advance(2 * time.Minute)
	f.do(id, &userv1.LockUser{Reason: "reported_stolen"})
	if a := anonymous.login(ada, goodPassword).expect(429, "too_many_attempts"); a.header.Get("Retry-After") != "900" {
		t.Errorf("Retry-After: %s", a.header.Get("Retry-After"))
	}

	c.get("/v1/me").expect(401, "unauthenticated")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	anonymous.post("/v1/auth/password/reset", object{"email": ada}).expect(202, "")
	f.services[0].Wait() // the command to the account follows the response
	anonymous.post("/v1/auth/password/reset/confirm", object{"token": reset, "new": otherPassword}).expect(422,
		"token_invalid")
	f.do(id, &userv1.UnlockUser{})
	c.get("/v1/me").expect(401, "unauthenticated")
	f.advance(time.Second)
	anonymous.login(ada, goodPassword).expect(200, "")
	select {
	case m := <-f.mails:
		t.Errorf("a mail was sent while locked: %s", m.Subject)
	default:
	}
}

// Login, registration and reset do not reveal whether an account exists: status, headers and body are the same.
func TestASVS_6_3_8_KnownAndUnknownAlike(t *testing.T) {
	f, _, _ := newLoggedInFixture(t, options{})
	known, unknown := f.client(), f.client()
	known.source = "192.0.2.10:1"
	unknown.source = "192.0.2.11:1"
	same := func(what string, x, y response) {
		t.Helper()
		for _, a := range []response{x, y} {
			a.header.Del("Cqrs-Trace-Id")
			delete(a.body, "traceId")
		}

		if x.status != y.status || len(x.header) != len(y.header) ||
			x.header.Get("Retry-After") != y.header.Get("Retry-After") || len(x.body) != len(y.body) {
			t.Errorf("%s: %d %v %v for a known account, %d %v %v for an unknown one",
				what, x.status, x.header, x.body, y.status, y.header, y.body)
		}

		for name, v := range x.body {
			if y.body[name] != v {
				t.Errorf("%s: %s is %v for a known account, %v for an unknown one", what, name, v, y.body[name])
			}
		}
	}
	statuses := map[int]int{}
	for i := range 14 {
		x := known.login(ada, otherPassword)
		y := unknown.login("nobody@example.org", otherPassword)
		statuses[x.status]++
		same("login", x, y)
		f.advance(time.Duration(i%4) * 700 * time.Millisecond)
	}

	if statuses[401] < 4 || statuses[429] < 4 {
		t.Errorf("%v: the test does not cover enough cases", statuses)
	}

	f.advance(time.Hour)
	same("reset", known.post("/v1/auth/password/reset", object{"email": ada}),
		unknown.post("/v1/auth/password/reset", object{"email": "nobody@example.org"}))
	same("reset again", known.post("/v1/auth/password/reset", object{"email": ada}),
		unknown.post("/v1/auth/password/reset", object{"email": "nobody@example.org"}))
	form := func(email string) object { return object{"email": email} }
	same("register", known.post("/v1/auth/register", form(ada)),
		unknown.post("/v1/auth/register", form("new@example.org")))
	f.services[0].Wait()
	f.advance(15 * time.Minute)
	same("register again", known.post("/v1/auth/register", form(ada)),
		unknown.post("/v1/auth/register", form("new@example.org")))
	// Only the owners are informed, by mail: about the reset, and about each registration of a taken address.
	subjects := map[string]int{}
	for range 5 {
		m := f.mail()
		subjects[m.To+" "+strings.Fields(m.Subject)[0]]++
	}

	if subjects[ada+" A"] != 1 || subjects[ada+" Somebody"] != 2 || subjects["new@example.org Confirm"] != 2 {
		t.Errorf("mails: %v", subjects)
	}
}

// Roles that require a second factor do not apply in a session without one. Setting one up and logging in with it
// enables them.
func TestASVS_6_3_3_RolesNeedTheSecondFactor(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	f.do(id, &userv1.SetRoles{Roles: []string{"admin"}})
	roles := func() any { return c.get("/v1/me").expect(200, "").body["roles"] }
	c.login(ada, goodPassword).expect(200, "")
	if got := roles().([]any); len(got) != 0 {
		t.Errorf("without a second factor: %v", got)
	}

	claims, err := f.verify(c.access)
	if err != nil || len(claims.Roles) != 0 {
		t.Errorf("got the roles %v, %v; want none", claims.Roles, err)
	}

	seed, _ := c.enrol()
	f.advance(time.Minute)
	challenge := c.login(ada, goodPassword).expect(200, "").str("challenge")
	c.storeTokens(c.post("/v1/auth/mfa", object{
		"challenge": challenge,
		"code":      totp.Code(seed, f.now()),
	}).expect(200, ""))
	if got := roles().([]any); len(got) != 1 || got[0] != "admin" {
		t.Errorf("with it: %v", got)
	}

	if claims, err = f.verify(c.access); err != nil || len(claims.Roles) != 1 || claims.Subject != id {
		t.Errorf("got the claims %v, %v; want the user's ID and one role", claims, err)
	}

	c.send("DELETE", "/v1/auth/mfa/totp", nil).expect(409, "mfa_required")
}

// Factors can only be changed within five minutes of a login with all factors.
func TestASVS_7_5_1_FactorChangesNeedALogin(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.advance(4 * time.Minute)
	c.post("/v1/auth/mfa/totp", object{}).expect(200, "")
	f.advance(61 * time.Second)
	// Refreshing does not count as a login.
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, ""))
	c.post("/v1/auth/mfa/totp", object{}).expect(403, "reauthentication_required")
	c.post("/v1/auth/mfa/totp/activate", object{"code": "123456"}).expect(422, "totp_code_invalid")
}

// Reading the owner's mail is enough to replace the password, but does not bypass the second factor. Earlier challenges
// become invalid.
func TestASVS_6_4_3_ResetKeepsTheSecondFactor(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	seed, _ := c.enrol()
	f.advance(time.Minute)
	before := c.login(ada, goodPassword).expect(200, "").str("challenge")
	c.post("/v1/auth/password/reset", object{"email": ada}).expect(202, "")
	c.post("/v1/auth/password/reset/confirm", object{"token": f.nextToken(), "new": otherPassword}).expect(204, "")
	c.post("/v1/auth/mfa", object{
		"challenge": before,
		"code":      totp.Code(seed, f.now()),
	}).expect(401, "challenge_invalid")
	a := c.login(ada, otherPassword).expect(200, "")
	if a.body["mfaRequired"] != true || a.body["accessToken"] != nil {
		t.Errorf("got %s, want mfaRequired and no access token", a.text)
	}

	f.advance(6 * time.Minute)
	c.post("/v1/auth/mfa", object{
		"challenge": a.str("challenge"),
		"code":      totp.Code(seed, f.now()),
	}).expect(401, "challenge_invalid")
}

// A session ends after an hour without a refresh, and after a day in any case. So do its access tokens.
func TestASVS_7_3_1_IdleAndAbsolute(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	for range 24*60/55 + 1 {
		f.advance(55 * time.Minute)
		a := c.post("/v1/auth/refresh", object{"refreshToken": c.refresh})
		if a.status != 200 {
			break
		}

		c.storeTokens(a)
	}

	if passed := f.now().Sub(startTime); passed < 24*time.Hour || passed > 25*time.Hour {
		t.Errorf("the session ended after %v", passed)
	}

	c.login(ada, goodPassword).expect(200, "")
	f.advance(61 * time.Minute)
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	c.get("/v1/me").expect(401, "unauthenticated")
	c.login(ada, goodPassword).expect(200, "")
	f.advance(6 * time.Minute)
	c.get("/v1/me").expect(401, "unauthenticated") // five minutes and the tolerated clock skew have passed
	c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, ""))
	c.get("/v1/me").expect(200, "")
}

// Every login and every refresh issues new, unpredictable tokens.
func TestASVS_7_2_4_NewTokens(t *testing.T) {
	_, c, _ := newLoggedInFixture(t, options{})
	seen := map[string]bool{c.access: true, c.refresh: true}
	for range 3 {
		c.login(ada, goodPassword).expect(200, "")
		c.access = ""
		a := c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, "")
		for _, s := range []string{c.refresh, a.str("accessToken"), a.str("refreshToken")} {
			if seen[s] {
				t.Error("a token was issued twice")
			}

			seen[s] = true
		}
	}
}

// After a logout, a lock or an erasure, none of the tokens work.
func TestASVS_7_4_1_TokensDie(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	dead := func() {
		t.Helper()
		c.get("/v1/me").expect(401, "unauthenticated")
		c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	}
	c.post("/v1/auth/logout", nil).expect(204, "")
	dead()
	c.login(ada, goodPassword).expect(200, "")
	f.do(id, &userv1.LockUser{Reason: "left_company"})
	dead()
	c.access = ""
	c.login(ada, goodPassword).expect(429, "too_many_attempts")
	f.do(id, &userv1.ForgetUser{})
	dead()
	c.access = ""
	c.login(ada, goodPassword).expect(401, "invalid_credentials")
}

// Users see and end only their own sessions.
func TestASVS_7_5_2_OwnSessions(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	f.register("eve@example.org")
	eve := f.client()
	eve.login("eve@example.org", goodPassword).expect(200, "")
	elsewhere := f.client()
	elsewhere.login(ada, goodPassword).expect(200, "")
	var items []any
	poll.Within(f.t, time.Minute, "both sessions are shown", func() bool {
		items = c.get("/v1/auth/sessions").expect(200, "").body["items"].([]any)
		return len(items) == 2
	})
	for _, item := range items {
		s := item.(object)
		if s["current"] == true {
			eve.send("DELETE", "/v1/auth/sessions/"+s["id"].(string), nil).expect(404, "not_found")
			continue
		}

		c.send("DELETE", "/v1/auth/sessions/"+s["id"].(string), nil).expect(204, "")
		c.send("DELETE", "/v1/auth/sessions/"+s["id"].(string), nil).expect(204, "")
	}

	elsewhere.get("/v1/me").expect(401, "unauthenticated")
	c.get("/v1/me").expect(200, "")
	eve.get("/v1/me").expect(200, "")

	// One request ends all other sessions.
	others := []*client{f.client(), f.client()}
	for _, o := range others {
		o.login(ada, goodPassword).expect(200, "")
	}

	poll.Within(f.t, time.Minute, "three sessions are shown", func() bool {
		return len(c.get("/v1/auth/sessions").expect(200, "").body["items"].([]any)) == 3
	})
	c.send("DELETE", "/v1/auth/sessions", nil).expect(204, "")
	for _, o := range others {
		o.get("/v1/me").expect(401, "unauthenticated")
	}

	c.get("/v1/me").expect(200, "")
	eve.get("/v1/me").expect(200, "")
}

// Pages of other sites cannot change anything.
func TestASVS_3_5_1_CrossOrigin(t *testing.T) {
	_, c, _ := newLoggedInFixture(t, options{})
	c.header.Set("Sec-Fetch-Site", "cross-site")
	c.post("/v1/auth/logout", nil).expect(403, "cross_origin")
	c.login(ada, goodPassword).expect(403, "cross_origin")
	c.header.Del("Sec-Fetch-Site")
	c.header.Set("Origin", "https://evil.example")
	c.login(ada, goodPassword).expect(403, "cross_origin")
}

// A refresh token does not work as an access token, nor the reverse.
func TestRFC8725_3_11_TokensAreNotConfused(t *testing.T) {
	_, c, _ := newLoggedInFixture(t, options{})
	access, refresh := c.access, c.refresh
	c.post("/v1/auth/refresh", object{"refreshToken": access}).expect(401, "refresh_token_invalid")
	for _, token := range []string{refresh, strings.Split(refresh, ".")[0], access + "x", "", "x.y.z"} {
		c.access = token
		c.get("/v1/me").expect(401, "unauthenticated")
	}

	c.access = access
	c.get("/v1/me").expect(200, "")
}

// Using an older refresh token, however old, revokes the session, because two parties have the token and one of them
// should not.
func TestRFC9700_4_14_2_ReuseRevokes(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	stolen := c.refresh
	for range 40 {
		c.storeTokens(c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, ""))
		f.advance(11 * time.Second)
	}

	c.post("/v1/auth/refresh", object{"refreshToken": stolen}).expect(401, "refresh_token_invalid")
	c.get("/v1/me").expect(401, "unauthenticated")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(401, "refresh_token_invalid")
	if !strings.Contains(f.log.String(), "reused") {
		t.Error("nothing is logged")
	}
}

// X-Forwarded-For is used only if the request comes from a trusted proxy. The source is then the last address that is
// not a trusted proxy.
func TestASVS_4_1_3_ForwardedIsNotBelieved(t *testing.T) {
	f := newFixture(t, options{
		change: func(c *identity.Config) { c.Proxies = api.Proxies{netip.MustParsePrefix("10.0.0.0/8")} },
	})
	source := func(remote string, header ...string) string {
		t.Helper()
		c := f.client()
		c.source = remote
		for i := 0; i < len(header); i += 2 {
			c.header.Add(header[i], header[i+1])
		}

		from := len(f.log.String())
		c.login("nobody@example.org", otherPassword)
		_, line, _ := strings.Cut(f.log.String()[from:], `"source":"`)
		name, _, _ := strings.Cut(line, `"`)
		f.advance(20 * time.Minute)
		return name
	}
	direct := source("203.0.113.7:1")
	for what, same := range map[string]bool{
		source("203.0.113.7:2", "X-Forwarded-For", "198.51.100.1"):                                   true,
		source("203.0.113.7:2", "X-User-ID", "admin", "X-Real-IP", "198.51.100.1"):                   true,
		source("10.1.2.3:1", "X-Forwarded-For", "203.0.113.7"):                                       true,
		source("10.1.2.3:1", "X-Forwarded-For", "198.51.100.1, 203.0.113.7, 10.9.9.9"):               true,
		source("10.1.2.3:1", "X-Forwarded-For", "198.51.100.1", "X-Forwarded-For", "203.0.113.7:80"): true,
		source("10.1.2.3:1", "X-Forwarded-For", "203.0.113.8"):                                       false,
		source("10.1.2.3:1", "Forwarded", "for=203.0.113.7"):                                         false,
		source("10.1.2.3:1"): false,
	} {
		if (what == direct) != same {
			t.Errorf("%q has the source of %q: %v", what, direct, !same)
		}
	}
}

// overloaded is a password pool without a free slot.
type overloaded struct{ identity.Passwords }

func (overloaded) Enter(context.Context, password.Lane, string) (func(), error) {
	return nil, password.ErrOverloaded
}

// If hashing is overloaded, all logins fail, but the attempts do not count. So the owner is not delayed afterwards.
func TestASVS_15_2_2_HashingIsBounded(t *testing.T) {
	n := 0
	_, c, _ := newLoggedInFixture(t, options{instances: 2, change: func(cfg *identity.Config) {
		n++
		if n == 2 {
			cfg.Passwords = overloaded{cfg.Passwords}
		}
	}})
	c.instance = 1
	for range 30 {
		if c.login(ada, goodPassword).expect(503, "unavailable").header.Get("Retry-After") == "" {
			t.Error("the header Retry-After is missing")
		}
	}

	c.instance, c.cookies = 0, nil
	c.login(ada, goodPassword).expect(200, "")
}

// Responses are not cached. Unknown fields, wrong types, wrong methods and wrong paths result in problem responses.
func TestASVS_14_3_2_NoStoreAndProblems(t *testing.T) {
	f := newFixture(t, options{})
	c := f.client()
	for _, tc := range []struct {
		a      response
		status int
		code   string
	}{
		{
			c.post("/v1/auth/login", object{"email": ada, "password": goodPassword, "remember": true}),
			400,
			"malformed_request",
		},
		{c.post("/v1/auth/login", `{"email":"a@b.c","password":"x"}{}`), 400, "malformed_request"},
		{c.post("/v1/auth/login", `{"email":1}`), 400, "malformed_request"},
		{c.post("/v1/auth/login", `[]`), 400, "malformed_request"},
		{c.post("/v1/auth/login", nil), 415, "unsupported_media_type"},
		{c.post("/v1/auth/login", `{"email":"`+strings.Repeat("a", 40<<10)+`"}`), 413, "request_too_large"},
		{c.post("/v1/auth/login", object{"email": "ada", "password": goodPassword}), 422, "invalid_request"},
		{c.post("/v1/auth/register", object{"email": "ada"}), 422, "invalid_request"},
		{
			c.post("/v1/auth/confirm", object{"token": "x", "name": "Ada", "password": goodPassword}),
			422,
			"token_invalid",
		},
		{c.get("/v1/auth/login"), 405, "method_not_allowed"},
		{c.get("/v1/auth/nothing"), 404, "not_found"},
		{c.get("/v1/users/ada/events"), 404, "unknown_aggregate"},
		{c.post("/v1/users/ada/lock-me", object{}), 404, "unknown_aggregate"},
		{c.get("/v1/me"), 401, "unauthenticated"},
		{c.get("/v1/auth/sessions"), 401, "unauthenticated"},
		{c.post("/v1/auth/mfa/totp", object{}), 401, "unauthenticated"},
	} {
		a := tc.a.expect(tc.status, tc.code)
		if a.header.Get("Cache-Control") != "no-store" || a.header.Get("Content-Type") != "application/problem+json" ||
			a.str("traceId") == "" {
			t.Errorf("%s: got the headers %v; want no-store, the problem content type and a trace ID", a.text, a.header)
		}

		if strings.Contains(a.text, goodPassword) {
			t.Errorf("the response quotes the password: %s", a.text)
		}
	}

	jwks := c.get("/.well-known/jwks.json").expect(200, "")
	if key := jwks.body["keys"].([]any)[0].(object); key["kty"] != "OKP" || key["d"] != nil {
		t.Errorf("got the keys %s, want a public OKP key", jwks.text)
	}
}

// Every authentication is logged with its factor and its result, but without passwords, codes, tokens and addresses.
// Clients cannot forge log lines.
func TestASVS_16_2_1_AuthenticationsAreLogged(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	c.header.Set("User-Agent", "evil\n{\"level\":\"INFO\",\"msg\":\"forged\"}")
	rejected := c.login(ada, otherPassword).expect(401, "invalid_credentials")
	c.login(ada, goodPassword).expect(200, "")
	seed, recovery := c.enrol()
	f.advance(time.Minute)
	challenge := c.login(ada, goodPassword).str("challenge")
	code := totp.Code(seed, f.now())
	c.storeTokens(c.post("/v1/auth/mfa", object{"challenge": challenge, "code": code}).expect(200, ""))
	log := f.log.String()
	if line := regexp.MustCompile(`.*"result":"failed".*`).FindString(log); !strings.Contains(line,
		`"traceId":"`+rejected.header.Get("Cqrs-Trace-Id")+`"`) {
		t.Errorf("the line does not identify the request: %s", line)
	}

	for _, want := range []string{
		`"result":"failed","factor":"password","user":"` + id,
		`"result":"succeeded","factor":"password","user":"` + id,
		`"result":"succeeded","factor":"totp","user":"` + id,
		`"what":"totp_activated"`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("%s is not logged", want)
		}
	}

	for _, secret := range []string{
		goodPassword, otherPassword, ada, "example.org", code, challenge, c.access, c.refresh,
		recovery[0], seed.Base32(), "192.0.2.1", "forged",
	} {
		if strings.Contains(log, secret) {
			t.Errorf("%q is logged", secret)
		}
	}
}

// The only cookie, which identifies a known device, is sent only to this host and over TLS, and is hidden from scripts
// and other sites.
func TestASVS_3_3_1_DeviceCookie(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	if len(c.cookies) != 1 {
		t.Fatalf("%d cookies", len(c.cookies))
	}

	k := c.cookies[0]
	if !strings.HasPrefix(k.Name, "__Host-") || !k.Secure || !k.HttpOnly || k.SameSite != http.SameSiteStrictMode ||
		k.Path != "/" || k.Domain != "" {
		t.Errorf("got the cookie %v, want a host-only cookie with Secure, HttpOnly and SameSite=Strict", k)
	}

	// An attack on the account slows down every device except this one.
	stranger := f.client()
	stranger.source = "192.0.2.77:1"
	for range 6 {
		stranger.login(ada, otherPassword)
	}

	stranger.login(ada, goodPassword).expect(429, "too_many_attempts")
	c.login(ada, goodPassword).expect(200, "")
}

// Without the token from the mail, a reset reveals nothing about the user, whose name and address a new password must
// not contain.
func TestResetsNeedTheTokenFirst(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	c.access = ""
	c.post("/v1/auth/password/reset", object{"email": ada}).expect(202, "")
	token := f.nextToken()
	forged := base64.RawURLEncoding.EncodeToString(make([]byte, 32)) + "." + id
	for _, plain := range []string{"example lamps over the quay", "short", goodPassword} {
		c.post("/v1/auth/password/reset/confirm", object{"token": forged, "new": plain}).expect(422, "token_invalid")
	}

	c.post("/v1/auth/password/reset/confirm", object{
		"token": token,
		"new":   "example lamps over the quay",
	}).expect(422, "password_context")
	f.advance(31 * time.Minute)
	c.post("/v1/auth/password/reset/confirm", object{
		"token": token,
		"new":   "example lamps over the quay",
	}).expect(422, "token_expired")
}

// A user may choose a short password only after setting up a second factor. A role that requires one is not enough.
func TestShortPasswordsNeedASecondFactor(t *testing.T) {
	f, c, id := newLoggedInFixture(t, options{})
	f.do(id, &userv1.SetRoles{Roles: []string{"admin"}})
	c.post("/v1/auth/password", object{"current": goodPassword, "new": "quay ox 7"}).expect(422, "password_too_short")
	seed, _ := c.enrol()
	f.advance(time.Minute)
	challenge := c.login(ada, goodPassword).expect(200, "").str("challenge")
	c.storeTokens(c.post("/v1/auth/mfa", object{
		"challenge": challenge,
		"code":      totp.Code(seed, f.now()),
	}).expect(200, ""))
	c.post("/v1/auth/password", object{"current": goodPassword, "new": "quay ox 7"}).expect(204, "")
}

// A forged refresh token does not revoke a session, even if it contains the session's ID.
func TestForgedRefreshTokensEndNothing(t *testing.T) {
	_, c, _ := newLoggedInFixture(t, options{})
	text, rest, _ := strings.Cut(c.refresh, ".")
	session, _, _ := strings.Cut(rest, ".")
	for _, forged := range []string{
		"cqrt_" + strings.Repeat("A", len(text)-5) + "." + rest, "cqrt_x." + rest,
		text + "." + session + ".x", text + "." + session, c.refresh + "x",
	} {
		c.post("/v1/auth/refresh", object{"refreshToken": forged}).expect(401, "refresh_token_invalid")
	}

	c.get("/v1/me").expect(200, "")
	c.post("/v1/auth/refresh", object{"refreshToken": c.refresh}).expect(200, "")
}

// An attacker cannot prepare an account for the owner of an address. Registering the address gives the attacker
// nothing, and the owner chooses the name and the password.
func TestNobodyPreparesAnAccount(t *testing.T) {
	f := newFixture(t, options{})
	attacker, owner := f.client(), f.client()
	attacker.post("/v1/auth/register", object{"email": ada}).expect(202, "")
	attacker.post("/v1/auth/register", object{
		"email":    ada,
		"password": otherPassword,
		"name":     "Ada",
	}).expect(400, "malformed_request")
	attacker.login(ada, otherPassword).expect(401, "invalid_credentials")
	if m := f.mail(); m.To != ada {
		t.Errorf("the link went to %s", m.To)
	} else {
		owner.post("/v1/auth/confirm", object{
			"token":    tokenIn(t, m),
			"name":     "Ada",
			"password": goodPassword,
		}).expect(204, "")
	}

	attacker.login(ada, otherPassword).expect(401, "invalid_credentials")
	owner.login(ada, goodPassword).expect(200, "")
	if n := len(owner.get("/v1/auth/sessions").expect(200, "").body["items"].([]any)); n != 1 {
		t.Errorf("there are %d sessions", n)
	}
}

// Anybody can enter an address again and again. Its owner gets three mails in 15 minutes at most.
func TestRegistrationMailsAreLimited(t *testing.T) {
	f := newFixture(t, options{})
	for range 60 {
		f.client().post("/v1/auth/register", object{"email": ada}).expect(202, "")
		f.services[0].Wait() // mails follow the response
		f.advance(time.Minute)
	}

	if n := len(f.mails); n != 12 {
		t.Errorf("%d mails were sent within an hour", n)
	}
}

// The token of a password reset goes to the address that the account has when the reset is recorded. Otherwise the
// owner of a former address could take over the account.
func TestResetsGoToTheCurrentAddress(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	c.post("/v1/me/email", object{"email": newAddress}).expect(202, "")
	token := f.nextToken()
	m, err := f.services[0].Reset(t.Context(), ada, func() {
		c.post("/v1/auth/email/confirm", object{"token": token}).expect(204, "")
	})
	if err != nil || m.To != newAddress {
		t.Errorf("the mail goes to %q, %v", m.To, err)
	}

	f.client().post("/v1/auth/password/reset/confirm", object{
		"token": tokenIn(t, m),
		"new":   otherPassword,
	}).expect(204, "")
}

// Setting up a second factor ends the other sessions. The remaining session cannot perform actions that need the second
// factor, such as changing the password.
func TestSessionsFromBeforeTheSecondFactor(t *testing.T) {
	f, c, _ := newLoggedInFixture(t, options{})
	thief := f.client()
	thief.login(ada, goodPassword).expect(200, "")
	c.enrol()
	thief.get("/v1/me").expect(401, "unauthenticated")
	thief.send("DELETE", "/v1/auth/sessions", nil).expect(401, "unauthenticated")
	before := c
	before.post("/v1/auth/password", object{
		"current": goodPassword,
		"new":     otherPassword,
	}).expect(403, "reauthentication_required")
	before.post("/v1/me/email", object{"email": "eve@example.org"}).expect(403, "reauthentication_required")
	before.post("/v1/auth/mfa/recovery-codes", object{}).expect(403, "reauthentication_required")
	before.send("DELETE", "/v1/auth/mfa/totp", nil).expect(403, "reauthentication_required")
	before.send("DELETE", "/v1/me", nil).expect(403, "reauthentication_required")
	before.get("/v1/me").expect(200, "")
	f.client().login(ada, goodPassword).expect(200, "").str("challenge")
}
