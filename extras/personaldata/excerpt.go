package personaldata

import (
	"cmp"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// subjectFilter selects the data of a subject in the messages of one stream.
type subjectFilter struct {
	// Subject and Stream are the IDs of the subject and of the stream.
	Subject, Stream string
	// Unmarked also selects the unmarked fields of each message whose personal fields all belong to the subject. In a
	// message with several subjects, the marks do not show whom an unmarked field describes.
	Unmarked bool
	// OwnStream means that the stream is the subject itself, so that its events without marks describe the subject.
	OwnStream bool
}

// OfEvent returns the subject's data in an event, or nil if there is none. forms contains the event as it was recorded
// and, for an old type, in its current form. The recorded form is used unless only the current form has such data.
func (f subjectFilter) OfEvent(forms []proto.Message) proto.Message {
	hasMarks := false
	for _, form := range forms {
		if selected := f.Of(form); selected != nil {
			return selected
		}

		hasMarks = hasMarks || personal.MarksOf(form.ProtoReflect().Descriptor()) != nil
	}

	// If one form has marks, the unmarked fields of the other form may contain the data of other subjects.
	if f.OwnStream && !hasMarks {
		return forms[0]
	}

	return nil
}

// Of returns a new message with the subject's personal fields and with the fields that contain the subject's ID. Lists
// and maps keep only the elements that have such fields. The result is nil if no personal field of the subject is set.
// It shares values with the argument.
func (f subjectFilter) Of(message proto.Message) proto.Message {
	source := message.ProtoReflect()
	if personal.MarksOf(source.Descriptor()) == nil {
		return nil
	}

	result := source.New()
	if !f.copyMessage(result, source, f.Subject == f.Stream) {
		return nil
	}

	return result.Interface()
}

// copyMessage copies the selected fields of a message with marks, and reports whether a personal field was among them.
// inherited is true if the surrounding message or stream belongs to the subject alone.
func (f subjectFilter) copyMessage(to, from protoreflect.Message, inherited bool) (found bool) {
	marks := personal.MarksOf(from.Descriptor())
	// notUnmarked contains the personal fields, the fields of their subjects, and the fields that lead to such fields.
	notUnmarked := map[protoreflect.FieldDescriptor]bool{}
	var hasSubject, hasOthers bool
	for _, mark := range marks.Fields {
		notUnmarked[mark.Field] = true
		notUnmarked[mark.Subject] = true
		if mark.Subject != nil && !from.Has(mark.Subject) && !from.Has(mark.Field) {
			continue
		}

		if cmp.Or(mark.SubjectIn(from), f.Stream) != f.Subject {
			hasOthers = true
			continue
		}

		hasSubject = true
		found = found || from.Has(mark.Field)
		copyField(to, from, mark.Field)
		copyField(to, from, mark.Subject)
	}

	owned := (hasSubject || inherited) && !hasOthers
	for _, nested := range marks.Nested {
		notUnmarked[nested.Field] = true
		if from.Has(nested.Field) && f.copyNested(to, from, nested.Field, owned) {
			found = true
		}
	}

	if f.Unmarked && owned {
		from.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
			if !notUnmarked[field] {
				to.Set(field, value)
			}

			return true
		})
	}

	return found
}

// copyField copies a field if it is set. The field may be nil.
func copyField(to, from protoreflect.Message, field protoreflect.FieldDescriptor) {
	if field != nil && from.Has(field) {
		to.Set(field, from.Get(field))
	}
}

// copyNested is like copyMessage for a field that contains one or more messages with marks.
func (f subjectFilter) copyNested(
	to, from protoreflect.Message, field protoreflect.FieldDescriptor, inherited bool,
) bool {
	switch source := from.Get(field); {
	case field.IsMap():
		source.Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
			if element := value.Message().New(); f.copyMessage(element, value.Message(), inherited) {
				to.Mutable(field).Map().Set(key, protoreflect.ValueOfMessage(element))
			}

			return true
		})
	case field.IsList():
		for i := range source.List().Len() {
			value := source.List().Get(i)
			if element := value.Message().New(); f.copyMessage(element, value.Message(), inherited) {
				to.Mutable(field).List().Append(protoreflect.ValueOfMessage(element))
			}
		}
	default:
		if element := source.Message().New(); f.copyMessage(element, source.Message(), inherited) {
			to.Set(field, protoreflect.ValueOfMessage(element))
		}
	}

	return to.Has(field)
}
