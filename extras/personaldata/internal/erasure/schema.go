package erasure

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// eventType is an event type of an aggregate type.
type eventType struct{ aggregate, name string }

// schema contains the event types that can have personal fields.
type schema map[eventType]markedType

// markedType is an event type that can have personal fields.
type markedType struct {
	aggregate *aggregates.Type
	// marks are the sorted names of the personal fields, each with the name of its subject's field.
	marks []string
}

// schemaOf returns the schema of some aggregate types.
func schemaOf(types []*aggregates.Type) schema {
	result := schema{}
	for _, typ := range types {
		if !typ.Personal {
			continue
		}

		for _, name := range typ.Events {
			sources := []string{name}
			if isOld(typ, name) { // an upcaster can return any other type
				sources = typ.Events
			}

			if marks := marksOf(typ, sources); len(marks) > 0 {
				result[eventType{aggregate: typ.Name, name: name}] = markedType{aggregate: typ, marks: marks}
			}
		}
	}

	return result
}

// isOld reports whether the events of a type are upcast when they are read.
func isOld(typ *aggregates.Type, name string) bool { return !slices.Contains(typ.Appended, name) }

// marksOf returns markedType.marks for some event types of an aggregate type.
func marksOf(typ *aggregates.Type, eventTypes []string) (names []string) {
	for _, eventType := range eventTypes {
		for _, field := range personal.Fields(typ.Messages[eventType].Descriptor()) {
			siblings := personal.MarksOf(field.ContainingMessage()).Fields
			mark := siblings[slices.IndexFunc(siblings, func(m personal.Mark) bool { return m.Field == field })]
			name := string(field.FullName())
			if mark.Subject != nil {
				name += "=" + string(mark.Subject.Name())
			}

			names = append(names, name)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// lostItsMark reports whether an element of markedType.marks names a field that this release has, but without a mark.
func lostItsMark(mark string) (name string, lost bool) {
	name, _, _ = strings.Cut(mark, "=")
	descriptor, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	field, exists := descriptor.(protoreflect.FieldDescriptor)
	return name, exists && !personal.Is(field)
}

// queueMarks adds the statements that record the marks with which some event types were indexed.
func (s schema) queueMarks(statements *pgx.Batch, types map[eventType]bool) {
	// With a fixed order, concurrent batches cannot deadlock.
	sorted := slices.SortedFunc(maps.Keys(types), func(a, b eventType) int {
		return cmp.Or(strings.Compare(a.aggregate, b.aggregate), strings.Compare(a.name, b.name))
	})
	for _, typ := range sorted {
		marks := append([]string{}, s[typ].marks...) // nil would be NULL
		digest := sha256.Sum256([]byte(strings.Join(marks, " ")))
		statements.Queue(`INSERT INTO marks (aggregate, type, digest, marks) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING`,
			typ.aggregate, typ.name, digest[:], marks)
	}
}

// unencryptedSubjects returns the subjects whose personal fields are clear text in an event as it is in the log. An
// encrypted event has such fields, too, if they were marked later than its other personal fields.
//
// If the subject cannot be determined, the stream is the subject, so that at least an erasure of the stream finds the
// event.
func (s schema) unencryptedSubjects(e event.Envelope) (subjects []string) {
	marked, isMarked := s[eventType{aggregate: e.Aggregate, name: e.Type}]
	if !isMarked {
		return nil
	}

	if personal.IsEncrypted(e.Data) {
		body, err := encryption.Parse(e.Data)
		if err != nil {
			return nil // the keys of an altered event are found like all others
		}

		e.Data = body.Public
	}

	bodies, err := Bodies(marked.aggregate, &e)
	if err != nil && len(bodies) == 0 {
		return []string{string(e.Stream)}
	}

	add := func(subject string) {
		if personal.CheckSubject(subject) != nil {
			subject = string(e.Stream)
		}

		subjects = append(subjects, subject)
	}
	for _, body := range bodies {
		personal.Each(body, func(parent protoreflect.Message, mark personal.Mark) { add(mark.SubjectIn(parent)) })
	}

	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// Bodies returns the forms in which an event can have personal fields: the message as it was recorded and, for an old
// type, the result of its upcasters. The event must be clear text, and of a type that is registered. If only the
// upcasters fail, Bodies returns the recorded message together with the error.
func Bodies(typ *aggregates.Type, e *event.Envelope) ([]proto.Message, error) {
	recorded := typ.Messages[e.Type].New().Interface()
	if err := codec.Unmarshal(e.ContentType, e.Data, recorded); err != nil {
		return nil, err
	}

	bodies := []proto.Message{recorded}
	if !isOld(typ, e.Type) {
		return bodies, nil
	}

	upcast, err := typ.Codec.DecodeEvent(e)
	if current, ok := upcast.(proto.Message); ok { // a retired event has no current form
		bodies = append(bodies, current)
	}

	return bodies, err
}
