package elasticsearch

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// FromEvents defines an index of events, which is filled straight from the events topics, and needs no list. Each
// handler returns the documents for the events of one type. Events of other types have no documents.
//
//	Documents: elasticsearch.FromEvents(elasticsearch.On(placedLines), elasticsearch.On(addedLine))
//
// A document never changes. It is removed only if its stream is deleted ([decider.Delete]). [decider.View] does not
// apply, so the events of hidden streams are indexed, too.
//
// The events can belong to several aggregate types, if either all or none of these types have tenants.
//
// A document's ID consists of the stream, the event's version and the document's position in the handler's result, so
// writing it again creates no duplicate. `cqrsflow verify` does not compare an index of events. If somebody has changed
// its documents, run `cqrsflow projection rebuild`.
func FromEvents(handlers ...Handler) Documents { return Documents{source: events(handlers)} }

// Handler returns the documents for the events of one type. Create it with [On].
type Handler struct {
	// event is the full name of the events' message.
	event     string
	message   protoreflect.MessageDescriptor
	documents func(*event.Recorded) []any
}

// On returns a Handler for the events whose body has the type E. E must be the current type of the event, because old
// types are upcast.
//
// The function returns any number of documents. Each must be a value that encoding/json encodes as an object, or a
// proto.Message. The function must be pure: it does no I/O, reads no clock, and does not modify its arguments. It is
// called concurrently, and can be called again for the same event. To test it, call it directly.
//
// All personal fields of the body are empty, so the index contains nothing that an erasure would have to remove.
//
// If the function panics, or Elasticsearch rejects one of the documents, the event becomes a dead letter, and none of
// its documents stays in the index. The later events of its stream wait until an operator has retried or dropped it.
// Other streams continue.
func On[E proto.Message, D any](documents func(e *event.Recorded, body E) []D) Handler {
	handler := Handler{event: codec.NameOf[E]()}
	if documents == nil { // The start of the application reports this.
		return handler
	}

	var zero E
	handler.message = zero.ProtoReflect().Descriptor()
	handler.documents = func(e *event.Recorded) []any {
		typed := documents(e, e.Body.(E))
		values := make([]any, len(typed))
		for i, document := range typed {
			values[i] = document
		}

		return values
	}
	return handler
}

// events is the documentSource of [FromEvents].
type events []Handler

// connect implements documentSource.
func (handlers events) connect(
	custom indexing.Custom, types []*aggregates.Type, _ []*listing.List,
) (indexing.Index, error) {
	byType, err := handlers.byType()
	if err != nil {
		return indexing.Index{}, err
	}

	eventTypes := slices.Sorted(maps.Keys(byType))
	selection, sources, err := consumerserver.SelectIndexedEvents(types, eventTypes)
	if err != nil {
		return indexing.Index{}, err
	}

	// A search is limited to the caller's tenant, so it would never find the documents of a shared aggregate.
	first := sources[0]
	for _, other := range sources {
		if other.Tenanted != first.Tenanted {
			return indexing.Index{}, fmt.Errorf("it reads %s and %s, but only one of them has tenants: use two indexes",
				first.Plural, other.Plural)
		}
	}

	custom.Events = &indexing.Events{
		Selection: selection,
		Tenanted:  first.Tenanted,
		Declared:  handlers.declaration(),
		Documents: byType.documents,
	}
	return indexing.Index{Custom: &custom}, nil
}

// byType checks the handlers, and returns them by the name of their event type.
func (handlers events) byType() (handlersByType, error) {
	if len(handlers) == 0 {
		return nil, errors.New("it reads no events: pass the results of elasticsearch.On to elasticsearch.FromEvents")
	}

	byType := handlersByType{}
	for _, handler := range handlers {
		if handler.documents == nil {
			return nil, errors.New("create each of its handlers by passing a function to elasticsearch.On")
		}

		if _, isTaken := byType[handler.event]; isTaken {
			return nil, fmt.Errorf("it has two handlers for %s: return all documents from one function", handler.event)
		}

		byType[handler.event] = handler
	}

	return byType, nil
}

// declaration names the event types and their personal fields. If a field becomes personal, the index must be rebuilt,
// because its documents may contain the field.
func (handlers events) declaration() string {
	var names []string
	for _, handler := range handlers {
		names = append(names, handler.event)
		for _, field := range personal.Fields(handler.message) {
			names = append(names, string(field.FullName()))
		}
	}

	slices.Sort(names)
	return strings.Join(names, " ")
}

// handlersByType contains handlers by the full protobuf name of their event type.
type handlersByType map[string]Handler

// documents implements indexing.Events.Documents. An upcaster can retire an event, or choose a type without a handler.
func (h handlersByType) documents(e *event.Recorded) []any {
	body, isCurrent := e.Body.(proto.Message)
	if !isCurrent {
		return nil
	}

	handler, isHandled := h[codec.Name(body)]
	if !isHandled {
		return nil
	}

	return handler.documents(e)
}
