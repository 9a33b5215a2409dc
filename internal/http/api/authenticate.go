package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
)

// authenticate puts the principal into the request's context. It is called for every endpoint that is not Public.
func (s *Server) authenticate(call *Call) error {
	if s.cfg.Authenticate == nil {
		return nil
	}

	ctx, err := s.cfg.Authenticate(call.Request)
	// The application's login returns the anonymous principal for a visitor, who has no more rights than a caller
	// without credentials.
	isVisitor := err == nil && principal.FromContext(ctx).Kind == principal.Anonymous
	if isVisitor && !s.admitsAnonymous(&call.route.Endpoint) {
		err = authn.ErrNoCredentials
	}

	switch {
	case errors.Is(err, event.ErrUnavailable): // fail closed if the credentials cannot be verified
		return Unavailable("The caller cannot be authenticated at present; nothing was done.").Because(err)
	case errors.Is(err, authn.ErrNoCredentials) && s.admitsAnonymous(&call.route.Endpoint):
		call.NoCredentials = true
		ctx = principal.NewContext(call.Request.Context(), principal.Principal{})
	case err != nil:
		s.guard.LogDenial(call.Request.Context(), call.Origin(), "", CodeUnauthenticated, err.Error())
		return s.unauthenticated(err)
	}

	call.anonymous = principal.FromContext(ctx).Kind == principal.Anonymous
	call.Request = call.Request.WithContext(ctx)
	return nil
}

// unauthenticated returns a problem with the status 401. The cause is logged. The caller learns only its
// authn.Reason.
func (s *Server) unauthenticated(cause error) error {
	if s.cfg.ForeignLogin {
		p := NewProblem(CodeUnauthenticated, authn.Explain(cause, "You are not logged in."))
		return p.Because(cause)
	}

	detail := authn.Explain(cause, "This needs a valid access token, sent as Authorization: Bearer …")
	p := NewProblem(CodeUnauthenticated, detail)
	return p.With("WWW-Authenticate", `Bearer realm="cqrsflow"`).Because(cause)
}

// Authenticate returns the request's context with the caller's principal (principal.NewContext). See apiserver.Config.
type Authenticate func(r *http.Request) (context.Context, error)

// enterTenant checks the request's tenant, which a service may choose with access.TenantHeader. If that header is
// present, enterTenant puts the chosen tenant into the request's context.
func (s *Server) enterTenant(call *Call) error {
	tenant, hasHeader, err := SingleHeader(call.Request.Header, access.TenantHeader)
	if err != nil {
		return err
	}

	ctx, err := s.guard.EnterTenant(call.Request.Context(), call.Origin(), tenant, hasHeader)
	if err != nil {
		return err
	}

	if hasHeader {
		call.Request = call.Request.WithContext(ctx)
	}

	return nil
}

// requireLogin turns the denial of an anonymous request into 401, because a login may help. It returns other
// errors, and the recorded outcomes of commands, unchanged.
func (s *Server) requireLogin(err error) error {
	problem := ProblemOf(err)
	isOutcome := problem.Outcome != ""
	loginMayHelp := problem.Code == CodeDenied || problem.Code == CodeNoTenant ||
		problem.Status == http.StatusUnauthorized
	if loginMayHelp && !isOutcome {
		return s.unauthenticated(err)
	}

	return err
}
