package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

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
		a.service.LogDenial(c.r.Context(), c.origin(), "", codeUnauthenticated, err.Error())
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

// Authenticate returns the request's context with the principal who sent it (principal.NewContext). See Config.
type Authenticate func(r *http.Request) (context.Context, error)

// TenantHeader is the header in which a service names the tenant that it acts for.
const TenantHeader = "Cqrs-Tenant"

// enterTenant checks the request's tenant, and puts the tenant that a service names into the request's context.
func (a *API) enterTenant(c *call) error {
	named, hasName, err := one(c.r.Header, TenantHeader)
	if err != nil {
		return err
	}

	ctx, err := a.service.EnterTenant(c.r.Context(), c.origin(), named, hasName)
	if err != nil {
		return err
	}

	if hasName {
		c.r = c.r.WithContext(ctx)
	}

	return nil
}
