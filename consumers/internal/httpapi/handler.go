// Package httpapi is the HTTP API for operators. It reports the status of the pipeline, and changes its consumers,
// their jobs and the versions of read models. The pipeline is the path of the data: the processors that decide
// commands, and the consumers of their events.
//
// Read routes.go first. The public port and the operations port serve the same table of routes, and differ only in how
// they identify the caller (ADR 110).
package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Config configures the handlers.
type Config struct {
	Admin   operator.Admin
	Monitor operator.Monitor
	// Aggregates are the aggregate types that the public port serves.
	Aggregates []*aggregates.Type
}

// Access decides what callers may do. The principal is in the context.
type Access interface {
	// CheckOperator denies an action unless the caller may perform it on the whole system, and belongs to no tenant.
	CheckOperator(ctx context.Context, origin reads.Origin, action string) error
	// CheckAllRows is like CheckOperator, but a policy can also grant the action to the users of a tenant.
	CheckAllRows(ctx context.Context, origin reads.Origin, action string) error
	// Scope returns which rows a principal may see with an action.
	Scope(caller principal.Principal, action string) policy.Scope
}

// handler has one method for each route. It is safe for concurrent use.
type handler struct {
	Config
	access Access
}

// Routes returns the routes for the public port, which must authenticate the caller. The operations of features come
// last. Their descriptions are not part of the result.
func Routes(cfg Config, access Access, ofFeatures []operator.Operation) (all []documents.Operation) {
	h := &handler{Config: cfg, access: access}
	for _, rt := range routes {
		describe := documents.DescribePipelineOperation(rt.id, rt.summary, rt.about, rt.body, rt.response)
		all = append(all, documents.Operation{Describe: describe, Route: api.Route{
			Method: rt.method,
			Path:   operator.Prefix + rt.path,
			Query:  rt.query,
			Handle: func(call *api.Call) error { return h.serve(call, rt) },
		}})
	}

	for _, operation := range ofFeatures {
		all = append(all, documents.Operation{Route: api.Route{
			Method: operation.Method,
			Path:   operation.Path,
			Query:  api.TextParams(operation.Query),
			Handle: func(call *api.Call) error { return h.serveOperation(call, operation) },
		}})
	}

	return all
}

// serve checks the caller's permission, and responds with the result of a route's method.
func (h *handler) serve(call *api.Call, rt route) error {
	check := h.access.CheckOperator
	if rt.admitsTenants {
		check = h.access.CheckAllRows
	}
	if err := check(call.Request.Context(), call.Origin(), rt.permission); err != nil {
		return err
	}

	isChange := rt.method == http.MethodPost && !rt.changesNothing
	ctx := withAuthor(call)
	result, err := rt.handle(h, ctx, call)
	if isChange {
		h.Monitor.ClearCache() // A change that has failed may have taken effect in part.
	}

	switch {
	case err != nil:
		return problemOf(ctx, err, isChange)
	case rt.hasETag:
		return call.WriteTagged("", result)
	default:
		return call.WriteJSON(http.StatusOK, result)
	}
}

// problemOf converts the error of a route's method. The errors that an operator can cause are written for operators, so
// their texts are disclosed. Other errors can quote servers and records. Only the holder of the operator's token sees
// them, who needs them during an incident, and who may read everything anyway.
func problemOf(ctx context.Context, err error, isChange bool) error {
	var problem api.Problem
	switch {
	case isChange && api.IsUnavailable(err):
		// The usual text claims that nothing was changed, but a change is recorded before it is applied.
		problem = *api.NewProblem(api.CodeUnavailable, readstore.Reason(err)+" The request may "+
			"have been recorded, and may take effect. Repeat it unchanged; the subcommand `operations` shows what is "+
			"recorded.").WithHeader("Retry-After", "1")
	case errors.Is(err, event.ErrNotFound):
		return api.NewProblem(api.CodeNotFound, strings.TrimPrefix(err.Error(), event.ErrNotFound.Error()+": "))
	case errors.Is(err, event.ErrInvalid):
		return api.NewProblem(api.CodeMalformed, strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": "))
	default:
		problem = *api.ProblemOf(err)
	}

	if problem.Status >= http.StatusInternalServerError && hasSharedToken(principal.FromContext(ctx)) {
		problem.Detail += " Cause: " + err.Error()
	}

	return &api.CausedProblem{Problem: &problem, Cause: err}
}
