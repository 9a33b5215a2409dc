package pipelineapi

import (
	"context"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/apidoc"
)

// Operation is an operation for operators that a feature adds. A GET needs the permission "pipeline.read", and any
// other method needs "pipeline.repair", unless ChecksPermission is set.
type Operation struct {
	apidoc.Operation
	// ChecksPermission means that Handle checks the caller's permission itself.
	ChecksPermission bool
	// Handle returns the body of the response. args contains the variables of the path and the query parameters. ctx
	// has the author (jobs.AuthorOf).
	Handle func(ctx context.Context, args map[string]string) (any, error)
}

// ServeOperation checks the caller's permission, and serves an operation of a feature.
func (h *Handler) ServeOperation(call *apicore.Call, operation Operation) error {
	if err := h.checkOperation(call, operation); err != nil {
		return err
	}

	args := call.Vars
	for name := range operation.Query {
		args[name] = call.Params.Text(name)
	}

	if err := call.Params.Err(); err != nil {
		return err
	}

	body, err := operation.Handle(withAuthor(call), args)
	if err != nil {
		return err
	}

	return call.WriteJSON(operation.Status, body)
}

// checkOperation returns an error if the caller may not use an operation.
func (h *Handler) checkOperation(call *apicore.Call, operation Operation) error {
	switch {
	case operation.ChecksPermission:
		return nil
	case operation.Method == http.MethodGet:
		return h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.read")
	default:
		return h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.repair")
	}
}
