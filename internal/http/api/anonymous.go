package api

import (
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/auth"
)

// admitsAnonymous reports whether a request that failed authentication with err goes on as the anonymous principal.
// The operation then checks the policies as for any caller. Invalid credentials are never treated as missing ones, and
// without policies nothing would restrict the request.
func (a *API) admitsAnonymous(rt *route, err error) bool {
	if !errors.Is(err, auth.ErrNoCredentials) || !a.service.PermitsAnonymous() {
		return false
	}

	return rt.anonymous == nil || rt.anonymous()
}

// noAnonymous is route.anonymous for operations that no policy restricts.
func noAnonymous() bool { return false }

// anonymousMayCommand is route.anonymous for batches, so that no large body is read only to deny each of its lines.
func (a *API) anonymousMayCommand() bool {
	for _, t := range a.cfg.Aggregates {
		for _, ct := range t.Commands {
			if ct.Public && a.service.CanSend(principal.Principal{}, ct.Type) {
				return true
			}
		}
	}

	return false
}

// askForLogin turns the denial of an anonymous request into 401, because a login may help. It returns other
// errors, and the recorded outcomes of commands, unchanged.
func (a *API) askForLogin(err error) error {
	p := problemOf(err)
	if p.Outcome == "" && (p.Code == codeDenied || p.Code == codeNoTenant || p.Status == http.StatusUnauthorized) {
		return a.unauthenticated(err)
	}

	return err
}
