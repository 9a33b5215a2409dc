package registry

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// protoSchema contains the types of a .proto file and of its imports. The files are neither validated nor linked,
// because registries accept and print files that a compiler would reject, and a flaw in an unused type is harmless.
type protoSchema struct {
	// messages are the top-level messages that the indexes of a record select from.
	messages []*protoType
	// types contains all messages and enums by their full names.
	types map[string]*protoType
}

// protoType is a message or an enum. One of its two descriptors is nil.
type protoType struct {
	name    string
	file    *descriptorpb.FileDescriptorProto
	message *descriptorpb.DescriptorProto
	enum    *descriptorpb.EnumDescriptorProto
	// nested are the nested messages, including the entries of maps.
	nested []*protoType
	// isImplicit is true for the entry of a map that the file's text declares only as map<K, V>.
	isImplicit bool
}

func (t *protoType) isMapEntry() bool { return t != nil && t.message.GetOptions().GetMapEntry() }

// hasPresence reports whether a single scalar or enum in a message tells its zero value from no value.
func (t *protoType) hasPresence(field *descriptorpb.FieldDescriptorProto) bool {
	if field.OneofIndex != nil || field.GetProto3Optional() {
		return true
	}

	feature := cmp.Or(
		field.GetOptions().GetFeatures().GetFieldPresence(), t.file.GetOptions().GetFeatures().GetFieldPresence())
	return t.file.GetSyntax() != "proto3" && feature != descriptorpb.FeatureSet_IMPLICIT
}

// isDelimited reports whether a field of a message has the encoding of a group by a feature of editions. fieldType is
// the message or enum of the field, and is nil for a built-in type that the schema lacks.
func (t *protoType) isDelimited(field *descriptorpb.FieldDescriptorProto, fieldType *protoType) bool {
	if t.isMapEntry() || fieldType.isMapEntry() || (fieldType != nil && fieldType.enum != nil) {
		return false
	}

	feature := cmp.Or(
		field.GetOptions().GetFeatures().GetMessageEncoding(), t.file.GetOptions().GetFeatures().GetMessageEncoding())
	return feature == descriptorpb.FeatureSet_DELIMITED
}

// reserves reports whether a message or an enum reserves a name. Case, underscores and the name of the enum as a prefix
// are ignored.
func (t *protoType) reserves(name string) bool {
	shorten := func(name string) string { return strings.TrimPrefix(lettersOf(name), lettersOf(t.enum.GetName())) }
	isName := func(reserved string) bool { return shorten(reserved) == shorten(name) }
	return slices.ContainsFunc(slices.Concat(t.message.GetReservedName(), t.enum.GetReservedName()), isName)
}

// protoFile is a parsed file.
type protoFile struct {
	descriptor *descriptorpb.FileDescriptorProto
	// implicit contains the messages that the parser has generated for maps.
	implicit map[*descriptorpb.DescriptorProto]bool
}

// parseProtoSchema parses a protobuf schema of the registry.
func parseProtoSchema(registered serde.Schema) (*protoSchema, error) {
	root, err := readProtoFile(registered.Text)
	if err != nil {
		return nil, fmt.Errorf("the schema is invalid: %w", err)
	}

	schema := &protoSchema{types: map[string]*protoType{}}
	imported := map[string][]*protoType{}
	for _, reference := range registered.References {
		// The types of an unreadable import stay undefined, which is an error only if the application uses one.
		if file, err := readProtoFile(reference.Text); err == nil {
			imported[reference.Name] = schema.addFile(file)
		}
	}

	schema.messages = schema.addFile(root)

	// In Confluent's clients, a file that consists of one public import stands for the imported file.
	imports := root.descriptor.Dependency
	if len(schema.messages) == 0 && len(imports) == 1 && len(root.descriptor.PublicDependency) == 1 {
		schema.messages = imported[imports[0]]
	}

	return schema, nil
}

// protoSchemaOf returns the schema that contains a generated message.
func protoSchemaOf(message protoreflect.MessageDescriptor) *protoSchema {
	schema := &protoSchema{types: map[string]*protoType{}}
	added := map[string]bool{}

	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if added[file.Path()] {
			return
		}

		added[file.Path()] = true
		schema.addFile(protoFile{descriptor: protodesc.ToFileDescriptorProto(file)})
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i).FileDescriptor)
		}
	}

	add(message.ParentFile())
	return schema
}

// addFile adds the types of a file, and returns its top-level messages.
func (s *protoSchema) addFile(file protoFile) []*protoType {
	return s.addTypes(file, file.descriptor.GetPackage(), file.descriptor.MessageType, file.descriptor.EnumType)
}

func (s *protoSchema) addTypes(
	file protoFile, scope string, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto,
) []*protoType {
	for _, enum := range enums {
		name := joinName(scope, enum.GetName())
		s.types[name] = &protoType{name: name, file: file.descriptor, enum: enum}
	}

	var added []*protoType
	for _, message := range messages {
		name := joinName(scope, message.GetName())
		nested := s.addTypes(file, name, message.NestedType, message.EnumType)
		s.types[name] = &protoType{
			name: name, file: file.descriptor, message: message, nested: nested, isImplicit: file.implicit[message],
		}
		added = append(added, s.types[name])
	}

	return added
}

// typeName returns the full name of the message or enum of a field, or "" for a scalar. The schema can lack that type.
func (s *protoSchema) typeName(owner *protoType, field *descriptorpb.FieldDescriptorProto) string {
	name, isFull := strings.CutPrefix(field.GetTypeName(), ".")
	if isFull || name == "" {
		return name
	}

	for scope := protoreflect.FullName(owner.name); scope != ""; scope = scope.Parent() {
		if candidate := joinName(string(scope), name); s.types[candidate] != nil {
			return candidate
		}
	}

	return name
}

func joinName(scope, name string) string { return strings.TrimPrefix(scope+"."+name, ".") }

// readProtoFile accepts the text of a .proto file, or a descriptor in base64. Confluent's Python client registers the
// second form, and some registries return a schema as they have received it.
func readProtoFile(text string) (protoFile, error) {
	if serialized, err := base64.StdEncoding.DecodeString(text); err == nil {
		descriptor := new(descriptorpb.FileDescriptorProto)
		return protoFile{descriptor: descriptor}, proto.Unmarshal(serialized, descriptor)
	}

	syntax, err := parser.Parse("schema", strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return protoFile{}, err
	}

	// Both steps complete their results despite errors, which concern single declarations.
	const validate = false
	ignoreErrors := reporter.NewReporter(func(reporter.ErrorWithPos) error { return nil }, nil)
	parsed, _ := parser.ResultFromAST(syntax, validate, reporter.NewHandler(ignoreErrors))
	file := protoFile{descriptor: parsed.FileDescriptorProto(), implicit: map[*descriptorpb.DescriptorProto]bool{}}
	file.findImplicitEntries(file.descriptor.MessageType)
	_, _ = options.InterpretUnlinkedOptions(parsed)
	return file, nil
}

// findImplicitEntries must run before the options are interpreted. After that, an entry that the text declares with
// "option map_entry = true", as Confluent's registry prints it, looks like an entry that the parser has generated.
func (f protoFile) findImplicitEntries(messages []*descriptorpb.DescriptorProto) {
	for _, message := range messages {
		f.implicit[message] = message.GetOptions().GetMapEntry()
		f.findImplicitEntries(message.NestedType)
	}
}

// declaredDefault returns the default of a field as text, or "". The parser leaves the default of an enum as an option,
// because it does not know that the field's type is an enum.
func declaredDefault(field *descriptorpb.FieldDescriptorProto) string {
	for _, option := range field.GetOptions().GetUninterpretedOption() {
		if len(option.Name) == 1 && option.Name[0].GetNamePart() == "default" {
			return cmp.Or(field.GetDefaultValue(), option.GetIdentifierValue())
		}
	}

	return field.GetDefaultValue()
}
