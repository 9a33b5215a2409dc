package httpapi

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// serveOperation checks the caller's permission, and serves an operation of a feature.
func (h *handler) serveOperation(call *api.Call, operation operator.Operation) error {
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
func (h *handler) checkOperation(call *api.Call, operation operator.Operation) error {
	switch {
	case operation.ChecksPermission:
		return nil
	case operation.Method == http.MethodGet:
		return h.access.CheckOperator(call.Request.Context(), call.Origin(), permissionRead)
	default:
		return h.access.CheckOperator(call.Request.Context(), call.Origin(), permissionRepair)
	}
}
