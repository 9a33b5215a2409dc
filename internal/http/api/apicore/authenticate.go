package apicore

import (
	"context"
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// authenticate puts the principal into the request's context. It is called for all operations that are not open.
func (s *Server) authenticate(c *Call, rt *Route) error {
	if s.cfg.Authenticate == nil {
		return nil
	}

	ctx, err := s.cfg.Authenticate(c.Request)
	switch {
	case errors.Is(err, event.ErrUnavailable): // fail closed if the credentials cannot be verified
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

// unauthenticated returns a problem with the status 401. The cause is logged, but not sent to the caller.
func (s *Server) unauthenticated(cause error) error {
	if s.cfg.ForeignLogin {
		return &CausedProblem{Problem: NewProblem(CodeUnauthenticated, "You are not logged in."), Cause: cause}
	}

	p := NewProblem(CodeUnauthenticated, "This needs a valid access token, sent as Authorization: Bearer …")
	return &CausedProblem{Problem: p.WithHeader("WWW-Authenticate", `Bearer realm="cqrsflow"`), Cause: cause}
}

// Authenticate returns the request's context with the caller's principal (principal.NewContext). See api.Config.
type Authenticate func(r *http.Request) (context.Context, error)

// TenantHeader is the header in which a service names the tenant on whose behalf it acts.
const TenantHeader = "Cqrs-Tenant"

// enterTenant checks the request's tenant, and puts the tenant that a service names into the request's context.
func (s *Server) enterTenant(c *Call) error {
	tenant, hasHeader, err := SingleHeader(c.Request.Header, TenantHeader)
	if err != nil {
		return err
	}

	ctx, err := s.service.EnterTenant(c.Request.Context(), c.Origin(), tenant, hasHeader)
	if err != nil {
		return err
	}

	if hasHeader {
		c.Request = c.Request.WithContext(ctx)
	}

	return nil
}
