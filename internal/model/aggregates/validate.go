package aggregates

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Violations checks a command against the rules of its schema, and returns nil if it is valid. If the log has personal
// fields, in this type or in another member of its boundary, the errors quote no value of the command.
func (t *Type) Violations(body any, isLogPersonal bool) []event.FieldError {
	if message, ok := body.(proto.Message); ok && isLogPersonal {
		return codec.ValidateWith(message, codec.WithoutValues)
	}

	return t.Codec.ValidateCommand(body)
}
