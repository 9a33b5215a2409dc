package codec

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/plain"
)

const (
	// MaxDepth is the maximum nesting depth of the messages in an event or a state. It is the default limit of the
	// protobuf libraries for C++, Java and Python, which could not read deeper messages.
	MaxDepth = 100
	// MaxCommandDepth is the maximum nesting depth of a command. It is lower than MaxDepth, so that an event or a state
	// can wrap a part of a command.
	MaxCommandDepth = 64
)

// Check verifies that consumers can decode m and convert it to JSON. A message can be encodable and still fail this
// check. It returns an error that wraps [event.ErrInvalid] if m is nested deeper than [MaxDepth], or contains a
// well-known type that has no JSON form, such as a Timestamp after the year 9999.
//
// Check is fast, because it visits only the fields whose types can cause these problems.
func Check(m proto.Message) error {
	if f := inspect(m, MaxDepth); f != nil {
		return fmt.Errorf("%w: %s: %s %s", event.ErrInvalid, Name(m), f.Field, f.Message)
	}

	return nil
}

// tooDeep is the message that findUnusable reports for excessive nesting. The error names only the outermost field,
// because the full path would be very long.
const tooDeep = "has too many levels of nested messages"

// notValid begins the message for a well-known type without a JSON form. The reason that follows can quote the value.
const notValid = "is not valid"

// inspect is findUnusable for an outermost message.
func inspect(m proto.Message, levels int) *event.FieldError {
	if plain.Is(m) {
		return nil
	}

	return findUnusable(m.ProtoReflect(), levels)
}

// findUnusable returns the first field that fails Check, or nil. levels is the remaining nesting depth, including m.
func findUnusable(m protoreflect.Message, levels int) (found *event.FieldError) {
	if levels == 0 {
		return &event.FieldError{Message: tooDeep}
	}

	if t, ok := m.Interface().(*timestamppb.Timestamp); ok {
		if t != nil && !t.IsValid() {
			return &event.FieldError{
				Message: "must be a time in the years 1 to 9999; its seconds count from 1970, and are not milliseconds",
			}
		}

		return nil
	}

	for _, field := range fieldsToCheck(m.Descriptor()) {
		if !m.Has(field) {
			continue
		}

		switch v := m.Get(field); {
		case field.IsMap():
			v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
				found = findUnusable(v.Message(), levels-1)
				return found == nil
			})
		case field.IsList():
			for i := 0; found == nil && i < v.List().Len(); i++ {
				found = findUnusable(v.List().Get(i).Message(), levels-1)
			}
		default:
			found = findUnusable(v.Message(), levels-1)
		}

		if found == nil {
			continue
		}
		if found.Message == tooDeep {
			found.Field = ""
		}

		found.Field = strings.TrimSuffix(field.JSONName()+"."+found.Field, ".")
		return found
	}

	return checkWellKnown(m)
}

// checkWellKnown returns an error if m is a well-known type, other than Timestamp, that has no JSON form.
func checkWellKnown(m protoreflect.Message) *event.FieldError {
	switch m.Descriptor().FullName() {
	case "google.protobuf.Value":
		// findUnusable has already checked the elements of a list or struct.
		if set := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); set != nil && set.Message() != nil {
			return nil
		}
	case "google.protobuf.Duration", "google.protobuf.FieldMask":
		// These types are checked below.
	default:
		return nil
	}

	if _, err := protojson.Marshal(m.Interface()); err != nil {
		return &event.FieldError{Message: notValid + ": " + withoutProtoPrefix(err).Error()}
	}

	return nil
}

// fieldsToCheckCache maps a message descriptor to the result of fieldsToCheck.
var fieldsToCheckCache sync.Map

// fieldsToCheck returns the fields of a message that can contain a well-known type or a recursive message.
func fieldsToCheck(d protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if known, ok := fieldsToCheckCache.Load(d); ok {
		return known.([]protoreflect.FieldDescriptor)
	}

	var out []protoreflect.FieldDescriptor
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); needsCheck(f, []protoreflect.MessageDescriptor{d}) {
			out = append(out, f)
		}
	}

	fieldsToCheckCache.Store(d, out)
	return out
}

// needsCheck reports whether f can contain a well-known type or a recursive message. within lists the messages that
// enclose f.
func needsCheck(f protoreflect.FieldDescriptor, within []protoreflect.MessageDescriptor) bool {
	if f.IsMap() {
		f = f.MapValue()
	}

	d := f.Message()
	if d == nil {
		return false
	}
	if d.ParentFile().Package() == "google.protobuf" || slices.Contains(within, d) {
		return true
	}

	for i := range d.Fields().Len() {
		if needsCheck(d.Fields().Get(i), append(within, d)) {
			return true
		}
	}

	return false
}
