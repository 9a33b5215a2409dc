package routeapi

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/outage"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// NewProblem returns an error that becomes a problem with a status and a code of the application.
func NewProblem(status int, code, detail string) error {
	if status < 400 || status > 599 {
		return fmt.Errorf("%w: the problem %s has the status %d; it must be from 400 to 599",
			event.ErrConfig, code, status)
	}

	// By RFC 9457, 4.2.1, the title of the type about:blank is the text of the status.
	return &api.Problem{
		Type:   "about:blank",
		Title:  http.StatusText(status),
		Status: status,
		Code:   code,
		Detail: detail,
	}
}

// overloaded returns the problem for a request that has not reached the handler, because of a limit of its route.
// cause is the error of a share.Pool, and limited names what the pool limits.
func overloaded(cause error, limited string) error {
	problem := api.NewProblem(api.CodeUnavailable, "This route has too many "+limited+" in progress.")
	if errors.Is(cause, share.ErrOverShare) {
		problem = api.NewProblem(api.CodeRateLimited,
			"You or your tenant have too many "+limited+" to this route in progress.")
	}

	return problem.With("Retry-After", "1")
}

// problemOf returns the problem for an error of the application's handler, together with the cause for the log.
func (h *Handler) problemOf(err error, traceID string) error {
	err = usercode.RedactError(err) // the error may be logged, and a parser may have quoted the request
	if chosen, ok := errors.AsType[*api.Problem](err); ok {
		return chosen.Because(err)
	}

	problem := api.ProblemOf(err)
	rejection, isRejection := wire.RefusalOf(err)
	isInvalid := errors.Is(err, event.ErrInvalid) || errors.Is(err, event.ErrMalformed)
	switch {
	case isRejection:
		problem = api.ProblemOfRejection(rejection)
	case errors.Is(err, event.ErrOutcomeUnknown):
		problem = api.NewProblem(api.CodeUnknownOutcome, "A command was sent, but there is no outcome yet.")
	case problem.Code == api.CodeInternal && outage.Is(err):
		problem = api.NewProblem(api.CodeUnavailable, readstore.Reason(err)+" Try again.").
			With("Retry-After", "1")
	case problem.Code == api.CodeUnavailable:
		// The usual text promises that nothing was changed, but the handler may have sent other commands before.
		problem.Detail = readstore.Reason(err) + " Try again."
	case problem.Code == api.CodeInternal && isInvalid:
		// The text of the error was not written for callers, and the server logs only its own failures.
		h.log.Warn("a request to a route contains an invalid value", "traceId", traceID, "error", err)
		problem = api.NewProblem(api.CodeMalformed, "The request contains an invalid value.")
	}

	if advice := h.serviceAdvice(problem.Code); advice != "" {
		problem = api.NewProblem(api.CodeInternal,
			"The service that this route acts as lacks a permission or a tenant. The server's log has the details.")
		err = fmt.Errorf("%w; %s", err, advice)
	}

	return problem.Because(err)
}

// serviceAdvice returns the remedy if the route's service was denied, and otherwise "". Such a denial is a mistake of
// the application, not of the caller. So it becomes a server error, after which providers deliver their webhooks again.
func (h *Handler) serviceAdvice(code string) string {
	if h.route.Service == "" {
		return ""
	}

	actsAs := fmt.Sprintf("the route %s acts as service:%s", h.route.Pattern(), h.route.Service)
	switch code {
	case api.CodeDenied:
		return fmt.Sprintf("%s, which needs a policy such as: permit (principal == Service::%q, action == Action::%q, "+
			"resource);", actsAs, h.route.Service, "…")
	case api.CodeNoTenant:
		return actsAs + ", which must select a tenant with principal.WithTenant"
	default:
		return ""
	}
}
