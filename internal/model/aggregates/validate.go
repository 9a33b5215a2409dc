package aggregates

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Violations checks a command against the rules of its schema, and returns nil if it is valid. If the log has personal
// fields, in this type or in another member of its boundary, the errors quote no value of the command.
func (t *Type) Violations(body any, isLogPersonal bool) []event.FieldError {
	if message, ok := body.(proto.Message); ok && isLogPersonal {
		return codec.ValidateWith(message, codec.WithoutValues)
	}

	return t.Codec.ValidateCommand(body)
}

// CheckBody returns why a command does not match its schema, or nil if it does. See Violations for isLogPersonal.
func (t *Type) CheckBody(body any, isLogPersonal bool) *event.Rejection {
	// The handler would ignore an unknown field, such as the amount that a later release adds to a refund.
	if message, ok := body.(proto.Message); ok {
		if field := codec.UnknownField(message); field != "" {
			return &event.Rejection{
				Code: wire.CodeUnknownField,
				Message: "this release of the application does not know " + field +
					"; repeat the command if an update is in progress",
			}
		}
	}

	if fields := t.Violations(body, isLogPersonal); len(fields) > 0 {
		return &event.Rejection{Code: wire.CodeInvalid, Message: "the command " + wire.BreaksSchema, Fields: fields}
	}

	return nil
}

// CheckInput returns why a command would not be stored as its sender has meant it, or nil. data is the encoded body.
func CheckInput(cmd *wire.Command, contentType string, data []byte, body any) *event.Rejection {
	message, ok := body.(proto.Message)
	if !ok {
		return nil
	}

	if err := codec.CheckIntegers(contentType, data, message); err != nil {
		return &event.Rejection{Code: wire.CodeMalformed, Message: err.Error()}
	}

	// A command that an event has caused may copy NUL from the log, where nobody can correct it.
	if fields := codec.FindNUL(data, message); fields != nil && cmd.CausationID == "" {
		return &event.Rejection{Code: wire.CodeInvalid, Message: "the command " + wire.BreaksSchema, Fields: fields}
	}

	return nil
}
