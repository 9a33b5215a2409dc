package api

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Extensions contains the additions of features to the API. The zero value adds nothing.
type Extensions struct {
	// Routes serve the feature's endpoints that have no Backend.
	Routes []Route
	// Check validates a decoded command before it is published. A non-nil result rejects the request.
	Check func(t *aggregates.Type, command any) *event.FieldError
	// Assigner chooses the variants that decide commands.
	Assigner Assigner
	// Problems are the kinds of problems that only the feature's endpoints return.
	Problems []ProblemKind
	// Outbound are the outbound topics. The AsyncAPI document includes them.
	Outbound []OutboundTopic
}

// Add adds the extensions of another feature. Only one feature can have a Check or an Assigner.
func (e *Extensions) Add(other Extensions) {
	e.Routes = append(e.Routes, other.Routes...)
	e.Problems = append(e.Problems, other.Problems...)
	e.Outbound = append(e.Outbound, other.Outbound...)
	if other.Check != nil {
		e.Check = other.Check
	}

	if other.Assigner != nil {
		e.Assigner = other.Assigner
	}
}

// OutboundTopic describes an outbound topic for the AsyncAPI document.
type OutboundTopic struct {
	// Name is the application's name for the topic, and Topic its name in Kafka. Description may be empty.
	Name, Topic, Description string
	// Messages are the types of the data of its CloudEvents, and ContentType is their encoding.
	Messages    []protoreflect.MessageDescriptor
	ContentType string
	// Tombstones and Raw report whether the topic also has records without a value, or in a custom format.
	Tombstones, Raw bool
}
