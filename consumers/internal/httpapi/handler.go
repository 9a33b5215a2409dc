// Package httpapi serves the API for operators, which package operatorapi declares, on both ports. It passes each verb
// on to the Admin or the Monitor, and limits requests and responses to what the caller may see.
package httpapi

import (
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Config configures the handlers.
type Config struct {
	Admin   operator.Admin
	Monitor operator.Monitor
	// Aggregates are the aggregate types that the public port serves.
	Aggregates []*aggregates.Type
}

// handler is an operatorapi.Service. A verb needs a method here only if its request or its response can concern streams
// that the caller may not see. It is safe for concurrent use.
type handler struct {
	operator.Admin
	operator.Monitor
	aggregates []*aggregates.Type
	guard      *access.Guard
}

// Routes returns the routes for the public port.
func Routes(cfg Config, guard *access.Guard) []api.Route {
	h := &handler{Admin: cfg.Admin, Monitor: cfg.Monitor, aggregates: cfg.Aggregates, guard: guard}
	return operatorapi.Routes(h)
}
