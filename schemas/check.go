package schemas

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
)

const (
	// MaxDepth is how many messages of an event or a state may be nested in each other. It is the default limit of the
	// protobuf libraries for C++, Java and Python, which could not read more.
	MaxDepth = 100
	// MaxCommandDepth is the same for commands. It leaves room for an event or a state that wraps a part of one.
	MaxCommandDepth = 64
)

// Check returns an error that wraps event.ErrInvalid if protobuf can encode a message, but readers could not use it: it
// is nested deeper than MaxDepth, or has a well-known type without a JSON form, such as a Timestamp after the year
// 9999. It visits only the fields that can lead to these.
func Check(m proto.Message) error {
	if f := unfit(m.ProtoReflect(), MaxDepth); f != nil {
		return fmt.Errorf("%w: %s: %s %s", event.ErrInvalid, Name(m), f.Field, f.Message)
	}

	return nil
}

// tooDeep is the message of unfit for too many levels. Its path is only the outermost field, because the whole would be
// long.
const tooDeep = "has too many levels of nested messages"

// unfit returns the first field that Check objects to, if m may have that many levels, its own included.
func unfit(m protoreflect.Message, levels int) (found *event.FieldError) {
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

	for _, field := range risky(m.Descriptor()) {
		if !m.Has(field) {
			continue
		}

		switch v := m.Get(field); {
		case field.IsMap():
			v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
				found = unfit(v.Message(), levels-1)
				return found == nil
			})
		case field.IsList():
			for i := 0; found == nil && i < v.List().Len(); i++ {
				found = unfit(v.List().Get(i).Message(), levels-1)
			}
		default:
			found = unfit(v.Message(), levels-1)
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

	return withoutJSON(m, levels)
}

// withoutJSON is unfit for the rules of the other well-known types.
func withoutJSON(m protoreflect.Message, levels int) *event.FieldError {
	switch m.Descriptor().FullName() {
	case "google.protobuf.Any":
		if packed, ok := m.Interface().(interface{ UnmarshalNew() (proto.Message, error) }); ok {
			if inner, err := packed.UnmarshalNew(); err == nil {
				return unfit(inner.ProtoReflect(), levels-1)
			}
		}
	case "google.protobuf.Value":
		// its parts have been checked
		if set := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); set != nil && set.Message() != nil {
			return nil
		}
	case "google.protobuf.Duration", "google.protobuf.FieldMask":
	default:
		return nil
	}

	if _, err := protojson.Marshal(m.Interface()); err != nil {
		return &event.FieldError{Message: "is not valid: " + reason(err).Error()}
	}

	return nil
}

// riskyFields has the results of risky by descriptor.
var riskyFields sync.Map

// risky returns the fields of a message that can lead to a well-known type, or to a message that contains itself.
func risky(d protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if known, ok := riskyFields.Load(d); ok {
		return known.([]protoreflect.FieldDescriptor)
	}

	var out []protoreflect.FieldDescriptor
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); leadsToRisk(f, []protoreflect.MessageDescriptor{d}) {
			out = append(out, f)
		}
	}

	riskyFields.Store(d, out)
	return out
}

func leadsToRisk(f protoreflect.FieldDescriptor, within []protoreflect.MessageDescriptor) bool {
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
		if leadsToRisk(d.Fields().Get(i), append(within, d)) {
			return true
		}
	}

	return false
}
