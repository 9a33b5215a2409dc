package fields

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// path leads from a message to one of its fields, or to a field of a nested message.
type path []protoreflect.FieldDescriptor

// findPath resolves a name such as total.amount. It returns nil if there is no such field.
func findPath(message protoreflect.MessageDescriptor, name string) (p path) {
	for part := range strings.SplitSeq(name, ".") {
		if message == nil || len(p) == codec.MaxCommandDepth {
			return nil
		}

		field := findField(message.Fields(), part)
		if field == nil {
			return nil
		}

		p, message = append(p, field), nestedMessage(field)
	}

	return p
}

// findField prefers the exact name, because the names of two fields can differ only in their underscores.
func findField(fields protoreflect.FieldDescriptors, name string) (found protoreflect.FieldDescriptor) {
	if field := fields.ByName(protoreflect.Name(name)); field != nil {
		return field
	}
	if field := fields.ByJSONName(name); field != nil {
		return field
	}

	key := table.Key(name)
	for i := range fields.Len() {
		if field := fields.Get(i); table.Key(string(field.Name())) == key || table.Key(field.JSONName()) == key {
			if found != nil {
				return nil
			}

			found = field
		}
	}

	return found
}

// nestedMessage returns the type of a field whose own fields can be columns, or nil.
func nestedMessage(field protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	message := field.Message()
	if message == nil || field.IsList() || field.IsMap() || isWellKnown(message) {
		return nil
	}

	return message
}

func isWellKnown(message protoreflect.MessageDescriptor) bool {
	return message.FullName().Parent() == "google.protobuf"
}

func (p path) field() protoreflect.FieldDescriptor { return p[len(p)-1] }

// parentIn returns the message that has the last field, and creates it if necessary.
func (p path) parentIn(message protoreflect.Message) protoreflect.Message {
	for _, field := range p[:len(p)-1] {
		message = message.Mutable(field).Message()
	}

	return message
}

// overlaps reports whether the paths are equal, or one leads into the field of the other.
func (p path) overlaps(other path) bool {
	common := min(len(p), len(other))
	return slices.Equal(p[:common], other[:common])
}

func (p path) String() string {
	names := make([]string, len(p))
	for i, field := range p {
		names[i] = string(field.Name())
	}

	return strings.Join(names, ".")
}

// describeFields lists the fields of a message for an error, with one level of nested fields.
func describeFields(message protoreflect.MessageDescriptor) string {
	var names []string
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		nested := nestedMessage(field)
		if nested == nil || nested.Fields().Len() == 0 {
			names = append(names, string(field.Name()))
			continue
		}

		for j := range nested.Fields().Len() {
			names = append(names, path{field, nested.Fields().Get(j)}.String())
		}
	}

	if len(names) == 0 {
		return fmt.Sprintf("%s has no fields", message.FullName())
	}

	return fmt.Sprintf("the fields of %s are %s", message.FullName(), strings.Join(names, ", "))
}
