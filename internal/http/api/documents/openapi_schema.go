package documents

import (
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

	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// SchemaPrefix is the prefix of references to named schemas.
const SchemaPrefix = "#/components/schemas/"

//go:embed comments.json
var commentsJSON []byte

// comments returns the comments of the .proto files by the full name of the message or field: those of this module, and
// more. They are not in the descriptors of generated code.
func comments(more map[string]string) (map[string]string, error) {
	out := map[string]string{}
	err := json.Unmarshal(commentsJSON, &out)
	maps.Copy(out, more)
	return out, err
}

// dto returns a reference to the schema of a Go type.
func (d *Builder) dto(t reflect.Type) *huma.Schema { return d.registry.Schema(t, true, "") }

func dtoOf[T any](d *Builder) *huma.Schema { return d.dto(reflect.TypeFor[T]()) }

// wire selects how a message looks as JSON: as callers send it, or as they receive it (see schemas.JSON).
type wire int

const (
	sent wire = iota
	received
)

// message returns a reference to the schema of a protobuf message.
func (d *Builder) message(m protoreflect.MessageDescriptor, w wire) *huma.Schema {
	if s := wellKnown(m); s != nil {
		return s
	}

	name := string(m.FullName())
	if w == received {
		name += ".out"
	}

	if _, ok := d.registry.Map()[name]; !ok {
		s := &huma.Schema{
			Type:        huma.TypeObject,
			Description: d.comments[string(m.FullName())],
			Properties:  map[string]*huma.Schema{},
		}
		d.registry.Map()[name] = s // before its fields, because messages can contain themselves
		fields := m.Fields()
		for i := range fields.Len() {
			f := fields.Get(i)
			s.Properties[f.JSONName()] = d.field(f, w)
			if w == sent && required(f) {
				s.Required = append(s.Required, f.JSONName())
			}
		}
	}

	return &huma.Schema{Ref: SchemaPrefix + name}
}

func wellKnown(m protoreflect.MessageDescriptor) *huma.Schema {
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

func (d *Builder) field(f protoreflect.FieldDescriptor, w wire) *huma.Schema {
	var s *huma.Schema
	switch {
	case f.IsMap():
		s = &huma.Schema{Type: huma.TypeObject, AdditionalProperties: d.single(f.MapValue(), w)}
	case f.IsList():
		s = &huma.Schema{Type: huma.TypeArray, Items: d.single(f, w)}
	default:
		s = d.single(f, w)
	}

	s.Description = d.comments[string(f.FullName())]
	if w == sent {
		constrain(s, rulesOf(f))
	}

	return s
}

func (d *Builder) single(f protoreflect.FieldDescriptor, w wire) *huma.Schema {
	switch f.Kind() {
	case protoreflect.BoolKind:
		return &huma.Schema{Type: huma.TypeBoolean}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.Uint32Kind,
		protoreflect.Fixed32Kind:
		return &huma.Schema{Type: huma.TypeInteger, Format: "int32"}
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind,
		protoreflect.Fixed64Kind:
		if w == received && !schemas.IsNumber(f) {
			return &huma.Schema{Type: huma.TypeString, Format: "int64", Examples: []any{"42"}}
		}

		return &huma.Schema{Type: huma.TypeInteger, Format: "int64"}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return &huma.Schema{Type: huma.TypeNumber}
	case protoreflect.BytesKind:
		return &huma.Schema{Type: huma.TypeString, ContentEncoding: "base64"}
	case protoreflect.EnumKind:
		return enum(f.Enum())
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return d.message(f.Message(), w)
	}

	return &huma.Schema{Type: huma.TypeString}
}

// enum has the words of an enum's values, which commands accept, too.
func enum(e protoreflect.EnumDescriptor) *huma.Schema { return literal(queryservice.EnumWords(e)...) }

func rulesOf(f protoreflect.FieldDescriptor) *validate.FieldRules {
	rules, _ := proto.GetExtension(f.Options(), validate.E_Field).(*validate.FieldRules)
	return rules
}

// required reports whether a field's zero value breaks its rules.
func required(f protoreflect.FieldDescriptor) bool {
	r := rulesOf(f)
	return r.GetRequired() || r.GetString().GetMinLen() > 0 || r.GetRepeated().GetMinItems() > 0 ||
		r.GetInt32().GetGte() > 0 || r.GetInt64().GetGte() > 0
}

// constrain translates a field's rules as far as JSON Schema can express them; the comments have the rest.
func constrain(s *huma.Schema, r *validate.FieldRules) {
	if r == nil {
		return
	}

	length := func(to **int, n uint64, has bool) {
		if has {
			v := int(n)
			*to = &v
		}
	}
	if rs := r.GetString(); rs != nil {
		length(&s.MinLength, rs.GetMinLen(), rs.MinLen != nil)
		length(&s.MaxLength, rs.GetMaxLen(), rs.MaxLen != nil)
		s.Pattern = rs.GetPattern()
	}

	if rr := r.GetRepeated(); rr != nil {
		length(&s.MinItems, rr.GetMinItems(), rr.MinItems != nil)
		length(&s.MaxItems, rr.GetMaxItems(), rr.MaxItems != nil)
	}

	bound := func(to **float64, n float64) { *to = &n }
	if ri := r.GetInt32(); ri != nil {
		if g, ok := ri.GetGreaterThan().(*validate.Int32Rules_Gte); ok {
			bound(&s.Minimum, float64(g.Gte))
		}

		if l, ok := ri.GetLessThan().(*validate.Int32Rules_Lte); ok {
			bound(&s.Maximum, float64(l.Lte))
		}
	}

	if ri := r.GetInt64(); ri != nil {
		if g, ok := ri.GetGreaterThan().(*validate.Int64Rules_Gte); ok {
			bound(&s.Minimum, float64(g.Gte))
		}

		if l, ok := ri.GetLessThan().(*validate.Int64Rules_Lte); ok {
			bound(&s.Maximum, float64(l.Lte))
		}
	}
}

// schemaNamer names types in the documents. The types that a program adds are prefixed with the name of their package,
// because they may have the same names as this module's. If a name is still taken, it gets a number.
func schemaNamer() func(t reflect.Type, hint string) string {
	taken := map[string]reflect.Type{}
	ours, _, _ := strings.Cut(reflect.TypeFor[Builder]().PkgPath(), "/internal/")
	return func(t reflect.Type, hint string) string {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}

		name := huma.DefaultSchemaNamer(t, hint)
		if pkg := t.PkgPath(); pkg != "" && !strings.HasPrefix(pkg, ours+"/") {
			name = path.Base(pkg) + "." + name
		}

		for n, first := 2, name; taken[name] != nil && taken[name] != t; n++ {
			name = first + strconv.Itoa(n)
		}

		taken[name] = t
		return name
	}
}
