package codec

import (
	"fmt"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/plain"
)

// UnknownField describes a field or an enum value in m that the schema neither declares nor reserves, such as
// "field 3 of order.v1.Refund". It returns "" if there is none. It searches nested messages. Package decider ensures
// that they have neither a google.protobuf.Any nor extensions. See also [IgnoreFields].
func UnknownField(m proto.Message) string {
	known := knownFieldsOf(m.ProtoReflect().Descriptor())
	if !known.hasEnums && plain.Is(m) {
		return ""
	}

	data, _ := proto.Marshal(m) // whoever stores or sends m reports the error
	return known.findUnknown(data)
}

// UnknownFieldIn is like [UnknownField] for the valid protobuf encoding of a message with the type of m.
func UnknownFieldIn(data []byte, m proto.Message) string {
	return knownFieldsOf(m.ProtoReflect().Descriptor()).findUnknown(data)
}

// knownFields describes a message type for a search in its encoding, which every reader does for every event. That
// search needs neither reflection nor allocations.
type knownFields struct {
	message protoreflect.MessageDescriptor
	fields  map[protowire.Number]knownField
	// scalars has the bit 1<<n if field n is declared and may have any value, because it is neither a message nor
	// an enum. Most fields are like that, and need no lookup.
	scalars uint64
	// hasEnums is true if the message or a nested message has a field of an enum type.
	hasEnums bool
}

// knownField is a declared field. At most one of its members is set.
type knownField struct {
	enum protoreflect.EnumDescriptor
	// nested is computed on first use, because a type can contain itself.
	nested func() *knownFields
}

// knownFieldsByType maps a protoreflect.MessageDescriptor to its *knownFields.
var knownFieldsByType sync.Map

func knownFieldsOf(message protoreflect.MessageDescriptor) *knownFields {
	if cached, ok := knownFieldsByType.Load(message); ok {
		return cached.(*knownFields)
	}

	known := &knownFields{
		message:  message,
		fields:   map[protowire.Number]knownField{},
		hasEnums: reachesEnum(message, map[protoreflect.FullName]bool{}),
	}
	for i := range message.Fields().Len() {
		declared := message.Fields().Get(i)
		field := knownField{enum: declared.Enum()}
		if nested := declared.Message(); nested != nil {
			field.nested = sync.OnceValue(func() *knownFields { return knownFieldsOf(nested) })
		}

		known.fields[declared.Number()] = field
		if field.enum == nil && field.nested == nil {
			known.scalars |= 1 << declared.Number() // no bit for numbers above 63
		}
	}

	knownFieldsByType.Store(message, known)
	return known
}

func reachesEnum(message protoreflect.MessageDescriptor, visited map[protoreflect.FullName]bool) bool {
	if message == nil || visited[message.FullName()] {
		return false
	}

	visited[message.FullName()] = true
	for i := range message.Fields().Len() {
		if field := message.Fields().Get(i); field.Enum() != nil || reachesEnum(field.Message(), visited) {
			return true
		}
	}

	return false
}

func (k *knownFields) findUnknown(data []byte) string {
	for len(data) > 0 {
		number, wireType, tagSize := protowire.ConsumeTag(data)
		size := protowire.ConsumeFieldValue(number, wireType, data[max(tagSize, 0):])
		if tagSize < 0 || size < 0 {
			return "a malformed field of " + string(k.message.FullName())
		}

		value := data[tagSize : tagSize+size]
		data = data[tagSize+size:]
		if k.scalars&(1<<number) != 0 {
			continue
		}

		switch wireType {
		case protowire.BytesType:
			value, _ = protowire.ConsumeBytes(value)
		case protowire.StartGroupType:
			value, _ = protowire.ConsumeGroup(number, value)
		}

		if unknown := k.findUnknownInField(number, value); unknown != "" {
			return unknown
		}
	}

	return ""
}

func (k *knownFields) findUnknownInField(number protowire.Number, value []byte) string {
	field, isDeclared := k.fields[number]
	switch {
	case field.nested != nil:
		return field.nested().findUnknown(value)
	case field.enum != nil:
		return findUnknownValue(field.enum, value)
	case isDeclared, k.message.ReservedRanges().Has(number), isIgnored(k.message, int32(number)):
		return ""
	}

	return fmt.Sprintf("field %d of %s", number, k.message.FullName())
}

// findUnknownValue searches one encoded value of an enum, or a packed list of them.
func findUnknownValue(enum protoreflect.EnumDescriptor, values []byte) string {
	for len(values) > 0 {
		value, size := protowire.ConsumeVarint(values)
		if size < 0 {
			return "a malformed value of " + string(enum.FullName())
		}

		values = values[size:]
		number := protoreflect.EnumNumber(value)
		isKnown := enum.Values().ByNumber(number) != nil || enum.ReservedRanges().Has(number)
		if !isKnown && !isIgnored(enum, int32(number)) {
			return fmt.Sprintf("value %d of %s", number, enum.FullName())
		}
	}

	return ""
}

// MarshalKnown is like [Marshal], but omits the fields that [UnknownField] would report. It does not modify m.
//
// Senders of commands use it, because the processor refuses such fields. A sender has not set a field that it does not
// know, but has copied that field with a message of another system.
func MarshalKnown(m proto.Message) ([]byte, error) {
	data, err := Marshal(m)
	if err != nil || m == nil || UnknownFieldIn(data, m) == "" {
		return data, err
	}

	known := m.ProtoReflect().New().Interface()
	if err := UnmarshalKnown(ContentTypeProtobuf, data, known); err != nil {
		return nil, err
	}

	return Marshal(known)
}
