package personal

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/plain"
)

// WithoutUnknown returns a message without unknown fields, at any depth. It returns a copy if there are such fields,
// and otherwise the message itself.
//
// An unknown field may be personal in an earlier or a later release. This release could neither encrypt nor clear it.
func WithoutUnknown(message proto.Message) proto.Message {
	if plain.Is(message) || !hasUnknown(message.ProtoReflect(), maxDepth) {
		return message
	}

	copied := proto.Clone(message)
	_ = protorange.Range(copied.ProtoReflect(), func(path protopath.Values) error { // the function returns no error
		if nested, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok && len(nested.GetUnknown()) > 0 {
			nested.SetUnknown(nil)
		}

		return nil
	})
	return copied
}

// maxDepth ends the search in messages that are nested too deeply to be recorded (see codec.MaxDepth).
const maxDepth = 200

func hasUnknown(message protoreflect.Message, depth int) bool {
	if len(message.GetUnknown()) > 0 {
		return true
	}
	if depth == 0 {
		return false
	}

	for _, child := range children(message) {
		if hasUnknown(child, depth-1) {
			return true
		}
	}

	return false
}
