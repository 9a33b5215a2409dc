package tables

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Definition is a table as an application declares it.
type Definition struct {
	// Options lack Row and Tenanted, which New sets.
	Options listing.TableOptions
	// Message is the type of the rows or, in a table of events, of the events.
	Message    protoreflect.MessageType
	IsOfEvents bool
	Handlers   []Handler
}

// Handler changes rows for the events of one type.
type Handler struct {
	Event protoreflect.MessageDescriptor
	// Handle is nil if the application has passed a nil function.
	Handle func(rows *Pass, e *event.Recorded, body proto.Message)
}

// EventTypes returns the names of the event types that the table gets. A table of events may also need deletions.
func (d Definition) EventTypes() (names []string) {
	for _, message := range d.events() {
		names = append(names, string(message.FullName()))
	}

	return names
}

func (d Definition) events() (messages []protoreflect.MessageDescriptor) {
	if d.IsOfEvents {
		return append(messages, d.Message.Descriptor())
	}

	for _, handler := range d.Handlers {
		messages = append(messages, handler.Event)
	}

	return messages
}

// New returns the description and the read model of a table. sources are the aggregate types that have its events.
// Errors wrap event.ErrConfig.
func New(d Definition, sources []*aggregates.Type) (*listing.Table, readmodel.ReadModel, error) {
	d.Options.Tenanted = slices.ContainsFunc(sources, func(source *aggregates.Type) bool { return source.Tenanted })
	if d.IsOfEvents {
		return newOfEvents(d, len(sources) > 1)
	}

	if len(d.Handlers) == 0 {
		return nil, nil, d.configErrorf("reads no events: add a handler with On")
	}

	handlers := map[protoreflect.FullName][]Handler{}
	for _, handler := range d.Handlers {
		if handler.Handle == nil {
			return nil, nil, d.configErrorf("has no function for %s: pass one to On", handler.Event.FullName())
		}

		handlers[handler.Event.FullName()] = append(handlers[handler.Event.FullName()], handler)
	}

	d.Options.Row = d.Message.Descriptor()
	table, err := listing.NewTable(d.Options)
	if err != nil {
		return nil, nil, err
	}

	return table, &folded{layout: newLayout(table, d.describeEvents()), row: d.Message, handlers: handlers}, nil
}

func (d Definition) configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: the table %s %s", event.ErrConfig, d.Options.Name, fmt.Sprintf(format, args...))
}

// describeEvents names the event types and their personal fields. If a field becomes personal, the table must be
// rebuilt, because its rows may have values of that field, which no erasure would remove.
func (d Definition) describeEvents() (names []string) {
	for _, message := range d.events() {
		names = append(names, string(message.FullName()))
		for _, field := range personal.Fields(message) {
			names = append(names, string(field.FullName()))
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}
