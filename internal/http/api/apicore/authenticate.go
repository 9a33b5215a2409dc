package apicore

import (
	"context"
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// authenticated puts the principal into the request's context. Operations that are not open need it.
func (s *Server) authenticated(c *Call, rt *Route) error {
	if s.cfg.Authenticate == nil {
		return nil
	}

	ctx, err := s.cfg.Authenticate(c.Request)
	switch {
	case errors.Is(err, event.ErrUnavailable): // without a check, the caller is not let in
		return &CausedProblem{
			Problem: NewProblem(CodeUnavailable, "The caller cannot be authenticated at present; nothing was done.").
				WithHeader("Retry-After", "1"),
			Cause: err,
		}
	case s.admitsAnonymous(rt, err):
		c.NoCredentials = true
		ctx = principal.NewContext(c.Request.Context(), principal.Principal{})
	case err != nil:
		s.service.LogDenial(c.Request.Context(), c.Origin(), "", CodeUnauthenticated, err.Error())
		return s.unauthenticated(err)
	}

	c.anonymous = principal.FromContext(ctx).Kind == principal.Anonymous
	c.Request = c.Request.WithContext(ctx)
	return nil
}

// unauthenticated returns the problem 401. Only the log shows its cause.
func (s *Server) unauthenticated(cause error) error {
	if s.cfg.ForeignLogin {
		return &CausedProblem{Problem: NewProblem(CodeUnauthenticated, "You are not logged in."), Cause: cause}
	}

	p := NewProblem(CodeUnauthenticated, "This needs a valid access token, sent as Authorization: Bearer …")
	return &CausedProblem{Problem: p.WithHeader("WWW-Authenticate", `Bearer realm="cqrsflow"`), Cause: cause}
}

// Authenticate returns the request's context with the principal who sent it (principal.NewContext). See Config.
type Authenticate func(r *http.Request) (context.Context, error)

// TenantHeader is the header in which a service names the tenant that it acts for.
const TenantHeader = "Cqrs-Tenant"

// enterTenant checks the request's tenant, and puts the tenant that a service names into the request's context.
func (s *Server) enterTenant(c *Call) error {
	named, hasName, err := SingleHeader(c.Request.Header, TenantHeader)
	if err != nil {
		return err
	}

	ctx, err := s.service.EnterTenant(c.Request.Context(), c.Origin(), named, hasName)
	if err != nil {
		return err
	}

	if hasName {
		c.Request = c.Request.WithContext(ctx)
	}

	return nil
}
