package api

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Extensions contains the additions of features to the API. The zero value adds nothing.
type Extensions struct {
	// Endpoints are additional queries.
	Endpoints []Endpoint
	// Operations are additional operations for operators.
	Operations []operator.Operation
	// Check validates a decoded command before it is published. A non-nil result rejects the request.
	Check func(t *aggregates.Type, command any) *event.FieldError
	// Assigner chooses the variants that decide commands.
	Assigner Assigner
	// Described are operations that other services serve at the same address. The OpenAPI document includes them.
	Described []apidoc.Operation
	// Problems are the problems that only the Described operations return.
	Problems []apidoc.Problem
	// Outbound are the outbound topics. The AsyncAPI document includes them.
	Outbound []apidoc.OutboundTopic
}

// Add adds the extensions of another feature. Only one feature can have a Check or an Assigner.
func (e *Extensions) Add(other Extensions) {
	e.Endpoints = append(e.Endpoints, other.Endpoints...)
	e.Operations = append(e.Operations, other.Operations...)
	e.Described = append(e.Described, other.Described...)
	e.Problems = append(e.Problems, other.Problems...)
	e.Outbound = append(e.Outbound, other.Outbound...)
	if other.Check != nil {
		e.Check = other.Check
	}

	if other.Assigner != nil {
		e.Assigner = other.Assigner
	}
}
