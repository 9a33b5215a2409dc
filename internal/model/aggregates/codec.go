package aggregates

import (
	"bytes"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Codec encodes and decodes an aggregate's commands, events and states. It is safe for concurrent use. Applications
// always use Protobuf. Tests of the engines, such as the command processor, use other implementations to inject faults.
type Codec interface {
	// DecodeCommand returns the body of a command whose type has the name typ. It fails with event.ErrUnknownType or
	// event.ErrMalformed.
	DecodeCommand(typ, contentType string, data []byte) (any, error)
	// ValidateCommand checks the schema's validation rules. It returns nil if the command is valid.
	ValidateCommand(body any) []event.FieldError
	// EncodeEvent appends the encoded body to buf and returns its type and content type.
	EncodeEvent(buf []byte, body any) (typ, contentType string, data []byte, err error)
	// DecodeEvent returns the body, upcast to its current type, or nil for a retired event. It fails with
	// event.ErrUnknownType or event.ErrUndecodable.
	DecodeEvent(e *event.Envelope) (any, error)
	// EncodeState appends the encoded state to buf.
	EncodeState(buf []byte, state any) ([]byte, error)
	// DecodeState reverses EncodeState. It fails with event.ErrUndecodable or wire.ErrUnknownField.
	DecodeState(data []byte) (any, error)
	// JSON returns a body or a state as JSON.
	JSON(body any) ([]byte, error)
}

// Protobuf is the Codec of protobuf messages. It writes events and states as protobuf, and reads JSON, too.
type Protobuf struct {
	// Commands and Events contain the message types of the aggregate's commands and events.
	Commands, Events *Registry
	// State is any message of the state's type.
	State proto.Message
}

// Unhandled returns the error for an event that cannot be appended, because the aggregate has no event handler for its
// type. The error wraps event.ErrUnknownType.
func Unhandled(e any) error {
	if m, ok := e.(proto.Message); ok && codec.Name(m) == personal.ForgottenType {
		return fmt.Errorf("%w: there is nothing to forget, because neither the state nor an event of the aggregate "+
			"has a field with the option (cqrsflow.v1.personal)", event.ErrUnknownType)
	}

	if m, ok := e.(proto.Message); ok && codec.Name(m) == DeletedType {
		return fmt.Errorf("%w: to delete streams, add decider.Deletable() to the aggregate", event.ErrUnknownType)
	}

	if m, ok := e.(proto.Message); ok {
		return fmt.Errorf("%w: the event %s has no handler: add decider.Apply or decider.Ignore",
			event.ErrUnknownType, codec.Name(m))
	}

	return fmt.Errorf("%w: an event is %v", event.ErrUnknownType, e)
}

// DecodeCommand returns a command as a proto.Message. Errors wrap event.ErrUnknownType or event.ErrMalformed.
func (c Protobuf) DecodeCommand(typ, contentType string, data []byte) (any, error) {
	m, err := c.Commands.New(typ)
	if err != nil {
		return nil, err
	}

	if err := codec.UnmarshalInput(contentType, data, m); err != nil {
		return nil, err
	}

	// In JSON, an enum value with an unknown number is as wrong as one with an unknown name.
	if isJSON, _ := codec.IsJSON(contentType); isJSON {
		if value := codec.UnknownField(m); value != "" {
			return nil, fmt.Errorf("%w: %s: there is no %s", event.ErrMalformed, typ, value)
		}
	}

	return m, nil
}

// ValidateCommand calls codec.Validate.
func (c Protobuf) ValidateCommand(body any) []event.FieldError {
	return codec.Validate(body.(proto.Message))
}

// EncodeEvent appends the encoded event to buf. It fails with event.ErrUnknownType if the event's type is not
// registered, because no reader could decode the event. It fails with event.ErrInvalid if the event fails
// codec.Check.
func (c Protobuf) EncodeEvent(buf []byte, body any) (typ, contentType string, data []byte, err error) {
	message, ok := body.(proto.Message)
	if !ok {
		return "", "", nil, Unhandled(body) // a handler has returned nil as an event
	}

	typ = codec.Name(message)
	entry, registered := c.Events.entries[typ]
	isOldType := entry.upcast != nil // events of old types are only read, never appended
	if !registered || isOldType {
		return "", "", nil, Unhandled(message)
	}

	if err := codec.Check(message); err != nil {
		return "", "", nil, err
	}

	data, err = codec.AppendMarshal(buf, message)
	if err != nil {
		return "", "", nil, err
	}

	// Readers would mistake such an event for an encrypted one, and wait for its key.
	if personal.IsEncrypted(data[len(buf):]) {
		return "", "", nil, fmt.Errorf("%w: %s has the field 536870911, which is reserved", event.ErrInvalid, typ)
	}

	if err := checkDeclared(data[len(buf):], message); err != nil {
		return "", "", nil, err
	}

	return typ, codec.ContentTypeProtobuf, data, nil
}

// checkDeclared returns an error that wraps event.ErrInvalid if the encoding of a new event or state has an undeclared
// enum value or field. Its readers would wait for a release that does not exist.
func checkDeclared(data []byte, m proto.Message) error {
	if field := codec.UnknownFieldIn(data, m); field != "" && !IsDeleted(m) && !IsAbsent(m) {
		return fmt.Errorf("%w: %s: the schema does not declare %s", event.ErrInvalid, codec.Name(m), field)
	}

	return nil
}

// DecodeEvent returns an event as a proto.Message of its current type, or nil if it is retired. Errors wrap
// event.ErrUnknownType or event.ErrUndecodable.
func (c Protobuf) DecodeEvent(e *event.Envelope) (any, error) {
	m, err := c.Events.DecodeAt(e.Type, e.ContentType, e.Data, e.Time)
	if err != nil || m == nil {
		return nil, err
	}

	return m, nil
}

// EncodeState appends the encoded state to buf. Errors wrap event.ErrInvalid.
func (c Protobuf) EncodeState(buf []byte, state any) ([]byte, error) {
	message := state.(proto.Message)
	data, err := codec.AppendMarshal(buf, message)
	if err != nil {
		return data, err
	}

	return data, checkDeclared(data[len(buf):], message)
}

// DecodeState returns a state as a proto.Message. Errors wrap event.ErrUndecodable or wire.ErrUnknownField.
func (c Protobuf) DecodeState(data []byte) (any, error) {
	m := c.State.ProtoReflect().New().Interface()
	if bytes.Equal(data, tombstone) || bytes.Equal(data, absence) { // unmarshal would discard the mark
		m.ProtoReflect().SetUnknown(bytes.Clone(data))
		return m, nil
	}

	if err := unmarshal(codec.ContentTypeProtobuf, data, m); err != nil {
		return nil, err
	}

	return m, nil
}

// JSON encodes a command, an event or a state with codec.JSON.
func (c Protobuf) JSON(body any) ([]byte, error) {
	m, ok := body.(proto.Message)
	if !ok {
		// The body is a retired event, or the view of a hidden stream.
		return nil, fmt.Errorf("%w: there is nothing to show", event.ErrInvalid)
	}

	return codec.JSON(m)
}

// unmarshal decodes data that cqrsflow itself has written. A failure is not caused by a client, so the error wraps
// event.ErrUndecodable instead of event.ErrMalformed.
//
// An unknown field can change the meaning of the known fields, so it causes wire.ErrUnknownField. Reserved and ignored
// fields are discarded, because they may be personal in another release. They would otherwise reach states, rows and
// new events, where they are neither encrypted nor cleared.
func unmarshal(contentType string, data []byte, m proto.Message) error {
	if err := codec.UnmarshalKnown(contentType, data, m); err != nil {
		return fmt.Errorf("%w%s", event.ErrUndecodable, strings.TrimPrefix(err.Error(), event.ErrMalformed.Error()))
	}

	if field := unknownField(contentType, data, m); field != "" {
		return fmt.Errorf("%w %s; deploy that release, or see the setting ignore_fields", wire.ErrUnknownField, field)
	}

	return nil
}

// unknownField is codec.UnknownField for a message that was decoded from data without its unknown fields.
func unknownField(contentType string, data []byte, m proto.Message) string {
	if isJSON, _ := codec.IsJSON(contentType); isJSON {
		return codec.UnknownField(m)
	}

	return codec.UnknownFieldIn(data, m)
}
