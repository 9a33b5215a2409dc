package registry

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// checkWireTypes returns an error if a field of a message, at any depth, is encoded as another type. proto.Unmarshal
// leaves such a field unset. The check reads the body, because the entries of maps do not keep their unknown fields.
// The body must have been unmarshaled, which limits its depth.
func checkWireTypes(body []byte, message protoreflect.MessageDescriptor) error {
	for len(body) > 0 {
		number, wireType, size := protowire.ConsumeField(body)
		if size < 0 {
			return protowire.ParseError(size)
		}

		if field := message.Fields().ByNumber(number); field != nil {
			_, _, tagSize := protowire.ConsumeTag(body)
			if err := checkWireValue(body[tagSize:size], wireType, field); err != nil {
				return err
			}
		}

		body = body[size:]
	}

	return nil
}

func checkWireValue(value []byte, wireType protowire.Type, field protoreflect.FieldDescriptor) error {
	isPacked := field.IsList() && field.Message() == nil && wireType == protowire.BytesType
	switch {
	case wireType != codec.WireTypeOf(field.Kind()) && !isPacked:
		return fmt.Errorf("the body has another type than %s in the field %s", field.Kind(), field.FullName())
	case field.Kind() == protoreflect.MessageKind:
		content, _ := protowire.ConsumeBytes(value)
		return checkWireTypes(content, field.Message())
	case field.Kind() == protoreflect.GroupKind:
		content, _ := protowire.ConsumeGroup(field.Number(), value)
		return checkWireTypes(content, field.Message())
	default:
		return nil
	}
}
