package apicore

import (
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/auth"
)

// admitsAnonymous reports whether a request that failed authentication with err continues as the anonymous principal.
// The operation then checks the policies as for any caller. Invalid credentials are never treated as missing
// credentials. Anonymous requests also require policies, because nothing else would restrict them.
func (s *Server) admitsAnonymous(rt *Route, err error) bool {
	if !errors.Is(err, auth.ErrNoCredentials) || !s.service.PermitsAnonymous() {
		return false
	}

	return rt.Anonymous == nil || rt.Anonymous()
}

// requireLogin turns the denial of an anonymous request into 401, because a login may help. It returns other
// errors, and the recorded outcomes of commands, unchanged.
func (s *Server) requireLogin(err error) error {
	p := ProblemOf(err)
	if p.Outcome == "" && (p.Code == CodeDenied || p.Code == CodeNoTenant || p.Status == http.StatusUnauthorized) {
		return s.unauthenticated(err)
	}

	return err
}
