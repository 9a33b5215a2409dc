package listing

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// plainName matches JSON names that need no quoting in SQL or in a query string.
var plainName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]*$`)

// path identifies a field of a message or of a nested message. It contains the fields that lead there, outermost first.
type path []protoreflect.FieldDescriptor

// findPath returns the path to a field such as "total" or "address.city". Each segment of the name may be the field's
// name in JSON or in the schema.
func findPath(message protoreflect.MessageDescriptor, name string) (path, error) {
	var found path
	for part := range strings.SplitSeq(name, ".") {
		if message == nil {
			return nil, fmt.Errorf("%s in %q has no fields", found.name(), name)
		}

		field := message.Fields().ByJSONName(part)
		if field == nil {
			field = message.Fields().ByName(protoreflect.Name(part))
		}

		if field == nil {
			return nil, fmt.Errorf("%s has no field %q; it has %s",
				message.FullName(), part, strings.Join(fieldNames(message), ", "))
		}

		if field.IsMap() || !plainName.MatchString(field.JSONName()) {
			return nil, fmt.Errorf("the field %q cannot be used: it is a map, or its JSON name is not a word", name)
		}

		found = append(found, field)
		message = field.Message()
	}

	return found, nil
}

// fieldNames returns the sorted JSON names of the fields of a message.
func fieldNames(message protoreflect.MessageDescriptor) []string {
	var names []string
	for i := range message.Fields().Len() {
		names = append(names, message.Fields().Get(i).JSONName())
	}

	slices.Sort(names)
	return names
}

func (p path) last() protoreflect.FieldDescriptor { return p[len(p)-1] }

// name returns the JSON names, with dots between them.
func (p path) name() string {
	parts := make([]string, len(p))
	for i, f := range p {
		parts[i] = f.JSONName()
	}

	return strings.Join(parts, ".")
}

// field returns the Field at the path. Its column may still need another name.
func (p path) field() Field {
	var columnParts []string
	for _, step := range p {
		columnParts = append(columnParts, strings.ToLower(string(step.Name())))
	}

	kind, _ := kindOf(p.last())
	return Field{
		Name:     p.name(),
		Kind:     kind,
		Schema:   p.last(),
		Column:   strings.Join(columnParts, "_"),
		Repeated: !p.isSingular(),
		path:     p,
	}
}

// findField returns the index of the field of a message that is named as for findPath, or -1 if fields lacks it.
func findField(message protoreflect.MessageDescriptor, fields []Field, name string) (int, error) {
	fieldPath, err := findPath(message, name)
	return slices.IndexFunc(fields, func(field Field) bool { return field.Name == fieldPath.name() }), err
}

// isSingular reports whether a message has at most one value at the path.
func (p path) isSingular() bool {
	return !slices.ContainsFunc(p, protoreflect.FieldDescriptor.IsList)
}

// Text returns the value of a single text field in a view.
func (f Field) Text(view proto.Message) string {
	value := protoreflect.ValueOfMessage(view.ProtoReflect())
	for _, step := range f.path {
		if !value.Message().Has(step) {
			return ""
		}

		value = value.Message().Get(step)
	}

	return value.String()
}
