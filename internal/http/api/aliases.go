package api

import (
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// The types that a Config refers to. The aliases let other packages configure the API with a single import.
type (
	Access  = queryservice.Access
	History = queryservice.History
	Parked  = queryservice.DeadLetters
	States  = queryservice.States
	Listed  = queryservice.List
	Own     = queryservice.CustomQuery

	Authenticate = apicore.Authenticate
	Refusal      = apicore.Refusal

	Commands = commandapi.Commands
	Assigner = commandapi.Assigner
	Units    = commandapi.Units

	Live     = queryapi.Live
	Endpoint = queryapi.Endpoint
	Param    = queryapi.Param
	Request  = queryapi.Request
	Response = queryapi.Response

	Pipeline       = pipelineapi.Pipeline
	PipelineStatus = pipelineapi.PipelineStatus
	AggregateFlow  = pipelineapi.AggregateFlow
	FlowPartition  = pipelineapi.FlowPartition
	Consumer       = pipelineapi.Consumer
	ConsumerOf     = pipelineapi.ConsumerOf
	Parking        = pipelineapi.Parking
	Rebuild        = pipelineapi.Rebuild

	Topics = documents.Topics
)

// TenantHeader is the header in which a service names the tenant that it acts for.
const TenantHeader = apicore.TenantHeader

// RefusalOf returns the Refusal for the outcome of a command that was not accepted.
func RefusalOf(o *event.Outcome) Refusal { return apicore.RefusalOf(o) }
