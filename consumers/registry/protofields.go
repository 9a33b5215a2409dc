package registry

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// fieldComparison checks that a reader's message understands the fields of a writer's message. Protobuf itself would
// silently ignore or misread a field whose type or number has changed.
type fieldComparison struct {
	// needsAllFields is true if the reader must have every field of the writer.
	needsAllFields bool
	visited        map[messagePair]bool
}

type messagePair struct{ writer, reader protoreflect.FullName }

// widerKinds contains the kind that can also read all values of each kind.
var widerKinds = map[protoreflect.Kind]protoreflect.Kind{
	protoreflect.Int32Kind:  protoreflect.Int64Kind,
	protoreflect.Uint32Kind: protoreflect.Uint64Kind,
	protoreflect.Sint32Kind: protoreflect.Sint64Kind,
}

// check returns an error for the first field that the reader would misread, also in nested messages.
func (c fieldComparison) check(writer, reader protoreflect.MessageDescriptor) error {
	pair := messagePair{writer: writer.FullName(), reader: reader.FullName()}
	if c.visited[pair] || writer.IsPlaceholder() || reader.IsPlaceholder() {
		return nil
	}

	c.visited[pair] = true
	for i := range writer.Fields().Len() {
		if err := c.checkField(writer.Fields().Get(i), reader); err != nil {
			return err
		}
	}

	return nil
}

func (c fieldComparison) checkField(written protoreflect.FieldDescriptor, reader protoreflect.MessageDescriptor) error {
	namesake := reader.Fields().ByName(written.Name())
	if namesake != nil && written.ContainingMessage().Fields().ByNumber(namesake.Number()) == nil {
		return fmt.Errorf("the field %s has the number %d, but the writer's field has the number %d",
			namesake.FullName(), namesake.Number(), written.Number())
	}

	read := reader.Fields().ByNumber(written.Number())
	switch {
	case read == nil && c.needsAllFields:
		return fmt.Errorf("the field %s is missing", written.FullName())
	case read == nil:
		return nil
	case !canRead(written, read):
		return fmt.Errorf("the field %s has another type in the writer's schema", read.FullName())
	case written.Message() != nil && read.Message() != nil:
		return c.check(written.Message(), read.Message())
	default:
		return nil
	}
}

func canRead(written, read protoreflect.FieldDescriptor) bool {
	if written.IsList() != read.IsList() || written.IsMap() != read.IsMap() {
		return false
	}
	if !written.Kind().IsValid() || !read.Kind().IsValid() { // A placeholder has only a name.
		return typeName(written) == typeName(read)
	}

	return read.Kind() == written.Kind() || read.Kind() == widerKinds[written.Kind()]
}

// typeName returns the short name of a field's message or enum, or "" for a scalar.
func typeName(field protoreflect.FieldDescriptor) protoreflect.Name {
	switch {
	case field.Message() != nil:
		return field.Message().Name()
	case field.Enum() != nil:
		return field.Enum().Name()
	default:
		return ""
	}
}
