package integration_test

import (
	"encoding/base32"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/planted"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	ownPassword    = "seven odd lamps over nine quays"
	wrongPassword  = "a guess that somebody made"
)

// TestUserOnDev tests a user's whole life cycle on dev, from the registration to the erasure.
func TestUserOnDev(t *testing.T) {
	t.Parallel()
	d := harness.NewDev(t)
	g := d.Start(t)
	w := userJourney{
		t:        t,
		Target:   g,
		secrets:  planted.Values{},
		personal: planted.Values{},
		ada: &harness.User{
			Email: "ada@example.org", Password: ownPassword, Name: "Ada", API: g.API,
			Outbox: filepath.Join(d.Dir, "outbox"),
		},
	}
	w.all()
	checkSharedAddress(t, g.API, w.ada.Outbox)
	d.Stop(t)
}

// checkSharedAddress sends, through the gateway, what a device with an old password sends in two minutes. Then it tries
// accounts until the address is delayed. A colleague with a known browser must still be able to log in.
func checkSharedAddress(t *testing.T, api, outbox string) {
	colleague := &harness.User{Email: "bob@example.org", Password: ownPassword, Name: "Bob", API: api, Outbox: outbox}
	colleague.Register(t)
	first := colleague.Must(t, 200, post, "/v1/auth/login", colleague.Credentials(), nil)
	cookie, _, _ := strings.Cut(first.Header.Get("Set-Cookie"), ";")

	device := harness.User{API: api}
	guess := func(email string) harness.Response {
		return device.Request(t, post, "/v1/auth/login", harness.Object{"email": email, "password": wrongPassword})
	}
	for range 120 {
		require.Contains(t, []string{"invalid_credentials", "too_many_attempts"}, guess("stale@example.org").Code())
	}

	for i := 0; guess(fmt.Sprintf("victim-%d@example.org", i)).Code() != "too_many_attempts"; i++ {
		require.Less(t, i, 30, "the address is not delayed")
	}

	body, err := json.Marshal(colleague.Credentials())
	require.NoError(t, err)
	login, err := harness.Request(t.Context(), post, api+"/v1/auth/login", string(body), "Cookie: "+cookie)
	require.NoError(t, err)
	require.Equal(t, 200, login.Status, login.String())
	require.Contains(t, login.Header.Get("RateLimit-Policy"), "guesses")
}

// userJourney takes a user from the registration to the erasure.
type userJourney struct {
	harness.Target
	t   *testing.T
	ada *harness.User
	// other is the base URL of a second process with the role identity; empty if there is none.
	other string
	// secrets are the values that the user sent or received and that must not appear in plain text. personal are the
	// values that only PostgreSQL may contain.
	secrets, personal planted.Values
	id                string
}

func (w *userJourney) all() {
	w.join()
	w.secondFactor()
	w.sessions()
	w.reuse()
	w.forget()
}

// swap sends the following requests to the other process.
func (w *userJourney) swap() {
	if w.other != "" {
		w.ada.API, w.other = w.other, w.ada.API
	}
}

// keep stores the tokens for later requests, and as secrets.
func (w *userJourney) keep(got harness.Tokens) {
	w.t.Helper()
	w.ada.StoreTokens(got)
	w.secret("access token", got.AccessToken)
	w.secret("refresh token", got.RefreshToken)
}

func (w *userJourney) secret(what, token string) {
	w.t.Helper()
	if err := w.secrets.AddToken(what, token); err != nil {
		w.t.Fatal(err)
	}
}

func (w *userJourney) join() {
	w.personal.Add("address", []byte(w.ada.Email))
	w.personal.Add("name", []byte(w.ada.Name))
	w.secrets.Add("password", []byte(w.ada.Password))
	w.secrets.Add("wrong password", []byte(wrongPassword))
	w.personal.Add("hash of a password", []byte("$argon2id$"))
	w.secrets.Add("confirmation", []byte(w.ada.Register(w.t)))
	w.keep(w.ada.Login(w.t))
	w.swap()
	var me struct{ ID, Email string }
	w.ada.Must(w.t, 200, get, "/v1/me", nil, &me)
	w.id = me.ID
	if me.ID == "" || me.Email != w.ada.Email {
		w.t.Fatalf("got %+v, want a user with an ID and the email %s", me, w.ada.Email)
	}

	w.ada.Must(w.t, 401, post, "/v1/auth/login", harness.Object{"email": w.ada.Email, "password": wrongPassword}, nil)
}

// secondFactor sets up a second factor, and logs in with a code from the app and with a recovery code.
func (w *userJourney) secondFactor() {
	recovery := w.ada.Enrol(w.t)
	for _, code := range recovery {
		w.secrets.Add("recovery code", []byte(code))
	}

	// the server has accepted its codes
	seed, _ := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(w.ada.Seed)
	w.secrets.Add("TOTP seed", seed)
	w.withCode(w.ada.NextCode())
	w.withCode(recovery[0])
}

func (w *userJourney) withCode(code string) {
	w.t.Helper()
	w.swap()
	challenge := w.ada.Login(w.t).Challenge
	if challenge == "" || w.ada.Access != "" {
		w.t.Fatal("the password was enough to log in")
	}

	w.secrets.Add("challenge", []byte(challenge))
	w.swap()
	var got harness.Tokens
	w.ada.Must(w.t, 200, post, "/v1/auth/mfa", harness.Object{"challenge": challenge, "code": code}, &got)
	w.keep(got)
	w.ada.Must(w.t, 401, post, "/v1/auth/mfa", harness.Object{"challenge": challenge, "code": code}, nil)
}

// sessions lists the user's sessions, and ends all except the current one.
func (w *userJourney) sessions() {
	var list struct {
		Items []struct {
			ID      string
			Current bool
			Device  string
		}
	}
	poll.Eventually(w.t, harness.Timeout, "all sessions are listed", func() error {
		a := w.ada.Request(w.t, get, "/v1/auth/sessions", nil)
		if err := json.Unmarshal(a.Body, &list); err != nil || len(list.Items) != 3 {
			return fmt.Errorf("%s", a)
		}

		return nil
	})
	ended := 0
	for _, s := range list.Items {
		if s.Device != "Harness/1" {
			w.t.Errorf("got the session %+v, want the device Harness/1", s)
		}

		if !s.Current {
			w.ada.Must(w.t, 204, del, "/v1/auth/sessions/"+s.ID, nil, nil)
			ended++
		}
	}

	if ended != 2 {
		w.t.Errorf("%d sessions were ended", ended)
	}

	w.ada.Must(w.t, 200, get, "/v1/me", nil, nil)
}

// reuse checks that using an old refresh token ends the session.
func (w *userJourney) reuse() {
	stolen := w.ada.Refresh
	for range 2 {
		w.swap()
		var got harness.Tokens
		w.ada.Must(w.t, 200, post, "/v1/auth/refresh", harness.Object{"refreshToken": w.ada.Refresh}, &got)
		w.keep(got)
	}

	w.ada.Must(w.t, 200, get, "/v1/me", nil, nil)
	w.ada.Must(w.t, 401, post, "/v1/auth/refresh", harness.Object{"refreshToken": stolen}, nil)
	w.swap()
	w.ada.Must(w.t, 401, get, "/v1/me", nil, nil)
	w.ada.Must(w.t, 401, post, "/v1/auth/refresh", harness.Object{"refreshToken": w.ada.Refresh}, nil)
}

// forget erases the user with the operator's command.
func (w *userJourney) forget() {
	users := func() (users []listedUser) {
		w.t.Helper()
		if err := json.Unmarshal([]byte(w.Must(w.t, "user", "list", "--json").Stdout), &users); err != nil {
			w.t.Fatal(err)
		}

		return users
	}
	listed := func() bool {
		w.t.Helper()
		return slices.ContainsFunc(users(), func(u listedUser) bool {
			return u.ID == w.id && u.Email == w.ada.Email && u.Name == w.ada.Name && u.Status == "active"
		})
	}
	if !listed() {
		w.t.Errorf("the user is not in the operator's list: %+v", users())
	}

	var receipt struct {
		User     string
		ErasedAt time.Time
		Again    bool
	}
	r := w.Must(w.t, "user", "forget", w.id, "--yes", "--json")
	if err := json.Unmarshal([]byte(r.Stdout), &receipt); err != nil || receipt.User != w.id ||
		receipt.ErasedAt.IsZero() || receipt.Again {
		w.t.Errorf("the receipt: %v, %s", err, r)
	}

	w.ada.Access = ""
	w.ada.Must(w.t, 401, post, "/v1/auth/login", w.ada.Credentials(), nil)
	if listed() {
		w.t.Error("the erased user is in the operator's list")
	}
}

// listedUser is a user as `user list --json` prints it.
type listedUser struct {
	ID, Email, Name, Status string
	Roles                   []string
	TOTP                    bool
}
