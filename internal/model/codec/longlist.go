package codec

import (
	"bytes"
	"fmt"
	"iter"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Validation sees the rule max_items only after the whole list has been decoded. So a list that is far too long is
// refused earlier. A list that is slightly too long is left to the validation, which reports all errors of the command.
const (
	// longList is the number of items up to which a list is always decoded.
	longList = 2000
	// longListBytes is the least size of a longer list, in either encoding.
	longListBytes = 2 * longList
)

// checkListLength returns an error if a field has far more items than its rule allows.
func checkListLength(field protoreflect.FieldDescriptor, items int) error {
	if items <= longList {
		return nil
	}

	rules, _ := proto.GetExtension(field.Options(), validate.E_Field).(*validate.FieldRules)
	limit := rules.GetRepeated().GetMaxItems()
	if limit == 0 || rules.GetIgnore() == validate.Ignore_IGNORE_ALWAYS || uint64(items-1)/2 < limit {
		return nil
	}

	return fmt.Errorf("%s has %d items; it must have at most %d", field.JSONName(), items, limit)
}

// checkJSONLists applies checkListLength to the lists in JSON.
func checkJSONLists(data []byte, message protoreflect.MessageDescriptor) error {
	if bytes.Count(data, []byte(",")) < longList {
		return nil
	}

	return checkObjectLists(gjson.ParseBytes(data), message, MaxCommandDepth)
}

func checkObjectLists(object gjson.Result, message protoreflect.MessageDescriptor, levels int) (err error) {
	if levels == 0 || message == nil || len(object.Raw) < longListBytes || !object.IsObject() {
		return nil
	}

	object.ForEach(func(key, value gjson.Result) bool {
		field := fieldNamed(message, key.Str)
		if field != nil {
			err = checkFieldLists(value, field, levels)
		}

		return err == nil
	})
	return err
}

func checkFieldLists(value gjson.Result, field protoreflect.FieldDescriptor, levels int) (err error) {
	if field.Cardinality() != protoreflect.Repeated {
		return checkObjectLists(value, field.Message(), levels-1)
	}

	element := field.Message()
	if field.IsMap() {
		element = field.MapValue().Message()
	}

	items := 0
	value.ForEach(func(_, item gjson.Result) bool {
		items++
		err = checkObjectLists(item, element, levels-1)
		return err == nil
	})
	if err != nil {
		return err
	}

	return checkListLength(field, items)
}

// checkProtobufLists applies checkListLength to the lists in an encoded message, except for packed numbers, which are
// cheap to decode.
func checkProtobufLists(data []byte, message protoreflect.MessageDescriptor, levels int) error {
	if levels == 0 || message == nil || len(data) < longListBytes {
		return nil
	}

	fields := message.Fields()
	items := make([]int, fields.Len())
	for number, value := range delimitedFields(data) {
		field := fields.ByNumber(number)
		if field == nil {
			continue
		}

		items[field.Index()]++
		if err := checkProtobufLists(value, field.Message(), levels-1); err != nil {
			return err
		}
	}

	for i, count := range items {
		if err := checkListLength(fields.Get(i), count); err != nil {
			return err
		}
	}

	return nil
}

// delimitedFields yields the fields of an encoded message that can be texts or messages, up to the first error.
func delimitedFields(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for data := message; len(data) > 0; {
			number, typ, tagSize := protowire.ConsumeTag(data)
			size := protowire.ConsumeFieldValue(number, typ, data[max(tagSize, 0):])
			if tagSize < 0 || size < 0 {
				return
			}

			value := data[tagSize : tagSize+size]
			data = data[tagSize+size:]
			if typ == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if (typ == protowire.BytesType || typ == protowire.StartGroupType) && !yield(number, value) {
				return
			}
		}
	}
}
