package decidertest

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// asRecorded returns events as a stream records them, which differs for the results of decider.Forget and
// decider.Delete.
func asRecorded(aggregate Aggregate, stream event.StreamID, events []proto.Message) []proto.Message {
	// An invalid aggregate, and a decision with events after a deletion, fail the test elsewhere.
	if definition, ok := aggregate.(aggregates.Definition); ok && aggregate.Err() == nil {
		events, _ = aggregates.MustTypeOf(definition).CompleteDeletion(events)
	}

	recorded := slices.Clone(events)
	for i, e := range recorded {
		if forgotten, ok := e.(*decider.Forgotten); ok && !forgotten.GetSubjectIsStream() {
			recorded[i] = personal.ForStream(forgotten, stream)
		}
	}

	return recorded
}

// isUpcast reports whether an event type is an old type with an upcaster.
func isUpcast(typ *aggregates.Type, name string) bool {
	return slices.Contains(typ.Events, name) && !slices.Contains(typ.Appended, name) &&
		!slices.Contains(typ.Retired, name)
}

// upcast returns an event as handlers receive it. The result is nil if an upcaster skips the event.
func upcast(typ *aggregates.Type, e proto.Message) (proto.Message, error) {
	name := codec.Name(e)
	if slices.Contains(typ.Appended, name) {
		return e, nil
	}
	if !isUpcast(typ, name) {
		return nil, aggregates.Unhandled(e)
	}

	data, err := proto.Marshal(e)
	if err != nil {
		return nil, err
	}

	stored := &event.Envelope{Type: name, ContentType: codec.ContentTypeProtobuf, Data: data, Time: noon}
	body, err := typ.Codec.DecodeEvent(stored)
	current, _ := body.(proto.Message)
	return current, err
}

// fold returns the state after events, which may have old types.
func fold(typ *aggregates.Type, events []proto.Message) (proto.Message, error) {
	state := typ.Initial()
	for _, e := range events {
		current, err := upcast(typ, e)
		if err != nil {
			return nil, err
		}

		state = typ.Update(state, current)
	}

	return aggregates.Unmarked(state).(proto.Message), nil
}
