package encryption

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// fragment contains fields that were taken out of one message of an event.
type fragment = cqrsflowv1.Fragments_Fragment

// errWireFormat means that bytes are not a protobuf message.
var errWireFormat = errors.New("the body is not valid protobuf")

// wireField is one occurrence of a field in an encoded message.
type wireField struct {
	number protowire.Number
	// index counts the earlier occurrences of the field in the message.
	index uint32
	// encoded is the tag and the value. content is the value without its length, if hasLength is true.
	encoded, content []byte
	hasLength        bool
}

// parseFields returns the fields of an encoded message in their order.
func parseFields(message []byte) ([]wireField, error) {
	var fields []wireField
	occurrences := map[protowire.Number]uint32{}
	for len(message) > 0 {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, errWireFormat
		}

		field := wireField{number: number, index: occurrences[number], encoded: message[:size]}
		if wireType == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(message)
			field.content, _ = protowire.ConsumeBytes(message[tagSize:])
			field.hasLength = true
		}

		fields = append(fields, field)
		occurrences[number]++
		message = message[size:]
	}

	return fields, nil
}

// appendMessage appends a field that contains an encoded message.
func appendMessage(buf []byte, number protowire.Number, message []byte) []byte {
	buf = protowire.AppendTag(buf, number, protowire.BytesType)
	return protowire.AppendBytes(buf, message)
}

// splitter takes the personal fields out of an encoded event.
type splitter struct {
	// stream is the subject of fields that name none.
	stream string
	// subjects are the IDs of the subjects in the order of their first field. fragments contains their fields.
	subjects  []string
	fragments map[string][]*fragment
}

// split returns a message without its personal fields, and collects these fields. path leads to the message.
func (s *splitter) split(message []byte, marks *personal.Marks, path []uint32) (public []byte, err error) {
	fields, err := parseFields(message)
	if err != nil {
		return nil, err
	}

	subjects := make([]string, len(marks.Fields))
	for i, mark := range marks.Fields {
		subjects[i] = s.subjectOf(mark.Subject, fields)
	}

	public = make([]byte, 0, len(message))
	for _, field := range fields {
		mark := slices.IndexFunc(marks.Fields, func(m personal.Mark) bool { return m.Field.Number() == field.number })
		hasNumber := func(n personal.Nested) bool { return n.Field.Number() == field.number }
		nested := slices.IndexFunc(marks.Nested, hasNumber)
		switch {
		case mark >= 0:
			s.collect(subjects[mark], path, field.encoded)
		case nested >= 0 && len(field.content) > 0:
			innerPath := append(slices.Clip(path), uint32(field.number), field.index)
			inner, err := s.split(field.content, marks.Nested[nested].Marks, innerPath)
			if err != nil {
				return nil, err
			}

			public = appendMessage(public, field.number, inner)
		default:
			public = append(public, field.encoded...)
		}
	}

	return public, nil
}

// subjectOf returns the value of the subject's field, or the stream's ID if there is no such field or it is empty.
func (s *splitter) subjectOf(subject protoreflect.FieldDescriptor, fields []wireField) string {
	var id []byte
	for _, field := range fields {
		// As in protobuf, the last occurrence counts, and other wire types are unknown fields.
		if subject != nil && field.number == subject.Number() && field.hasLength {
			id = field.content
		}
	}

	if len(id) == 0 {
		return s.stream
	}

	return string(id)
}

// collect adds an encoded field to the fragments of a subject.
func (s *splitter) collect(subject string, path []uint32, field []byte) {
	fragments := s.fragments[subject]
	if len(fragments) == 0 {
		s.subjects = append(s.subjects, subject)
	}

	if len(fragments) == 0 || !slices.Equal(fragments[len(fragments)-1].Path, path) {
		fragments = append(fragments, &fragment{Path: path})
		s.fragments[subject] = fragments
	}

	last := fragments[len(fragments)-1]
	last.Fields = append(last.Fields, field...)
}

// join returns a new message that consists of a message without personal fields and of fragments, whose paths begin at
// that message. It needs no schema, so an event stays readable when the marks of its type change.
func join(public []byte, fragments []*fragment) ([]byte, error) {
	type step struct{ number, index uint32 }
	var own []byte
	deeper := map[step][]*fragment{}
	for _, f := range fragments {
		if len(f.Path) < 2 {
			own = append(own, f.Fields...)
			continue
		}

		first := step{f.Path[0], f.Path[1]}
		deeper[first] = append(deeper[first], &fragment{Path: f.Path[2:], Fields: f.Fields})
	}

	message := make([]byte, 0, len(public)+len(own))
	if len(deeper) == 0 {
		return append(append(message, public...), own...), nil
	}

	fields, err := parseFields(public)
	if err != nil {
		return nil, err
	}

	for _, field := range fields {
		inside := deeper[step{uint32(field.number), field.index}]
		if inside == nil {
			message = append(message, field.encoded...)
			continue
		}

		inner, err := join(field.content, inside)
		if err != nil {
			return nil, err
		}

		message = appendMessage(message, field.number, inner)
	}

	return append(message, own...), nil
}
