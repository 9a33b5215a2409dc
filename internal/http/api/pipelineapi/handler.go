// Package pipelineapi contains the HTTP operations that report the status of the pipeline and repair its consumers.
// The pipeline is the path of the data: the processors that decide commands, and the consumers of their events.
package pipelineapi

import (
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	aggregates []*aggregates.Type
	pipeline   Pipeline
	service    *queryservice.Service
}

// New returns a Handler that uses the service for permissions and reads. types are the types that the API serves.
func New(types []*aggregates.Type, pipeline Pipeline, service *queryservice.Service) *Handler {
	return &Handler{aggregates: types, pipeline: pipeline, service: service}
}
