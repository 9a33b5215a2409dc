package server

import (
	"log/slog"

	"github.com/cqrsflow/cqrsflow/consumers/internal/httpapi"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// HTTPConfig configures the API for operators.
type HTTPConfig = httpapi.Config

// HTTPRoutes returns the routes of the API for operators for the public port, followed by the operations of features.
// Each route asks access for the caller's permission.
func HTTPRoutes(cfg HTTPConfig, access httpapi.Access, ofFeatures []operator.Operation) []documents.Operation {
	return httpapi.Routes(cfg, access, ofFeatures)
}

// MountOnOperationsPort adds the same routes to the operations port, without the operations of features.
func MountOnOperationsPort(port *ops.Server, cfg HTTPConfig, log *slog.Logger) {
	httpapi.MountOnOperationsPort(port, cfg, log)
}
