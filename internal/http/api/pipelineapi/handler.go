// Package pipelineapi contains the HTTP operations that report the status of the pipeline and repair its consumers.
// The pipeline is the path of the data: the processors that decide commands, and the consumers of their events.
package pipelineapi

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Permissions are the checks of the query service that the operations need. The service documents the methods.
type Permissions interface {
	Scope(caller principal.Principal, action string) policy.Scope
	CheckAllRows(ctx context.Context, origin reads.Origin, action string) error
	CheckOperator(ctx context.Context, origin reads.Origin, action string) error
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	aggregates []*aggregates.Type
	pipeline   Pipeline
	service    Permissions
}

// New returns a Handler that uses the service for permissions and reads. types are the types that the API serves.
func New(types []*aggregates.Type, pipeline Pipeline, service Permissions) *Handler {
	return &Handler{aggregates: types, pipeline: pipeline, service: service}
}
