package codec

import (
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// scalarVisitor is called for each value in a JSON message whose field is a timestamp or not a message, in the order of
// the text.
type scalarVisitor func(field protoreflect.FieldDescriptor, value gjson.Result)

func (visit scalarVisitor) visitMessage(object gjson.Result, d protoreflect.MessageDescriptor, levels int) {
	if d.ParentFile().Path() == "google/protobuf/wrappers.proto" { // A wrapper is written as its only field.
		visit(d.Fields().Get(0), object)
		return
	}
	if levels == 0 || !object.IsObject() || d.ParentFile().Package() == "google.protobuf" {
		return
	}

	object.ForEach(func(key, value gjson.Result) bool {
		field := fieldNamed(d, key.Str)
		if field == nil {
			return true
		}

		switch {
		case field.IsMap():
			visit.visitElements(value, field.MapValue(), levels)
		case field.IsList():
			visit.visitElements(value, field, levels)
		default:
			visit.visitValue(value, field, levels)
		}

		return true
	})
}

func (visit scalarVisitor) visitElements(container gjson.Result, field protoreflect.FieldDescriptor, levels int) {
	container.ForEach(func(_, element gjson.Result) bool {
		visit.visitValue(element, field, levels)
		return true
	})
}

func (visit scalarVisitor) visitValue(value gjson.Result, field protoreflect.FieldDescriptor, levels int) {
	if field.Message() != nil && !isTimestamp(field) {
		visit.visitMessage(value, field.Message(), levels-1)
	} else {
		visit(field, value)
	}
}

func isTimestamp(field protoreflect.FieldDescriptor) bool {
	return field.Message() != nil && field.Message().FullName() == "google.protobuf.Timestamp"
}
