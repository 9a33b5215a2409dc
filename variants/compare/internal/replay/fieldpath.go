package replay

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// fieldPath leads from an event to a field. All fields but the last contain messages, or lists or maps of messages.
type fieldPath []protoreflect.FieldDescriptor

// resolvePath follows a name such as "lines.name" or "OrderPlaced.lines.name" as far as the event type has its fields.
// unresolved is the number of the name's parts that are left, so it is 0 if the event type has the whole path.
func resolvePath(eventType protoreflect.MessageDescriptor, name string) (path fieldPath, unresolved int) {
	fields, hasFullName := strings.CutPrefix(name, string(eventType.FullName())+".")
	if !hasFullName {
		fields = strings.TrimPrefix(name, string(eventType.Name())+".")
	}

	parts := strings.Split(fields, ".")
	message := eventType
	for _, part := range parts {
		field := findField(message, part)
		if field == nil {
			break
		}

		path = append(path, field)
		message = nestedMessage(field)
	}

	return path, len(parts) - len(path)
}

// findField returns the field with a protobuf or JSON name, or nil if there is none. message may be nil.
func findField(message protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if message == nil {
		return nil
	}

	if field := message.Fields().ByName(protoreflect.Name(name)); field != nil {
		return field
	}

	return message.Fields().ByJSONName(name)
}

// nestedMessage returns the type of the messages that a field contains, or nil if it contains scalars.
func nestedMessage(field protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	if field.IsMap() {
		return field.MapValue().Message()
	}

	return field.Message()
}

// String returns the protobuf names of the fields, joined by dots.
func (p fieldPath) String() string {
	names := make([]string, len(p))
	for i, field := range p {
		names[i] = string(field.Name())
	}

	return strings.Join(names, ".")
}

// clear clears the last field of the path, in each element of the lists and maps that lead to it.
func (p fieldPath) clear(message protoreflect.Message) {
	field, rest := p[0], p[1:]
	if !message.Has(field) {
		return
	}

	switch {
	case len(rest) == 0:
		message.Clear(field)
	case field.IsList():
		list := message.Mutable(field).List()
		for i := range list.Len() {
			rest.clear(list.Get(i).Message())
		}
	case field.IsMap():
		for _, value := range message.Mutable(field).Map().Range {
			rest.clear(value.Message())
		}
	default:
		nested := message.Mutable(field).Message()
		rest.clear(nested)

		// To set a nested field, a handler must create the message around it, so an empty message counts as absent. In
		// a oneof, even an empty message records which alternative was chosen.
		oneof := field.ContainingOneof()
		isAlternative := oneof != nil && !oneof.IsSynthetic()
		if !isAlternative && proto.Size(nested.Interface()) == 0 {
			message.Clear(field)
		}
	}
}
