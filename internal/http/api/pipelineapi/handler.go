// Package pipelineapi contains the HTTP operations that report the status of the pipeline and repair its consumers.
// The pipeline is the path of the data: the processors that decide commands, and the consumers of their events.
package pipelineapi

import (
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Config configures a Handler. The fields are documented in api.Config.
type Config struct {
	Aggregates []*aggregates.Type
	Pipeline   Pipeline
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	service *queryservice.Service
}

// New returns a Handler that uses the service for permissions and reads.
func New(cfg Config, service *queryservice.Service) *Handler {
	return &Handler{
		cfg:     cfg,
		service: service,
	}
}
