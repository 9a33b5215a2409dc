package api

import (
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/commandapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/documents"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/api/queryapi"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// The types that a Config refers to. The aliases let other packages configure the API with a single import. Each
// type is documented where it is declared.
type (
	Access      = queryservice.Access
	History     = queryservice.History
	DeadLetters = queryservice.DeadLetters
	States      = queryservice.States
	List        = queryservice.List
	CustomQuery = queryservice.CustomQuery

	Authenticate        = apicore.Authenticate
	UnsuccessfulCommand = apicore.UnsuccessfulCommand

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
	BlockedStream  = pipelineapi.BlockedStream
	InboundTopic   = pipelineapi.InboundTopic
	InboundRecord  = pipelineapi.InboundRecord
	Rebuild        = pipelineapi.Rebuild
	Operation      = pipelineapi.Operation
	Wait           = pipelineapi.Wait
	ForgetRequest  = pipelineapi.ForgetRequest
	SeekRequest    = pipelineapi.SeekRequest

	Topics        = documents.Topics
	OutboundTopic = documents.OutboundTopic
)

// The states of a Consumer.
const (
	StateRunning = pipelineapi.StateRunning
	StateFailing = pipelineapi.StateFailing
	StateStopped = pipelineapi.StateStopped
	StatePausing = pipelineapi.StatePausing
	StatePaused  = pipelineapi.StatePaused
	StateRemoved = pipelineapi.StateRemoved
)

// TenantHeader is the header in which a service names the tenant on whose behalf it acts.
const TenantHeader = apicore.TenantHeader

// UnsuccessfulCommandOf summarizes the outcome of a command that was not accepted.
func UnsuccessfulCommandOf(o *wire.Outcome) UnsuccessfulCommand {
	return apicore.UnsuccessfulCommandOf(o)
}
