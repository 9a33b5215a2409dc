package schemas

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
)

// Codec is the codec of an aggregate whose commands, events and state are protobuf messages. It implements
// decider.Codec. It writes events and states as protobuf, and reads both content types. It is immutable.
type Codec struct {
	version          uint32
	commands, events *Registry
	state            proto.Message
}

// NewCodec returns a codec. Raise the version when the encoding of the state changes its meaning, so that earlier
// snapshots are discarded. state is any message of the state's type. Only events are upcast, so NewCodec panics if a
// command is registered as Old; Decide must handle every command type that is registered.
func NewCodec(version uint32, commands, events *Registry, state proto.Message) *Codec {
	for name, e := range commands.entries {
		if e.upcast != nil {
			panic("schemas: the command " + name + " is registered as Old, but only events are upcast: register it as Current, and let Decide handle it")
		}
	}
	return &Codec{version: version, commands: commands, events: events, state: state}
}

// Version returns the version of the state's encoding.
func (c *Codec) Version() uint32 { return c.version }

// CommandTypes returns the wire names of the commands that it can read, sorted.
func (c *Codec) CommandTypes() []string { return c.commands.Types() }

// EventTypes returns the wire names of the events that it can read, including old types, sorted.
func (c *Codec) EventTypes() []string { return c.events.Types() }

// CurrentEventTypes returns the wire names of the events that it can write, sorted.
func (c *Codec) CurrentEventTypes() []string {
	return slices.DeleteFunc(c.events.Types(), func(name string) bool { return c.events.entries[name].upcast != nil })
}

// DecodeCommand returns a command as a proto.Message. Errors wrap event.ErrUnknownType or event.ErrMalformed.
func (c *Codec) DecodeCommand(typ, contentType string, data []byte) (any, error) {
	m, err := c.commands.New(typ)
	if err != nil {
		return nil, err
	}
	if err := Unmarshal(contentType, data, m); err != nil {
		return nil, err
	}
	return m, nil
}

// ValidateCommand calls Validate. A body that is not a message is an error as well.
func (c *Codec) ValidateCommand(body any) []event.FieldError {
	m, err := asMessage(body)
	if err != nil {
		return broken(err)
	}
	return Validate(m)
}

// EncodeEvent appends the encoded event to buf. It fails with event.ErrUnknownType if the event's type is not
// registered, because no reader could decode it, and with event.ErrInvalid if Check objects to it.
func (c *Codec) EncodeEvent(buf []byte, body any) (typ, contentType string, data []byte, err error) {
	m, err := asMessage(body)
	if err != nil {
		return "", "", nil, err
	}
	typ = Name(m)
	if e, ok := c.events.entries[typ]; !ok || e.upcast != nil {
		return "", "", nil, fmt.Errorf("%w: %s is not a current event type", event.ErrUnknownType, typ)
	}
	if err := Check(m); err != nil {
		return "", "", nil, err
	}
	data, err = AppendMarshal(buf, m)
	return typ, ContentTypeProtobuf, data, err
}

// DecodeEvent returns an event as a proto.Message of its current type, or nil if it is retired. Errors wrap event.ErrUnknownType or
// event.ErrUndecodable.
func (c *Codec) DecodeEvent(e *event.Envelope) (any, error) {
	m, err := c.events.DecodeAt(e.Type, e.ContentType, e.Data, e.Time)
	if err != nil || m == nil {
		return nil, err
	}
	return m, nil
}

// EncodeState appends the encoded state to buf.
func (c *Codec) EncodeState(buf []byte, state any) ([]byte, error) {
	m, err := asMessage(state)
	if err != nil {
		return buf, err
	}
	return AppendMarshal(buf, m)
}

// DecodeState returns a state as a proto.Message. Errors wrap event.ErrUndecodable.
func (c *Codec) DecodeState(data []byte) (any, error) {
	m := c.state.ProtoReflect().New().Interface()
	if err := unmarshal(ContentTypeProtobuf, data, m); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", event.ErrUndecodable, m.ProtoReflect().Descriptor().FullName(), err)
	}
	return m, nil
}

// JSON renders a command, an event or a state like the function JSON.
func (c *Codec) JSON(body any) ([]byte, error) {
	m, err := asMessage(body)
	if err != nil {
		return nil, err
	}
	return JSON(m)
}

func asMessage(body any) (proto.Message, error) {
	m, ok := body.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%w: the body is a %T, not a protobuf message", event.ErrInvalid, body)
	}
	return m, nil
}
