package personal

import (
	"iter"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// messageFieldsByType caches the results of messageFields.
var messageFieldsByType sync.Map

// messageFields returns the fields of a message type whose values, elements or map values are messages.
func messageFields(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if cached, ok := messageFieldsByType.Load(message); ok {
		return cached.([]protoreflect.FieldDescriptor)
	}

	var found []protoreflect.FieldDescriptor
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if field.Message() != nil && (!field.IsMap() || field.MapValue().Message() != nil) {
			found = append(found, field)
		}
	}

	messageFieldsByType.Store(message, found)
	return found
}

// children returns the messages directly inside a message, each with its field.
func children(message protoreflect.Message) iter.Seq2[protoreflect.FieldDescriptor, protoreflect.Message] {
	return func(yield func(protoreflect.FieldDescriptor, protoreflect.Message) bool) {
		more := true
		for _, field := range messageFields(message.Descriptor()) {
			switch {
			case !more:
				return
			case !message.Has(field):
			case field.IsMap():
				more = yieldMapValues(field, message.Get(field).Map(), yield)
			case field.IsList():
				list := message.Get(field).List()
				for i := 0; more && i < list.Len(); i++ {
					more = yield(field, list.Get(i).Message())
				}
			default:
				more = yield(field, message.Get(field).Message())
			}
		}
	}
}

// yieldMapValues implements children for a map, and reports whether the iteration continues.
func yieldMapValues(
	field protoreflect.FieldDescriptor,
	entries protoreflect.Map,
	yield func(protoreflect.FieldDescriptor, protoreflect.Message) bool,
) bool {
	for _, value := range entries.Range {
		if !yield(field, value.Message()) {
			return false
		}
	}

	return true
}
