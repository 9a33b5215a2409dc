package documents

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"strconv"
	"strings"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// SchemaPrefix is the prefix of references to named schemas.
const SchemaPrefix = "#/components/schemas/"

// commentsJSON contains the comments of this module's .proto files.
//
//go:embed comments.json
var commentsJSON []byte

// loadComments returns the comments of the .proto files by the full name of the message or field. It combines the
// comments of this module with appComments. The comments are loaded separately, because the descriptors of generated
// code do not contain them.
func loadComments(appComments map[string]string) (map[string]string, error) {
	out := map[string]string{}
	err := json.Unmarshal(commentsJSON, &out)
	maps.Copy(out, appComments)
	return out, err
}

// dto returns a reference to the schema of a Go type.
func (b *builder) dto(t reflect.Type) *huma.Schema {
	return b.registry.Schema(t, true /* allowRef */, "" /* hint */)
}

// dtoOf is like builder.dto, with the Go type as a type parameter.
func dtoOf[T any](b *builder) *huma.Schema { return b.dto(reflect.TypeFor[T]()) }

// direction selects how a message looks as JSON: as callers send it, or as they receive it (see codec.JSON).
type direction int

const (
	sent     direction = iota // by the caller, in a command
	received                  // by the caller, in a response
)

// message returns a reference to the schema of a protobuf message.
func (b *builder) message(descriptor protoreflect.MessageDescriptor, dir direction) *huma.Schema {
	if schema := wellKnownSchema(descriptor); schema != nil {
		return schema
	}

	name := string(descriptor.FullName())
	if dir == received {
		name += ".out"
	}

	if _, ok := b.registry.Map()[name]; !ok {
		schema := &huma.Schema{
			Type:        huma.TypeObject,
			Description: b.comments[string(descriptor.FullName())],
			Properties:  map[string]*huma.Schema{},
		}
		b.registry.Map()[name] = schema // before its fields, because messages can contain themselves
		fields := descriptor.Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			if dir == sent && prepared.Is(field) {
				continue
			}

			schema.Properties[field.JSONName()] = b.fieldSchema(field, dir)
			if dir == sent && codec.IsRequired(field) {
				schema.Required = append(schema.Required, field.JSONName())
			}
		}
	}

	return &huma.Schema{Ref: SchemaPrefix + name}
}

// wellKnownSchema returns the schema of a message of the package google.protobuf, or nil for any other message.
func wellKnownSchema(m protoreflect.MessageDescriptor) *huma.Schema {
	switch m.FullName() {
	case "google.protobuf.Timestamp":
		return &huma.Schema{Type: huma.TypeString, Format: "date-time"}
	case "google.protobuf.Duration":
		return &huma.Schema{Type: huma.TypeString, Examples: []any{"1.5s"}}
	}

	if m.ParentFile().Package() == "google.protobuf" {
		return &huma.Schema{}
	}

	return nil
}

// fieldSchema returns the schema of a field, which may be a list or a map.
func (b *builder) fieldSchema(field protoreflect.FieldDescriptor, dir direction) *huma.Schema {
	var schema *huma.Schema
	switch {
	case field.IsMap():
		schema = &huma.Schema{Type: huma.TypeObject, AdditionalProperties: b.elementSchema(field.MapValue(), dir)}
	case field.IsList():
		schema = &huma.Schema{Type: huma.TypeArray, Items: b.elementSchema(field, dir)}
	default:
		schema = b.elementSchema(field, dir)
	}

	schema.Description = b.comments[string(field.FullName())]
	if dir == sent {
		addConstraints(schema, rulesOf(field))
	}

	if zero := zeroValueOf(field, schema); zero != nil {
		// The keyword "default" would make generators of clients assume that the field is always present.
		schema.Extensions = map[string]any{"x-zero-value": zero}
	}

	return schema
}

// zeroValueOf returns the value of a number, a boolean or an enum that a message omits. It returns nil if the absence
// of the field can mean that it is unset, empty or erased.
func zeroValueOf(field protoreflect.FieldDescriptor, schema *huma.Schema) any {
	switch {
	case field.HasPresence() || field.IsList() || personal.Is(field):
		return nil
	case field.Kind() == protoreflect.EnumKind:
		if word := codec.WordOf(field.Enum(), 0); word != listing.Unspecified {
			return word
		}
	case schema.Type == huma.TypeBoolean:
		return false
	case schema.Type == huma.TypeInteger || schema.Type == huma.TypeNumber:
		return 0
	case schema.Format == "int64":
		return "0"
	}

	return nil
}

// elementSchema returns the schema of a single value of a field.
func (b *builder) elementSchema(field protoreflect.FieldDescriptor, dir direction) *huma.Schema {
	switch field.Kind() {
	case protoreflect.BoolKind:
		return &huma.Schema{Type: huma.TypeBoolean}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.Uint32Kind,
		protoreflect.Fixed32Kind:
		return &huma.Schema{Type: huma.TypeInteger, Format: "int32"}
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind,
		protoreflect.Fixed64Kind:
		if dir == received && !codec.IsNumber(field) {
			return &huma.Schema{Type: huma.TypeString, Format: "int64", Examples: []any{"42"}}
		}

		return &huma.Schema{Type: huma.TypeInteger, Format: "int64"}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return &huma.Schema{Type: huma.TypeNumber}
	case protoreflect.BytesKind:
		return &huma.Schema{Type: huma.TypeString, ContentEncoding: "base64"}
	case protoreflect.EnumKind:
		return enumSchema(field.Enum())
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return b.message(field.Message(), dir)
	}

	return &huma.Schema{Type: huma.TypeString}
}

// enumSchema returns a schema with the short names of an enum's values. Commands also accept these names.
func enumSchema(e protoreflect.EnumDescriptor) *huma.Schema {
	return literal(listing.EnumWords(e)...)
}

// rulesOf returns the protovalidate rules of a field, or nil if there are none.
func rulesOf(f protoreflect.FieldDescriptor) *validate.FieldRules {
	rules, _ := proto.GetExtension(f.Options(), validate.E_Field).(*validate.FieldRules)
	return rules
}

// addConstraints adds the validation rules of a field that JSON Schema can express. Other rules appear in the document
// only if the field's comment mentions them.
func addConstraints(schema *huma.Schema, rules *validate.FieldRules) {
	if rules == nil {
		return
	}

	if text := rules.GetString(); text != nil {
		schema.MinLength = optionalInt(text.MinLen)
		schema.MaxLength = optionalInt(text.MaxLen)
		schema.Pattern = text.GetPattern()
	}

	if repeated := rules.GetRepeated(); repeated != nil {
		schema.MinItems = optionalInt(repeated.MinItems)
		schema.MaxItems = optionalInt(repeated.MaxItems)
	}

	addBounds[int32](schema, rules.GetInt32())
	addBounds[int64](schema, rules.GetInt64())
}

// integerRules are the rules for an integer type. Their methods accept a nil receiver.
type integerRules[T int32 | int64] interface {
	HasGt() bool
	HasGte() bool
	HasLt() bool
	HasLte() bool
	GetGt() T
	GetGte() T
	GetLt() T
	GetLte() T
}

// addBounds adds the bounds of an integer. An exclusive bound becomes the next integer.
func addBounds[T int32 | int64](schema *huma.Schema, rules integerRules[T]) {
	switch {
	case rules.HasGte():
		schema.Minimum = new(float64(rules.GetGte()))
	case rules.HasGt():
		schema.Minimum = new(float64(rules.GetGt()) + 1)
	}

	switch {
	case rules.HasLte():
		schema.Maximum = new(float64(rules.GetLte()))
	case rules.HasLt():
		schema.Maximum = new(float64(rules.GetLt()) - 1)
	}
}

// optionalInt converts an optional limit. It returns nil for nil.
func optionalInt(n *uint64) *int {
	if n == nil {
		return nil
	}

	return new(int(*n))
}

// schemaNames contains the types whose names in the document differ from their names in Go. Generated clients depend on
// the names in the document.
var schemaNames = map[reflect.Type]string{
	reflect.TypeFor[operator.ConsumerStatus](): "Consumer",
	reflect.TypeFor[operator.SeekPlan]():       "Plan",
}

// schemaNamer returns the function that chooses the schema name of a Go type. The types that an application adds are
// prefixed with the name of their package, because they may have the same names as this module's types. If a name is
// still taken, it gets a number.
func schemaNamer() func(t reflect.Type, hint string) string {
	taken := map[string]reflect.Type{}
	module, _, _ := strings.Cut(reflect.TypeFor[builder]().PkgPath(), "/internal/")
	return func(t reflect.Type, hint string) string {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}

		name := cmp.Or(schemaNames[t], huma.DefaultSchemaNamer(t, hint))
		pkg := t.PkgPath()
		hasGeneralNames := pkg == module+"/internal/operator/jobs" // such as Page and Record
		if hasGeneralNames || (pkg != "" && !strings.HasPrefix(pkg, module+"/")) {
			name = path.Base(pkg) + "." + name
		}

		base := name
		for n := 2; taken[name] != nil && taken[name] != t; n++ {
			name = base + strconv.Itoa(n)
		}

		taken[name] = t
		return name
	}
}
