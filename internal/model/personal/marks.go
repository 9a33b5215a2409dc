package personal

import (
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Marks describes where a message type has personal fields. It is immutable.
type Marks struct {
	// Fields are the personal fields of the message itself.
	Fields []Mark
	// Nested are the fields whose messages contain personal fields, at any depth.
	Nested []Nested
}

// Mark is a personal field.
type Mark struct {
	Field protoreflect.FieldDescriptor
	// Subject is the field of the same message that contains the subject's ID. It is nil if the stream is the subject.
	Subject protoreflect.FieldDescriptor
}

// Nested is a field that leads to personal fields. For a map, Marks describes the entry, not its value.
type Nested struct {
	Field protoreflect.FieldDescriptor
	Marks *Marks
}

// marksByType caches the results of MarksOf.
var marksByType sync.Map

// MarksOf returns the personal fields of a message type that has passed [Check], or nil if there are none.
func MarksOf(message protoreflect.MessageDescriptor) *Marks {
	if cached, ok := marksByType.Load(message); ok {
		return cached.(*Marks)
	}

	marks := buildMarks(message, map[protoreflect.MessageDescriptor]*Marks{})
	marksByType.Store(message, marks)
	return marks
}

// buildMarks implements MarksOf. built contains the results so far, which ends the recursion of recursive types.
func buildMarks(message protoreflect.MessageDescriptor, built map[protoreflect.MessageDescriptor]*Marks) *Marks {
	if marks, ok := built[message]; ok {
		return marks
	}

	if len(Fields(message)) == 0 {
		built[message] = nil
		return nil
	}

	marks := &Marks{}
	built[message] = marks
	fields := message.Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if Is(field) {
			marks.Fields = append(marks.Fields, Mark{Field: field, Subject: SubjectOf(field)})
			continue
		}

		if field.Message() == nil {
			continue
		}

		if nested := buildMarks(field.Message(), built); nested != nil {
			marks.Nested = append(marks.Nested, Nested{Field: field, Marks: nested})
		}
	}

	return marks
}

// optionOf returns the option of a personal field, or nil for any other field.
func optionOf(field protoreflect.FieldDescriptor) *cqrsflowv1.Personal {
	option, _ := proto.GetExtension(field.Options(), cqrsflowv1.E_Personal).(*cqrsflowv1.Personal)
	return option
}

// Is reports whether the field is marked as personal.
func Is(field protoreflect.FieldDescriptor) bool { return optionOf(field) != nil }

// SubjectOf returns the field with the subject's ID of a personal field. It returns nil if the stream is the subject,
// or if the field is not personal.
func SubjectOf(field protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	return field.ContainingMessage().Fields().ByName(protoreflect.Name(optionOf(field).GetSubject()))
}

// Fields returns the personal fields of a message type, and of the message types that it contains.
func Fields(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	return slices.DeleteFunc(reachableFields(message), func(f protoreflect.FieldDescriptor) bool { return !Is(f) })
}

// reachableFields returns the fields of a message type, and of the message types that it contains.
func reachableFields(message protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	var found []protoreflect.FieldDescriptor
	types := []protoreflect.MessageDescriptor{message}
	for next := 0; next < len(types); next++ {
		fields := types[next].Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			found = append(found, field)
			if nested := field.Message(); nested != nil && !slices.Contains(types, nested) {
				types = append(types, nested)
			}
		}
	}

	return found
}

// Check returns an error that describes the first invalid mark in a message type, and how to correct it.
func Check(message protoreflect.MessageDescriptor) error {
	for _, field := range reachableFields(message) {
		var inner []protoreflect.FieldDescriptor
		if field.Message() != nil {
			inner = Fields(field.Message())
		}

		switch {
		case Is(field) && len(inner) > 0:
			return fmt.Errorf("the personal field %s contains the personal field %s: mark only one of them",
				field.FullName(), inner[0].FullName())
		case field.Kind() == protoreflect.GroupKind && len(inner) > 0:
			return fmt.Errorf("the personal field %s is inside the group %s: mark the whole group",
				inner[0].FullName(), field.FullName())
		case Is(field) && field.Cardinality() == protoreflect.Required:
			return fmt.Errorf("the personal field %s cannot be required, because an erasure clears it",
				field.FullName())
		case Is(field):
			if err := checkSubject(field); err != nil {
				return err
			}
		}
	}

	return nil
}

// checkSubject checks the subject that a personal field names.
func checkSubject(field protoreflect.FieldDescriptor) error {
	name := optionOf(field).Subject
	if name == "" {
		return nil
	}

	parent := field.ContainingMessage()
	subject := parent.Fields().ByName(protoreflect.Name(name))
	switch {
	case subject == nil:
		return fmt.Errorf("the subject of the personal field %s is %q, but %s has no such field: name a string field "+
			"of the same message, as it is spelled in the schema", field.FullName(), name, parent.Name())
	case subject.Kind() != protoreflect.StringKind || subject.IsList():
		return fmt.Errorf("the subject of the personal field %s is %s, which must be a single string",
			field.FullName(), name)
	case Is(subject):
		return fmt.Errorf("the subject of the personal field %s is %s, which is personal itself: the ID of a subject "+
			"cannot be erased, so use an ID that reveals nothing", field.FullName(), name)
	}

	return nil
}
