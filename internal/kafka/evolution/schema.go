package evolution

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Schema describes how a protobuf message is encoded. It omits everything that does not affect decoding, such as
// comments, validation rules and options, except for the marks of personal fields.
type Schema struct {
	// Name is the full name of the message.
	Name string `json:"name"`
	// Types contains the message itself, and every message and enum that it contains, by full name.
	Types map[string]Type `json:"types"`
}

// Type describes a message or an enum.
type Type struct {
	// Members are the fields of a message or the values of an enum, ordered by number.
	Members []Member `json:"members,omitempty"`
	// ReservedNumbers are inclusive ranges.
	ReservedNumbers [][2]int32 `json:"reservedNumbers,omitempty"`
	ReservedNames   []string   `json:"reservedNames,omitempty"`
}

// Member describes a field, or an enum value, which has only Number and Name.
type Member struct {
	Number int32  `json:"number"`
	Name   string `json:"name"`
	// JSONName is the field's name in JSON.
	JSONName string `json:"jsonName,omitempty"`
	// Kind is a scalar type such as "int64", or "message" or "enum". For a list or a map, it has the prefix "repeated
	// ".
	Kind string `json:"kind,omitempty"`
	// TypeName is the key of a message or an enum in Schema.Types.
	TypeName string `json:"typeName,omitempty"`
	// Oneof is the name of the oneof that contains the field; empty for none.
	Oneof string `json:"oneof,omitempty"`
	// Personal is true if the field has the option (cqrsflow.v1.personal). Subject is then the number of the field with
	// the subject's ID, or 0 if the stream is the subject.
	Personal bool  `json:"personal,omitempty"`
	Subject  int32 `json:"subject,omitempty"`
}

// Describe returns the schema of a message.
func Describe(message protoreflect.MessageDescriptor) Schema {
	schema := Schema{Name: string(message.FullName()), Types: map[string]Type{}}
	schema.addMessage(message)
	return schema
}

// addMessage adds a message to s.Types, with all the types that its fields use.
func (s Schema) addMessage(message protoreflect.MessageDescriptor) {
	name := string(message.FullName())
	if _, added := s.Types[name]; added {
		return
	}

	s.Types[name] = Type{} // ends the recursion if the message contains itself

	described := Type{ReservedNames: namesOf(message.ReservedNames())}
	for i := range message.ReservedRanges().Len() {
		halfOpen := message.ReservedRanges().Get(i)
		described.ReservedNumbers = append(described.ReservedNumbers,
			[2]int32{int32(halfOpen[0]), int32(halfOpen[1]) - 1})
	}

	for i := range message.Fields().Len() {
		described.Members = append(described.Members, s.addField(message.Fields().Get(i)))
	}

	s.add(name, described)
}

// addField returns the description of a field, and adds the field's message or enum type to s.Types.
func (s Schema) addField(field protoreflect.FieldDescriptor) Member {
	member := Member{
		Number:   int32(field.Number()),
		Name:     string(field.Name()),
		JSONName: field.JSONName(),
		Kind:     field.Kind().String(),
	}
	if field.Cardinality() == protoreflect.Repeated {
		member.Kind = "repeated " + member.Kind
	}

	if oneof := field.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		member.Oneof = string(oneof.Name())
	}

	member.Personal = personal.Is(field)
	if subject := personal.SubjectOf(field); subject != nil {
		member.Subject = int32(subject.Number())
	}

	switch {
	case field.Message() != nil:
		member.TypeName = string(field.Message().FullName())
		s.addMessage(field.Message())
	case field.Enum() != nil:
		member.TypeName = string(field.Enum().FullName())
		s.addEnum(field.Enum())
	}

	return member
}

func (s Schema) addEnum(enum protoreflect.EnumDescriptor) {
	described := Type{ReservedNames: namesOf(enum.ReservedNames())}
	for i := range enum.ReservedRanges().Len() {
		inclusive := enum.ReservedRanges().Get(i)
		described.ReservedNumbers = append(described.ReservedNumbers,
			[2]int32{int32(inclusive[0]), int32(inclusive[1])})
	}

	for i := range enum.Values().Len() {
		value := enum.Values().Get(i)
		described.Members = append(described.Members, Member{Number: int32(value.Number()), Name: string(value.Name())})
	}

	s.add(string(enum.FullName()), described)
}

// add stores a type in s.Types. It sorts the members, so that their order in the .proto file does not matter.
func (s Schema) add(name string, described Type) {
	slices.SortStableFunc(described.Members, func(a, b Member) int { return int(a.Number) - int(b.Number) })
	s.Types[name] = described
}

func namesOf(reserved protoreflect.Names) []string {
	var names []string
	for i := range reserved.Len() {
		names = append(names, string(reserved.Get(i)))
	}

	return names
}

func (t Type) byName(name string) (Member, bool) {
	return t.find(func(m Member) bool { return m.Name == name })
}

func (t Type) byNumber(number int32) (Member, bool) {
	return t.find(func(m Member) bool { return m.Number == number })
}

func (t Type) find(matches func(Member) bool) (Member, bool) {
	i := slices.IndexFunc(t.Members, matches)
	if i < 0 {
		return Member{}, false
	}

	return t.Members[i], true
}

func (t Type) reservesName(name string) bool { return slices.Contains(t.ReservedNames, name) }

func (t Type) reservesNumber(number int32) bool {
	return slices.ContainsFunc(t.ReservedNumbers, func(r [2]int32) bool { return r[0] <= number && number <= r[1] })
}

// isEnumValue reports whether the member belongs to an enum.
func (m Member) isEnumValue() bool { return m.Kind == "" }

// typeText returns the field's type as it is written in a .proto file.
func (m Member) typeText() string {
	switch {
	case m.TypeName == "":
		return m.Kind
	case m.Kind == "repeated message", m.Kind == "repeated enum":
		return "repeated " + m.TypeName
	default:
		return m.TypeName
	}
}
