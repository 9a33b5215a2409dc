package codec

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
)

// CheckIntegers refuses a body that [Unmarshal] has decoded into m, if it gives an integer field an amount such as
// "300.00". Protobuf JSON reads that as 300, but its sender means 300 dollars, and the field usually counts cents.
//
// The check is not part of Unmarshal, because stored commands must stay readable. The error wraps event.ErrMalformed.
func CheckIntegers(contentType string, data []byte, m proto.Message) error {
	if isJSON, _ := IsJSON(contentType); !isJSON || bytes.IndexByte(data, '.') < 0 {
		return nil
	}

	document, descriptor := gjson.ParseBytes(data), m.ProtoReflect().Descriptor()
	var err error
	scalarVisitor(func(field protoreflect.FieldDescriptor, value gjson.Result) {
		isAmount := strings.Contains(value.Str, ".") ||
			(value.Type == gjson.Number && strictjson.HasDecimalPlaces(value.Raw))
		if err == nil && isAmount && isInteger(field) {
			err = fmt.Errorf("in %s: an integer must have no decimal places; check the unit of the field",
				pathAt(document, descriptor, value.Index, MaxDepth))
		}
	}).visitMessage(document, descriptor, MaxDepth)
	return describeMalformed(m, err)
}

func isInteger(field protoreflect.FieldDescriptor) bool {
	switch field.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind,
		protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind,
		protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return true
	default:
		return false
	}
}
