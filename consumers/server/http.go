package server

import (
	"log/slog"

	"github.com/cqrsflow/cqrsflow/consumers/internal/httpapi"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// HTTPConfig configures the API for operators.
type HTTPConfig = httpapi.Config

// HTTPRoutes returns the routes of the API for operators, for the public port.
func HTTPRoutes(cfg HTTPConfig, guard *access.Guard) []api.Route { return httpapi.Routes(cfg, guard) }

// MountOnOperationsPort adds the same routes to the operations port.
func MountOnOperationsPort(port *ops.Server, cfg HTTPConfig, log *slog.Logger) error {
	return httpapi.MountOnOperationsPort(port, cfg, log)
}
