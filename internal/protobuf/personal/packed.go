package personal

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// The content of a google.protobuf.Any is not part of an event's schema, so it is not encrypted by its
// own marks. It is protected only if a field around it has a mark with the same subject.

// HasAny reports whether a message type can contain a google.protobuf.Any.
func HasAny(message protoreflect.MessageDescriptor) bool {
	return message.FullName() == anyName ||
		slices.ContainsFunc(reachableFields(message), func(field protoreflect.FieldDescriptor) bool {
			return field.Message() != nil && field.Message().FullName() == anyName
		})
}

// Unprotected is a personal field inside an Any that the erasure of its subject would miss.
type Unprotected struct {
	Field   protoreflect.FieldDescriptor
	Subject string
}

// FindUnprotected returns the personal fields that are set inside an Any of a stream's message, unless a personal field
// with the same subject contains that Any.
func FindUnprotected(stream event.StreamID, message proto.Message) []Unprotected {
	search := packedSearch{stream: stream}
	search.visit(message.ProtoReflect(), packedPosition{})
	return search.found
}

// CheckPacked returns an *event.Rejection if a new event has Unprotected fields. The rejection contains no values.
func CheckPacked(stream event.StreamID, message proto.Message) error {
	var names []protoreflect.FullName
	for _, unprotected := range FindUnprotected(stream, message) {
		names = append(names, unprotected.Field.FullName())
	}

	if len(names) == 0 {
		return nil
	}

	return event.Reject(wire.CodeInvalidDataSubject, "%s has the personal field %s inside a google.protobuf.Any, "+
		"where an erasure would miss it: mark the field that contains the Any, with the same subject, or use "+
		"a oneof instead",
		message.ProtoReflect().Descriptor().FullName(), slices.Min(names))
}

// packedSearch implements FindUnprotected.
type packedSearch struct {
	stream event.StreamID
	found  []Unprotected
}

// packedPosition describes where a message is inside the outermost message.
type packedPosition struct {
	depth    int
	isPacked bool
	// protectedFor is the subject of the personal field outside any Any that contains the message, or empty.
	protectedFor string
}

func (s *packedSearch) visit(message protoreflect.Message, at packedPosition) {
	at.depth++
	if at.depth > maxDepth {
		return
	}

	if content := unpack(message); content != nil {
		at.isPacked = true
		s.visit(content, at)
		return
	}

	subjects := map[protoreflect.FieldDescriptor]string{}
	if marks := MarksOf(message.Descriptor()); marks != nil {
		for _, mark := range marks.Fields {
			subject := mark.subjectOrStream(message, s.stream)
			subjects[mark.Field] = subject
			if at.isPacked && message.Has(mark.Field) && (at.protectedFor == "" || subject != at.protectedFor) {
				s.found = append(s.found, Unprotected{Field: mark.Field, Subject: subject})
			}
		}
	}

	for field, child := range children(message) {
		inside := at
		if subject, isMarked := subjects[field]; isMarked && !at.isPacked {
			inside.protectedFor = subject
		}

		s.visit(child, inside)
	}
}

// eachPacked calls change with the content of each outermost Any in a message, and packs a changed content again.
func eachPacked(message protoreflect.Message, change func(content proto.Message)) {
	content := unpack(message)
	if content == nil {
		for _, child := range children(message) {
			eachPacked(child, change)
		}

		return
	}

	before := proto.Clone(content.Interface())
	change(content.Interface())
	if !proto.Equal(before, content.Interface()) {
		options := proto.MarshalOptions{Deterministic: true, AllowPartial: true}
		message.Interface().(*anypb.Any).Value, _ = options.Marshal(content.Interface()) // it has just been decoded
	}
}
