package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// sessionCookie holds the encrypted session. The cookie lasts until the browser is closed. The API decides how long the
// session is valid.
const sessionCookie = "__Host-cqrsflow-console"

// session contains the logged-in user, and the tokens for requests in that user's name. It is stored in an encrypted
// cookie, which the browser can neither read nor change. The server stores nothing, so any console with the same keys
// can continue the session, also after a restart.
type session struct {
	Access  string    `json:"a,omitempty"`
	Refresh string    `json:"r,omitempty"`
	Expires time.Time `json:"e,omitzero"` // when the access token expires
	User    string    `json:"u,omitempty"`
	Name    string    `json:"n,omitempty"`
	Roles   []string  `json:"o,omitempty"`
	Tenant  string    `json:"t,omitempty"`
	// Provider is the name of the OpenID Connect provider that issued the tokens. It is empty for built-in accounts.
	Provider string `json:"p,omitempty"`
	// NoHistory lists the aggregate types whose history the API has denied to these roles.
	NoHistory []string `json:"h,omitempty"`
	// Challenge is set between the password and the second factor. The other fields are empty then.
	Challenge string `json:"c,omitempty"`
	// Custom is the principal that the application's custom login has identified for this request. Such a session has
	// no tokens, and is never stored.
	Custom *principal.Principal `json:"-"`
}

// Has reports whether the user has a role. The result only selects what a page shows. The API enforces the permissions.
func (s *session) Has(role string) bool { return s != nil && slices.Contains(s.Roles, role) }

// sectionRoles lists the roles that the built-in policies allow for each section of the navigation. All users see the
// sections that are not listed.
var sectionRoles = map[string][]string{
	"experiments": {"admin", "auditor"},
	"users":       {"admin"},
	"pipeline":    {"admin", "auditor"},
}

// Sees reports whether the navigation shows a section to the user. With custom policies, the section's pages may work
// even if the result is false.
func (s *session) Sees(section string) bool {
	roles, restricted := sectionRoles[section]
	return !restricted || (s.Tenant == "" && slices.ContainsFunc(roles, s.Has))
}

// SeesRefusals is like Sees for the refused commands, which the operators of a tenant see, too.
func (s *session) SeesRefusals() bool { return slices.ContainsFunc(sectionRoles["pipeline"], s.Has) }

// MayReadHistory reports whether the console should request the history of an aggregate type. The console can find out
// whether the user may read the history only by trying. Each denied request adds a line to the audit log, so the
// console does not try again after the first denial.
func (s *session) MayReadHistory(aggregate string) bool {
	return !slices.Contains(s.NoHistory, aggregate)
}

// rememberNoHistory records that the API has denied the history of a type, until the roles change or the session ends.
func (c *call) rememberNoHistory(aggregate string) {
	c.session.NoHistory = append(c.session.NoHistory, aggregate)
	c.sessionChanged = true
}

// customLoginSession returns a session for the user that Config.Login identifies, or nil.
func (c *call) customLoginSession() *session {
	if c.cfg.Login == nil {
		return nil
	}

	caller, err := c.cfg.Login(c.r)
	if err != nil || caller.Kind == principal.Anonymous || event.CheckStreamID(caller.ID) != nil {
		return nil
	}

	return &session{
		Access: "none", // a placeholder, because an empty token means that no user is logged in
		User:   caller.ID,
		Name:   caller.ID,
		Roles:  caller.Roles,
		Tenant: caller.Tenant,
		Custom: &caller,
	}
}

// errSessionEnded means that the API no longer accepts the session.
var errSessionEnded = errors.New("the session has ended")

// readSession joins and decrypts the parts of the session cookie. It returns nil if they are missing or invalid.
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

	if !c.sessionChanged || (c.session != nil && c.session.Custom != nil) {
		return
	}

	c.sessionChanged = false
	value := ""
	if c.session != nil {
		plain, _ := json.Marshal(c.session) // strings and times always encode
		value = c.keys.Seal(plain)
	}

	for i := 0; ; i++ {
		cookie := newCookie(sessionPart(i), "", 0)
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

			cookie.MaxAge = deleteCookie // delete a part that is left over from the previous session
		}

		http.SetCookie(c.w, cookie)
	}
}

// maxCookie is the length at which a session is split into several cookies, because browsers ignore cookies of more
// than 4096 bytes with their name and attributes. The tokens of some providers are longer.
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

// refreshMargin is how long before its expiry an access token is refreshed.
const refreshMargin = 10 * time.Second

// tokens is the response to a login or a refresh: the tokens, or the challenge for the second factor.
type tokens struct {
	AccessToken  string
	RefreshToken string
	ExpiresIn    int
	MFARequired  bool
	Challenge    string
}

// maxTokens limits the size of both tokens together, in bytes. The cookies are a third larger. If they exceeded the
// server's limit for headers, all requests of the browser would fail, even the one to log out.
const maxTokens = 32 << 10

// errTokensTooLarge means that a provider's tokens exceed maxTokens.
var errTokensTooLarge = errors.New("the tokens are too large for cookies")

// setTokens stores new tokens in the session, and loads the user that they belong to.
func (c *call) setTokens(issued *tokens) error {
	if size := len(issued.AccessToken) + len(issued.RefreshToken); size > maxTokens {
		return fmt.Errorf("%w: %w: they have %d bytes, and at most %d are allowed",
			errSessionEnded, errTokensTooLarge, size, maxTokens)
	}

	next := session{
		Access:  issued.AccessToken,
		Refresh: issued.RefreshToken,
		Expires: c.cfg.Now().Add(time.Duration(issued.ExpiresIn) * time.Second),
	}
	if old := c.session; old != nil {
		next.User = old.User
		next.Name = old.Name
		next.Roles = old.Roles
		next.NoHistory = old.NoHistory
		next.Provider = old.Provider
	}

	c.session = &next
	c.sessionChanged = true
	c.refreshed = true
	me := profile{Name: next.Name}
	path := "/v1/me"
	if next.Provider != "" {
		path = "/v1/principal"
	}

	if err := c.get(path, &me); err != nil {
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

// refreshIfExpiring gets new tokens if the access token expires within refreshMargin.
func (c *call) refreshIfExpiring() error {
	if c.refreshed || c.session.Custom != nil || c.cfg.Now().Add(refreshMargin).Before(c.session.Expires) {
		return nil
	}

	return c.refresh()
}

// refresh gets new tokens. Concurrent requests get the same refresh token, because the API repeats it for 10 s. If the
// browser does not receive the new cookie, the API accepts the refresh token of the old cookie again.
func (c *call) refresh() error {
	if c.session.Provider != "" {
		return c.refreshAtProvider()
	}

	var issued tokens
	_, err := c.request(http.MethodPost, "/v1/auth/refresh", map[string]string{
		"refreshToken": c.session.Refresh,
	}, &issued)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Status == http.StatusUnauthorized {
		return errSessionEnded
	}
	if err != nil {
		return err
	}

	return c.setTokens(&issued)
}
