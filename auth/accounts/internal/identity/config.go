package identity

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Commands sends commands and returns their outcomes. *publisher.KafkaTransport implements it.
type Commands interface {
	// Do waits for the outcome until the context's deadline.
	Do(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
}

// Access decides which users a caller may see; *policy.Engine implements it.
type Access interface {
	Scope(p principal.Principal, query string) policy.Scope
}

// Passwords hashes and verifies a limited number of passwords at a time. *password.Pool implements it.
type Passwords interface {
	// Enter waits for a slot in the pool. Callers must hold a slot while they call Hash or Verify.
	Enter(ctx context.Context, lane password.Lane, source string) (leave func(), err error)
	// Hash returns the hash of a password, as a PHC string ("$argon2id$...").
	Hash(ctx context.Context, plain secret.Text) (phc string, err error)
	// Verify reports whether phc is the hash of the password.
	Verify(ctx context.Context, plain secret.Text, phc string) (bool, error)
	// NeedsRehash reports whether a hash is imported or has outdated parameters.
	NeedsRehash(phc string) bool
	// Dummy returns a hash that no password matches.
	Dummy() string
}

// Config configures a Service. Fields without a default are required.
type Config struct {
	// Accounts stores the users and their sessions.
	Accounts *accountdb.Store
	// Commands publishes the IDs and roles of users to Kafka.
	Commands  Commands
	Recorder  Recorder
	Passwords Passwords
	Mailer    mail.Mailer
	Templates *mail.Templates

	// Issuer creates access tokens, Verifier checks them, and Keys returns the keys that both use.
	Issuer   *token.Issuer
	Verifier *token.Verifier
	Keys     func() *token.KeySet
	// ProofKeys sign the JWKS document for the other roles. They may be empty.
	ProofKeys secret.Keys
	// Secrets encrypt the seeds of second factors, and sign the tokens that clients hold. The first key is used for new
	// values. All processes must have the same keys.
	Secrets secret.Keys

	// Authenticate returns the request's context with its principal, which may be a service. Access decides whether the
	// principal may see users. If Access is nil, only administrators and services may see them.
	Authenticate func(*http.Request) (context.Context, error)
	Access       Access

	// Roles are the roles that users can have in addition to admin, auditor, clerk and customer. A role name consists
	// of at most 32 of the characters a-z, 0-9 and _. Policies define what these roles permit. None of these roles
	// requires a second factor.
	Roles []string
	// Product is the name of the service in authenticator apps. The default is cqrsflow.
	Product string
	// PublicURL is the base of links in mails, such as https://shop.example.
	PublicURL string
	// Proxies are the trusted proxies in front of the service.
	Proxies api.Proxies
	// SessionLifetime is the maximum duration of a session (default 24 h). SessionIdle is the maximum time between
	// refreshes (default 1 h). Both can be from one minute to 365 days, and apply to new sessions.
	SessionLifetime, SessionIdle time.Duration
	// WithoutSecondFactor grants all of a user's roles even if a role requires a second factor and the session has not
	// used one. It is meant for development.
	WithoutSecondFactor bool
	// Timeout limits the duration of a request (default 15 s).
	Timeout time.Duration
	// OnAttempt is called with the result of each attempt to authenticate, for metrics. It must not block. Optional.
	OnAttempt func(factor, result string)
	// OnMail is called with the result of each mail, one of MailResults. It must not block. Optional.
	OnMail func(result string)
	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// The defaults of Config.
const (
	defaultSessionLifetime = 24 * time.Hour
	defaultSessionIdle     = time.Hour
	defaultTimeout         = 15 * time.Second
)

// maxSessionDuration is the upper limit of both SessionLifetime and SessionIdle.
const maxSessionDuration = 365 * 24 * time.Hour

// validate applies the defaults and checks the configuration. Its error wraps event.ErrConfig.
func (c *Config) validate() error {
	configError := func(format string, args ...any) error {
		return fmt.Errorf("%w: identity: "+format, append([]any{event.ErrConfig}, args...)...)
	}
	c.Product = cmp.Or(c.Product, "cqrsflow")
	c.SessionLifetime = cmp.Or(c.SessionLifetime, defaultSessionLifetime)
	c.SessionIdle = cmp.Or(c.SessionIdle, defaultSessionIdle)
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.OnMail == nil {
		c.OnMail = func(string) {}
	}
	if c.OnAttempt == nil {
		c.OnAttempt = func(string, string) {}
	}

	for name, missing := range map[string]bool{
		"Accounts":     c.Accounts == nil,
		"Commands":     c.Commands == nil,
		"Recorder":     c.Recorder == nil,
		"Passwords":    c.Passwords == nil,
		"Mailer":       c.Mailer == nil,
		"Templates":    c.Templates == nil,
		"Issuer":       c.Issuer == nil,
		"Verifier":     c.Verifier == nil,
		"Keys":         c.Keys == nil,
		"Secrets":      c.Secrets.Empty(),
		"Authenticate": c.Authenticate == nil,
	} {
		if missing {
			return configError("%s is missing", name)
		}
	}

	for _, role := range c.Roles {
		if !isRole(role) {
			return configError("Roles contains %q; a role must be a word of 1 to 32 of the characters a-z 0-9 _", role)
		}
	}

	allRoles := slices.Concat(builtInRoles, c.Roles)
	slices.Sort(allRoles)
	c.Roles = slices.Compact(allRoles)

	switch {
	case !IsBaseURL(c.PublicURL):
		return configError("PublicURL is %q; it must be a URL such as https://shop.example", c.PublicURL)
	case !IsProduct(c.Product):
		return configError("Product is %q; it must not contain a colon or a line break", c.Product)
	case c.SessionLifetime < time.Minute || c.SessionLifetime > maxSessionDuration:
		return configError("SessionLifetime is %v; it must be 1m to 8760h", c.SessionLifetime)
	case c.SessionIdle < time.Minute || c.SessionIdle > maxSessionDuration:
		return configError("SessionIdle is %v; it must be 1m to 8760h", c.SessionIdle)
	case c.Timeout < time.Second || c.Timeout > time.Minute:
		return configError("Timeout is %v; it must be 1s to 1m", c.Timeout)
	}

	c.PublicURL = strings.TrimSuffix(c.PublicURL, "/")
	return nil
}

// IsProduct reports whether name fits into the subject of a mail and into the label of an authenticator app.
func IsProduct(name string) bool { return !strings.ContainsAny(name, ":\r\n") }

// IsBaseURL reports whether text is an HTTP or HTTPS URL with a host, and without a query or fragment.
func IsBaseURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	return isHTTP && u.Host != "" && u.RawQuery == "" && u.Fragment == ""
}
