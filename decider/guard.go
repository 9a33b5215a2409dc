package decider

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// asRecorded returns the event of a handler as its stream records it. It does not modify the event.
func asRecorded(stream event.StreamID, e proto.Message) proto.Message {
	if e == nil {
		return nil // the caller of Decide reports this bug
	}

	if forgotten, ok := e.(*Forgotten); ok && forgotten != nil {
		return personal.ForStream(forgotten, stream)
	}

	return personal.WithoutUnknown(e) // the handler may have copied unknown fields from the command
}

// erasureGuard rejects the decisions that would leave personal data where the erasure of its subject does not find it.
// It is immutable.
type erasureGuard struct {
	*definition
	// namesSubjects is true if the aggregate can have other subjects than the stream.
	namesSubjects bool
}

func (d *definition) newErasureGuard() erasureGuard {
	guard := erasureGuard{definition: d, namesSubjects: personal.NamesSubject(d.state.ProtoReflect().Descriptor())}
	for name := range d.events {
		message := d.typ.Messages[string(name)].Descriptor()
		guard.namesSubjects = guard.namesSubjects || personal.NamesSubject(message)
	}

	return guard
}

// check returns an *event.Rejection if the events must not be appended to a stream with the given state.
func (g erasureGuard) check(stream event.StreamID, state any, events []any) error {
	if len(events) == 0 || !g.namesSubjects {
		return nil
	}

	inputs := []proto.Message{state.(proto.Message)}
	for _, e := range events {
		message, isMessage := e.(proto.Message)
		if !isMessage || g.events[nameOf(message)].apply == nil {
			return nil // the caller of Decide reports this bug
		}

		if err := personal.CheckSubjects(message); err != nil {
			return err
		}

		inputs = append(inputs, message)
	}

	if field := g.findMove(stream, inputs); field != nil {
		return event.Reject(wire.CodeInvalidDataSubject, "the personal field %s would get the data of another "+
			"subject, where an erasure would miss it: clear the field when its subject changes, or set it from a "+
			"personal field of the event that has the new subject", field.FullName())
	}

	return nil
}

// findMove returns a field of the next state that has the data of another subject, or nil. inputs are the current state
// and the new events.
func (g erasureGuard) findMove(stream event.StreamID, inputs []proto.Message) protoreflect.FieldDescriptor {
	next := personal.Derivation{Stream: stream, Inputs: inputs, Result: g.nextState(inputs), Compute: g.nextState}
	return next.FindMove()
}

// nextState returns the state after the inputs of findMove, which it does not modify.
func (g erasureGuard) nextState(inputs []proto.Message) proto.Message {
	state := g.state.ProtoReflect().New().Interface()
	proto.Merge(state, inputs[0]) // unlike a clone, this is also valid for a nil state
	for _, e := range inputs[1:] {
		g.typ.Update(state, e)
	}

	return state
}
