package codec

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// EncodedField is one occurrence of a field in the protobuf encoding of a message. Reading the encoding takes a
// fraction of the time that protoreflect needs to read the message.
type EncodedField struct {
	Number protowire.Number
	Type   protowire.Type
	// Bytes is the value without its tag and its length.
	Bytes []byte
}

// bits returns the value of a field that is neither a text, nor a message, nor a packed list.
func (f EncodedField) bits() uint64 {
	switch f.Type {
	case protowire.Fixed32Type:
		return uint64(binary.LittleEndian.Uint32(f.Bytes))
	case protowire.Fixed64Type:
		return binary.LittleEndian.Uint64(f.Bytes)
	default:
		value, _ := protowire.ConsumeVarint(f.Bytes)
		return value
	}
}

// NextField returns the first field of an encoded message, and the following fields. Both are zero if the encoding is
// malformed.
func NextField(data []byte) (field EncodedField, rest []byte) {
	// Most fields are short texts or messages with a low number, whose tag and length have one byte each.
	const oneByte, header = 0x80, 2
	if len(data) >= header && data[0]|data[1] < oneByte {
		number, wireType := protowire.DecodeTag(uint64(data[0]))
		if end := header + int(data[1]); wireType == protowire.BytesType && end <= len(data) {
			return EncodedField{Number: number, Type: wireType, Bytes: data[header:end]}, data[end:]
		}
	}

	number, wireType, size := protowire.ConsumeTag(data)
	if size < 0 {
		return EncodedField{}, nil
	}

	return nextValue(number, wireType, data[size:])
}

// nextValue is like NextField for a value without its tag, such as an element of a packed list.
func nextValue(number protowire.Number, wireType protowire.Type, data []byte) (field EncodedField, rest []byte) {
	var value []byte
	var size int
	switch wireType {
	case protowire.BytesType:
		value, size = protowire.ConsumeBytes(data)
	case protowire.StartGroupType:
		value, size = protowire.ConsumeGroup(number, data)
	default:
		size = protowire.ConsumeFieldValue(number, wireType, data)
		value = data[:max(size, 0)]
	}

	if size < 0 {
		return EncodedField{}, nil
	}

	return EncodedField{Number: number, Type: wireType, Bytes: value}, data[size:]
}

// FindField returns a singular field of an encoded message. The result is zero if the field is unset.
func FindField(data []byte, number protowire.Number) EncodedField {
	for len(data) > 0 {
		var field EncodedField
		if field, data = NextField(data); field.Number == number {
			return field
		}
	}

	return EncodedField{}
}

// DecodeTimestamp returns the fields of an encoded google.protobuf.Timestamp.
func DecodeTimestamp(data []byte) (seconds int64, nanos int32) {
	const secondsNumber, nanosNumber = 1, 2
	for len(data) > 0 {
		var field EncodedField
		switch field, data = NextField(data); field.Number {
		case secondsNumber:
			seconds = int64(field.bits())
		case nanosNumber:
			nanos = int32(field.bits())
		}
	}

	return seconds, nanos
}

// WireTypeOf returns the wire type of a single value of a kind.
func WireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	default:
		return protowire.VarintType
	}
}
