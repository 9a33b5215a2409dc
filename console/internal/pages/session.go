package pages

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// sessionCookie holds the encrypted session. It lasts until the browser is closed. How long the session is valid is up
// to the API.
const sessionCookie = "__Host-cqrsflow-console"

// session has the logged-in user, and the tokens for requests in that user's name. The browser stores it but can
// neither read nor change it. So any console with the same keys can continue it, and a restart loses nothing.
type session struct {
	Access  string    `json:"a,omitempty"`
	Refresh string    `json:"r,omitempty"`
	Expires time.Time `json:"e,omitzero"` // of Access
	User    string    `json:"u,omitempty"`
	Name    string    `json:"n,omitempty"`
	Roles   []string  `json:"o,omitempty"`
	Tenant  string    `json:"t,omitempty"`
	// Provider is the name of the provider of OpenID Connect that the tokens come from; empty for cqrsflow itself.
	Provider string `json:"p,omitempty"`
	// NoHistory are the aggregate types whose history the API has refused to these roles.
	NoHistory []string `json:"h,omitempty"`
	// Challenge is set between the password and the second factor. The other fields are empty then.
	Challenge string `json:"c,omitempty"`
	// Own is whom the program's own login has found in this request. Such a session has no tokens, and is never stored.
	Own *principal.Principal `json:"-"`
}

// Has reports whether the user has a role. It only serves to show what is useful to them; the API decides what they may
// do.
func (s *session) Has(role string) bool { return s != nil && slices.Contains(s.Roles, role) }

// readers are the roles to which the built-in policies show a part of the navigation. Parts that are not listed are for
// everybody.
var readers = map[string][]string{
	"experiments": {"admin", "auditor"},
	"users":       {"admin"},
	"pipeline":    {"admin", "auditor"},
}

// Sees reports whether a part of the navigation is useful to the user. With policies of your own, its pages may work
// even if this is false.
func (s *session) Sees(part string) bool {
	roles, some := readers[part]
	return !some || s.Tenant == "" && slices.ContainsFunc(roles, s.Has)
}

// LooksBack reports whether to request the history of streams of a type. Only the API knows who may see it, and each
// refusal is a line in the audit log. So the console tries until the first one.
func (s *session) LooksBack(aggregate string) bool { return !slices.Contains(s.NoHistory, aggregate) }

// rememberNoHistory notes that the API has refused the history of a type, until the roles change or the session ends.
func (c *call) rememberNoHistory(aggregate string) {
	c.session.NoHistory = append(c.session.NoHistory, aggregate)
	c.changed = true
}

// ownLogin returns the session of whoever the program's own login finds, or nil.
func (c *call) ownLogin() *session {
	if c.cfg.Login == nil {
		return nil
	}

	who, err := c.cfg.Login(c.r)
	if err != nil || who.Kind == principal.Anonymous || event.CheckStreamID(who.ID) != nil {
		return nil
	}

	return &session{Access: "none", User: who.ID, Name: who.ID, Roles: who.Roles, Tenant: who.Tenant, Own: &who}
}

// errSessionEnded means that the API no longer accepts the session.
var errSessionEnded = errors.New("the session has ended")

func (c *call) readSession() *session {
	value, more := "", true
	for i := 0; more; i++ {
		cookie, err := c.r.Cookie(sessionPart(i))
		if err != nil {
			return nil
		}

		var part string
		part, more = strings.CutSuffix(cookie.Value, moreParts)
		value += part
	}

	plain, ok := c.keys.Open(value)
	s := &session{}
	if !ok || json.Unmarshal(plain, s) != nil {
		return nil
	}

	return s
}

// writeCookies sends the cookies that have changed. It must be called before the body is written.
func (c *call) writeCookies() {
	if c.device != nil {
		http.SetCookie(c.w, c.device)
		c.device = nil
	}

	if !c.changed || c.session != nil && c.session.Own != nil {
		return
	}

	c.changed = false
	value := ""
	if c.session != nil {
		plain, _ := json.Marshal(c.session) // strings and times always encode
		value = c.keys.Seal(plain)
	}

	for i := 0; ; i++ {
		cookie := &http.Cookie{
			Name:     sessionPart(i),
			Path:     "/",
			Secure:   true,
			HttpOnly: true,
			SameSite: http.SameSiteStrictMode,
		}
		switch {
		case len(value) > maxCookie:
			cookie.Value = value[:maxCookie] + moreParts
			value = value[maxCookie:]
		case value != "":
			cookie.Value, value = value, ""
		default:
			if _, err := c.r.Cookie(cookie.Name); err != nil {
				return
			}

			cookie.MaxAge = -1 // a part of the previous session
		}

		http.SetCookie(c.w, cookie)
	}
}

// maxCookie is the length at which a session is divided, because browsers ignore cookies of more than 4096 bytes with
// their name and attributes. The tokens of some providers are longer.
const maxCookie = 3800

// moreParts is at the end of every part but the last.
const moreParts = "~"

// sessionPart returns the name of a part of the session's cookie.
func sessionPart(i int) string {
	if i == 0 {
		return sessionCookie
	}

	return sessionCookie + "-" + strconv.Itoa(i)
}

// tokens is the answer to a login or a refresh: the tokens, or the challenge for the second factor.
type tokens struct {
	AccessToken  string
	RefreshToken string
	ExpiresIn    int
	MFARequired  bool
	Challenge    string
}

// begin continues with new tokens, as the user that they belong to.
func (c *call) begin(t *tokens) error {
	next := session{
		Access:  t.AccessToken,
		Refresh: t.RefreshToken,
		Expires: c.cfg.Now().Add(time.Duration(t.ExpiresIn) * time.Second),
	}
	if old := c.session; old != nil {
		next.User = old.User
		next.Name = old.Name
		next.Roles = old.Roles
		next.NoHistory = old.NoHistory
		next.Provider = old.Provider
	}

	c.session = &next
	c.changed = true
	c.refreshed = true
	who, me := "/v1/me", me{Name: next.Name}
	if next.Provider != "" {
		who = "/v1/principal"
	}

	if err := c.get(who, &me); err != nil {
		return err
	}
	if !slices.Equal(c.session.Roles, me.Roles) {
		c.session.NoHistory = nil
	}

	c.session.User = me.ID
	c.session.Name = me.Name
	c.session.Roles = me.Roles
	c.session.Tenant = me.Tenant
	return nil
}

// fresh gets new tokens if the old ones expire within ten seconds.
func (c *call) fresh() error {
	if c.refreshed || c.session.Own != nil || c.cfg.Now().Add(10*time.Second).Before(c.session.Expires) {
		return nil
	}

	return c.refresh()
}

// refresh gets new tokens. Concurrent requests get the same ones, because the API repeats its answer for 10 s.
func (c *call) refresh() error {
	if c.session.Provider != "" {
		return c.refreshWith()
	}

	var t tokens
	_, err := c.ask(http.MethodPost, "/v1/auth/refresh", map[string]string{"refreshToken": c.session.Refresh}, &t)
	if p, ok := errors.AsType[*problem](err); ok && p.Status == http.StatusUnauthorized {
		return errSessionEnded
	}
	if err != nil {
		return err
	}

	return c.begin(&t)
}
