package api

import "net/http"

// admitsAnonymous reports whether a request without credentials continues as the anonymous principal. The operation
// then checks the policies as for any caller. Without policies, anonymous requests are not admitted, because nothing
// would restrict them.
func (s *Server) admitsAnonymous(rt *Route) bool {
	if rt.Public {
		return s.permissions.HasPolicies()
	}
	if !s.permissions.PermitsAnonymous() {
		return false
	}

	return rt.Anonymous == nil || rt.Anonymous()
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
