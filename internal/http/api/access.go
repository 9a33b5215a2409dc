package api

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Access decides who may do and see what; *policy.Engine implements it.
type Access interface {
	// Possible reports whether there is any state on which a principal may do a command. If not, the command need not
	// be published.
	Possible(p principal.Principal, command string) policy.Decision
	// Scope returns which rows of a read model a principal may see. The query is, for example, "orders.read", or
	// "orders.history" for the past.
	Scope(p principal.Principal, query string) policy.Scope
	// Refusal returns the ID of the policy that keeps a principal from rows, their own or those of others, for the
	// audit.
	Refusal(p principal.Principal, query string, own bool) string
	// PermitsAnonymous reports whether the anonymous principal may do anything at all.
	PermitsAnonymous() bool
}

// authenticated puts the principal into the request's context. Operations that are not open need it.
func (a *API) authenticated(c *call, rt *route) error {
	if a.cfg.Authenticate == nil {
		return nil
	}

	ctx, err := a.cfg.Authenticate(c.r)
	switch {
	case errors.Is(err, event.ErrUnavailable): // without a check, the caller is not let in
		return &causedProblem{
			problem(codeUnavailable, "The caller cannot be authenticated at present; nothing was done.").
				with("Retry-After", "1"),
			err,
		}
	case a.admitsAnonymous(rt, err):
		c.noCredentials = true
		ctx = principal.NewContext(c.r.Context(), principal.Principal{})
	case err != nil:
		a.denied(c, "", codeUnauthenticated, err.Error())
		return a.unauthenticated(err)
	}

	c.anonymous = principal.FromContext(ctx).Kind == principal.Anonymous
	c.r = c.r.WithContext(ctx)
	return nil
}

// unauthenticated returns the problem 401. Only the log shows its cause.
func (a *API) unauthenticated(cause error) error {
	if a.cfg.ForeignLogin {
		return &causedProblem{problem(codeUnauthenticated, "You are not logged in."), cause}
	}

	p := problem(codeUnauthenticated, "This needs a valid access token, sent as Authorization: Bearer …")
	return &causedProblem{p.with("WWW-Authenticate", `Bearer realm="cqrsflow"`), cause}
}

func (a *API) getPrincipal(c *call) error {
	p := principal.FromContext(c.r.Context())
	return c.writeJSON(http.StatusOK, Principal{
		Kind:   string(p.Kind),
		ID:     p.ID,
		Roles:  append([]string{}, p.Roles...),
		Tenant: principal.Tenant(c.r.Context()),
	})
}

// may refuses a command that the caller may not do on any state. The processor decides whether they may on the current
// one.
func (a *API) may(c *call, command string) error {
	if a.cfg.Access == nil {
		return nil
	}

	if d := a.cfg.Access.Possible(a.caller(c.r.Context(), command), command); !d.Allowed {
		a.denied(c, command, codeDenied, d.Policy)
		return problem(codeDenied, "You may not do this.")
	}

	return nil
}

// owner returns the owner whose rows the caller may see in a query's read model: "" for all rows, or the caller's ID
// for only their own. It returns an error if the caller may see none.
func (a *API) owner(c *call, q string) (string, error) {
	if a.cfg.Access == nil {
		return "", nil
	}

	p := a.caller(c.r.Context(), q)
	switch a.cfg.Access.Scope(p, q) {
	case policy.All:
		return "", nil
	case policy.Own:
		if p.ID != "" {
			return p.ID, nil
		}
	}

	a.denied(c, q, codeDenied, a.cfg.Access.Refusal(p, q, p.Kind == principal.User))
	return "", problem(codeDenied, "You may not see this.")
}

// all refuses callers who may not see all rows of a query's read model. It is for read models whose rows have no owner.
func (a *API) all(c *call, q string) error {
	owner, err := a.owner(c, q)
	if err == nil && owner != "" {
		a.denied(c, q, codeDenied, a.cfg.Access.Refusal(a.caller(c.r.Context(), q), q, false))
		err = problem(codeDenied, "You may not see this.")
	}

	return err
}

// ownsStream reports whether the stream's current state belongs to owner. An empty owner stands for all of them.
func (a *API) ownsStream(ctx context.Context, c *call, owner string) (bool, error) {
	if owner == "" {
		return true, nil
	}

	s, err := a.cfg.History.State(ctx, c.aggregate.Name, c.stream, readstore.At{})
	if errors.Is(err, event.ErrNotFound) {
		return false, nil
	}

	return err == nil && c.aggregate.OwnerOf(c.stream, s.State) == owner, err
}

// sees reports whether a principal may see a stream that is in a state. what is "read", or "history" for its events.
func (a *API) sees(p principal.Principal, t *aggregates.Type, what string, id event.StreamID, state any) bool {
	if a.cfg.Access == nil {
		return true
	}

	p = t.Caller(p)
	switch a.cfg.Access.Scope(p, t.Plural+"."+what) {
	case policy.All:
		return true
	case policy.Own:
		return p.ID != "" && t.OwnerOf(id, state) == p.ID
	}

	return false
}

// denied logs a refusal for the audit. Callers are not told which policy refused them.
func (a *API) denied(c *call, action, code, why string) {
	a.cfg.Logger.LogAttrs(c.r.Context(), slog.LevelWarn, "denied",
		slog.String("principal", principal.FromContext(c.r.Context()).OutsideTenant().String()),
		slog.String("action", action), slog.String("code", code), slog.String("policy", why),
		slog.String("method", c.r.Method),
		slog.String("path", c.r.URL.Path), slog.String("traceId", c.trace.TraceID))
}

// Authenticate returns the request's context with the principal who sent it (principal.NewContext). See Config.
type Authenticate func(r *http.Request) (context.Context, error)
