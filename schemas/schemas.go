// Package schemas encodes, decodes and validates protobuf messages as the HTTP API does. All functions are safe for
// concurrent use.
//
// The packages below schemas/cqrsflow define what is in the topics. They contain cqrsflow's own schemas, and the code
// that is generated from them:
//
//   - cqrsflow/v1: the options for prepared and personal fields, and outcome and snapshot records
//   - cqrsflow/type/v1: Money, for use in your schemas
//   - cqrsflow/user/v1: user events
//   - cqrsflow/experiment/v1: commands and events of experiments
//   - cqrsflow/schedule/v1: commands and events of schedules
//
// To learn the records, read cqrsflow/v1/outcome.proto first.
package schemas

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// JSON encodes m as clients receive it: compact protobuf JSON, with fields in schema order and without unset fields.
// Equal messages always produce equal bytes. The format differs from protobuf JSON in two ways:
//
//   - Enum values are shortened, such as "placed" for ORDER_STATUS_PLACED (see [Word]).
//   - A 64-bit integer with the option jstype = JS_NUMBER is a number. Other 64-bit integers remain strings, because
//     JavaScript and jq would round them.
//
// If m cannot be encoded, for example because its text is not valid UTF-8, the error wraps [event.ErrInvalid].
func JSON(m proto.Message) ([]byte, error) { return codec.JSON(m) }

// ParseJSON resets m and decodes JSON into it, as the HTTP API does. Unknown and duplicate fields are errors, and an
// enum value can be given by its word, its name or its number. Errors wrap [event.ErrMalformed], and are fit for
// clients.
func ParseJSON(data []byte, m proto.Message) error {
	if err := codec.UnmarshalInput(codec.ContentTypeJSON, data, m); err != nil {
		return err
	}

	return codec.CheckIntegers(codec.ContentTypeJSON, data, m)
}

// Validate checks a message against the protovalidate rules in its schema, as the command processor does. It returns
// nil if m is valid, and otherwise at most 100 errors, in schema order.
func Validate(m proto.Message) []event.FieldError { return codec.Validate(m) }

// Word returns the form of an enum value that cqrsflow uses in JSON, such as "placed" for ORDER_STATUS_PLACED. Use it
// in decider.Attributes, so that policies use the same words as clients. For a value that the schema does not define,
// Word returns the number as text.
func Word(value protoreflect.Enum) string { return codec.Word(value) }
