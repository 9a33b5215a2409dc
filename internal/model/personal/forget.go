package personal

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The wire names of the command and the event that every aggregate with personal fields has.
const (
	ForgetType    = "cqrsflow.v1.Forget"
	ForgottenType = "cqrsflow.v1.Forgotten"
)

// The names that policies use for personal data.
const (
	// Service is the service that sends the commands of an erasure.
	Service = "personal-data"
	// Resource is the read model of the actions below, which permit a caller to erase and to export any subject's data.
	Resource     = "personal_data"
	EraseAction  = Resource + ".erase"
	ExportAction = Resource + ".export"
)

// ErasuresOf returns an erasure for each subject of a stream's messages, followed by the erasure of all subjects.
func ErasuresOf(stream event.StreamID, messages ...proto.Message) (erasures []*cqrsflowv1.Forgotten) {
	subjects := map[string]bool{}
	for _, body := range messages {
		Each(body, func(parent protoreflect.Message, mark Mark) {
			subjects[ForStream(&cqrsflowv1.Forgotten{Subject: mark.SubjectIn(parent)}, stream).Subject] = true
		})
	}

	for _, subject := range slices.Sorted(maps.Keys(subjects)) {
		erasures = append(erasures, ForStream(&cqrsflowv1.Forgotten{Subject: subject}, stream))
	}

	return append(erasures, &cqrsflowv1.Forgotten{AllSubjects: true})
}

// ForStream returns a Forgotten event as it is recorded in a stream. Event handlers do not know the stream's ID, so the
// event itself must state whether its subject is the stream.
func ForStream(forgotten *cqrsflowv1.Forgotten, stream event.StreamID) *cqrsflowv1.Forgotten {
	switch subject := forgotten.GetSubject(); {
	case forgotten.GetAllSubjects():
		return &cqrsflowv1.Forgotten{AllSubjects: true}
	case subject == "" || subject == string(stream):
		return &cqrsflowv1.Forgotten{Subject: string(stream), SubjectIsStream: true}
	default:
		return &cqrsflowv1.Forgotten{Subject: subject}
	}
}

// Clear clears the personal fields of a message that an erasure covers.
func Clear(message proto.Message, forgotten *cqrsflowv1.Forgotten) {
	Each(message, func(parent protoreflect.Message, mark Mark) {
		if forgotten.Covers(mark.SubjectIn(parent)) {
			parent.Clear(mark.Field)
		}
	})
}

// SubjectIn returns the ID of the field's subject in a message, or "" if the stream is the subject.
func (m Mark) SubjectIn(parent protoreflect.Message) string {
	if m.Subject == nil {
		return ""
	}

	return parent.Get(m.Subject).String()
}

// subjectOrStream returns the ID of the field's subject in a message of a stream.
func (m Mark) subjectOrStream(parent protoreflect.Message, stream event.StreamID) string {
	return cmp.Or(m.SubjectIn(parent), string(stream))
}

// Each calls visit for each personal field that is set in a message, at any depth. visit may change that field.
func Each(message proto.Message, visit func(parent protoreflect.Message, mark Mark)) {
	reflected := message.ProtoReflect()
	if marks := MarksOf(reflected.Descriptor()); marks != nil {
		marks.each(reflected, visit)
	}
}

func (m *Marks) each(message protoreflect.Message, visit func(protoreflect.Message, Mark)) {
	for _, mark := range m.Fields {
		if message.Has(mark.Field) {
			visit(message, mark)
		}
	}

	for _, nested := range m.Nested {
		if !message.Has(nested.Field) {
			continue
		}

		value := message.Get(nested.Field)
		switch {
		case nested.Field.IsMap():
			valueMarks := MarksOf(nested.Field.MapValue().Message())
			value.Map().Range(func(_ protoreflect.MapKey, element protoreflect.Value) bool {
				valueMarks.each(element.Message(), visit)
				return true
			})
		case nested.Field.IsList():
			for i := range value.List().Len() {
				nested.Marks.each(value.List().Get(i).Message(), visit)
			}
		default:
			nested.Marks.each(value.Message(), visit)
		}
	}
}
