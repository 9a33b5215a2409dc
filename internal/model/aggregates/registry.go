package aggregates

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Upcaster converts a message of an old type to the type that replaced it. The argument "at" is when the event
// happened, or zero if that is unknown. An Upcaster may modify m, but must otherwise be pure, because the event is
// upcast on every read. An error or a panic makes the event undecodable. To retire the event, return nil, nil. The
// event then keeps its version, but is not passed to any handler.
type Upcaster func(m proto.Message, at time.Time) (proto.Message, error)

// Entry is one message type of a Registry. Create it with Current or Old.
type Entry struct {
	message protoreflect.MessageType
	// upcast is nil for a current type.
	upcast Upcaster
}

// Current registers the type of m as current.
func Current(m proto.Message) Entry {
	return Entry{message: m.ProtoReflect().Type()}
}

// Old registers the type of m as superseded. Decoded messages are converted with the upcast function. If the result has
// another old type of the same registry, the result is upcast in turn.
func Old(m proto.Message, upcast Upcaster) Entry {
	return Entry{message: m.ProtoReflect().Type(), upcast: upcast}
}

// Retired registers the type of m as obsolete. Its events stay in the log and keep their versions, but are not passed
// to Evolve, projections, reactors or subscribers.
func Retired(m proto.Message) Entry {
	return Old(m, func(proto.Message, time.Time) (proto.Message, error) { return nil, nil })
}

// Registry maps wire names, which are the full names of protobuf messages such as "order.v1.OrderPlaced", to messages.
// It is immutable.
type Registry struct {
	entries map[string]Entry
}

// NewRegistry returns a registry of the entries. Package decider ensures that no type appears twice.
func NewRegistry(entries ...Entry) *Registry {
	r := &Registry{entries: make(map[string]Entry, len(entries))}
	for _, e := range entries {
		r.entries[string(e.message.Descriptor().FullName())] = e
	}

	return r
}

// Types returns the wire names of all types, including old ones, sorted.
func (r *Registry) Types() []string {
	return slices.Sorted(maps.Keys(r.entries))
}

// New returns an empty message of the type with the wire name typ, even if the type is old. The error wraps
// event.ErrUnknownType.
func (r *Registry) New(typ string) (proto.Message, error) {
	e, ok := r.entries[typ]
	if !ok {
		return nil, fmt.Errorf("%w: %.200q", event.ErrUnknownType, typ)
	}

	return e.message.New().Interface(), nil
}

// DecodeAt decodes a message and upcasts it to its current type. The argument "at" is when the event happened. The
// result is nil for a retired event. Errors wrap event.ErrUnknownType if the type or a field is unknown, and
// otherwise event.ErrUndecodable.
func (r *Registry) DecodeAt(typ, contentType string, data []byte, at time.Time) (proto.Message, error) {
	message, err := r.New(typ)
	if err != nil {
		return nil, err
	}

	// Without this check, the personal fields would be empty, as if they had been erased.
	if personal.IsEncrypted(data) {
		return nil, fmt.Errorf("%w: %s: its personal fields could not be decrypted, because the event has been altered",
			event.ErrUndecodable, typ)
	}

	if err := unmarshal(contentType, data, message); err != nil {
		return nil, err
	}

	// Unless the upcasters form a cycle, each type is visited at most once. So this limit detects a cycle.
	for range len(r.entries) {
		entry, registered := r.entries[codec.Name(message)]
		if !registered {
			return nil, fmt.Errorf("%w: upcast %s: the result, %s, is not registered",
				event.ErrUndecodable, typ, codec.Name(message))
		}

		if entry.upcast == nil {
			return message, nil
		}

		if message, err = entry.upcast.callChecked(message, at); err != nil {
			return nil, wire.OneCategory(fmt.Errorf("%w: upcast %s: %w", event.ErrUndecodable, typ, err))
		}
		if message == nil || !message.ProtoReflect().IsValid() { // IsValid is false for a typed nil pointer
			return nil, nil
		}
	}

	return nil, fmt.Errorf("%w: upcast %s: the upcasters form a cycle", event.ErrUndecodable, typ)
}

// callChecked calls the upcaster, and fails if it has moved personal data to another subject. The check at the start
// does not find a move that depends on the values, such as an upcaster that replaces certain IDs.
func (u Upcaster) callChecked(m proto.Message, at time.Time) (proto.Message, error) {
	if personal.MarksOf(m.ProtoReflect().Descriptor()) == nil {
		return u.call(m, at)
	}

	next, err := u.call(proto.Clone(m), at)
	if err != nil || next == nil {
		return next, err
	}

	upcast := personal.Derivation{
		Inputs: []proto.Message{m},
		Result: next,
		Compute: func(inputs []proto.Message) proto.Message {
			result, _ := u.call(inputs[0], at) // nil after an error
			return result
		},
	}
	if field := upcast.FindMove(); field != nil {
		return nil, fmt.Errorf("the personal field %s gets the data of another subject, where an erasure would miss "+
			"it: copy the ID of the subject unchanged", field.FullName())
	}

	return next, nil
}

// CheckUpcaster calls personal.CheckUpcaster for the event type with a wire name, which must be an old type.
func (t *Type) CheckUpcaster(name string) error {
	entry := t.Codec.(Protobuf).Events.entries[name]
	return personal.CheckUpcaster(entry.message, func(old proto.Message) proto.Message {
		next, _ := entry.upcast.call(proto.Clone(old), time.Unix(0, 0).UTC()) // nil after an error
		return next
	})
}

// call calls the upcaster, and converts a panic to an error.
func (u Upcaster) call(m proto.Message, at time.Time) (next proto.Message, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			next = nil
			err = fmt.Errorf("the upcaster panicked: %s", usercode.RedactPanic(reason))
		}
	}()

	next, err = u(m, at)
	if err != nil && personal.MarksOf(m.ProtoReflect().Descriptor()) != nil { // every reader logs this error
		err = usercode.RedactError(err)
	}

	return next, err
}
