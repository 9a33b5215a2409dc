package processor

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// decodeBody decodes and validates a body. If the codec panics, the body counts as malformed.
func (h *commandHandler) decodeBody(
	part *partition,
	typ *aggregates.Type,
	cmd *wire.Command,
	contentType string,
	data []byte,
) (body any, violation *event.Rejection, err error) {
	if h.scratch.validBody != nil {
		return h.scratch.validBody.message, nil, nil
	}

	body, violation, err = decodeAndValidate(part.typ, typ, cmd, contentType, data)
	if h.reportIfPanic(part, cmd, "", err) {
		return nil, nil, fmt.Errorf("%w: the body could not be read", event.ErrMalformed)
	}

	return body, violation, err
}

// decodeAndValidate returns a body and why it is invalid, if it is. A panic of the codec becomes an error.
func decodeAndValidate(
	log, typ *aggregates.Type, cmd *wire.Command, contentType string, data []byte,
) (body any, violation *event.Rejection, err error) {
	err = usercode.Catch(func() (err error) {
		if body, err = typ.Codec.DecodeCommand(cmd.Type, contentType, data); err != nil {
			return err
		}

		violation = cmp.Or(
			cmd.MarkedRejection(), schemaViolation(log, typ, body), inputViolation(cmd, contentType, data, body))
		return nil
	})
	return body, violation, err
}

// schemaViolation returns why a body does not match its schema, or nil if it does. log is typ, or its boundary.
func schemaViolation(log, typ *aggregates.Type, body any) *event.Rejection {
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

	if fields := typ.Violations(body, log.Personal); len(fields) > 0 {
		return &event.Rejection{
			Code:    wire.CodeInvalid,
			Message: "the command " + wire.BreaksSchema,
			Fields:  fields,
		}
	}

	return nil
}

// inputViolation returns why a body would not be stored as its sender has meant it, or nil.
func inputViolation(cmd *wire.Command, contentType string, data []byte, body any) *event.Rejection {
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
