package policy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// ErrNoBody reports that a policy reads the fields of a command, but the Request has no Body.
var ErrNoBody = fmt.Errorf("%w: a policy reads the fields of the command, but there is no body", event.ErrInvalid)

// selection contains the fields of a message that policies read, by JSON name, each with the selection of its own
// fields.
type selection map[string]selection

func (s selection) add(path fieldPath) {
	for _, field := range path {
		name := field.JSONName()
		if s[name] == nil {
			s[name] = selection{}
		}

		s = s[name]
	}
}

// read returns context.command, which has only the selected fields. If Cedar cannot represent one of them, read fails,
// because a forbid policy could miss a value that is rounded or left out. Errors wrap event.ErrInvalid, and contain no
// values.
func (s selection) read(body proto.Message) (cedar.Record, error) {
	switch {
	case len(s) == 0:
		return cedar.Record{}, nil
	case body == nil:
		return cedar.Record{}, ErrNoBody
	}

	message := body.ProtoReflect()
	return s.record(message.Descriptor(), []protoreflect.Message{message}, false /* isInList */)
}

// record returns a value of the type commandSchema.recordType. Unless isInList is true, there is exactly one message.
func (s selection) record(
	descriptor protoreflect.MessageDescriptor, messages []protoreflect.Message, isInList bool,
) (cedar.Record, error) {
	attributes := make(cedar.RecordMap, len(s))
	for name, inner := range s {
		field := descriptor.Fields().ByJSONName(name)
		if !isInList && field.HasPresence() && !messages[0].Has(field) {
			continue
		}

		value, err := inner.attribute(field, valuesOf(field, messages), isInList || field.IsList())
		if err != nil {
			return cedar.Record{}, err
		}

		attributes[cedar.String(name)] = value
	}

	return cedar.NewRecord(attributes), nil
}

// attribute converts the values of a field. Unless isSet is true, there is exactly one value.
func (s selection) attribute(
	field protoreflect.FieldDescriptor, values []protoreflect.Value, isSet bool,
) (_ cedar.Value, err error) {
	if descriptor := recordOf(field); descriptor != nil {
		messages := make([]protoreflect.Message, len(values))
		for i, value := range values {
			messages[i] = value.Message()
		}

		return s.record(descriptor, messages, isSet)
	}

	converted := make([]cedar.Value, len(values))
	for i, value := range values {
		if converted[i], err = cedarValue(field, value); err != nil {
			return nil, fmt.Errorf("%w: policies cannot read %s: %w", event.ErrInvalid, field.FullName(), err)
		}
	}

	if isSet {
		return cedar.NewSet(converted...), nil
	}

	return converted[0], nil
}

// valuesOf returns the values of a field in all messages. An unset field has its default value, so that no element of a
// list escapes a test of all values.
func valuesOf(field protoreflect.FieldDescriptor, messages []protoreflect.Message) (values []protoreflect.Value) {
	for _, message := range messages {
		value := message.Get(field)
		if !field.IsList() {
			values = append(values, value)
			continue
		}

		for i := range value.List().Len() {
			values = append(values, value.List().Get(i))
		}
	}

	return values
}

// cedarValue converts one value of a field that is not a record.
func cedarValue(field protoreflect.FieldDescriptor, value protoreflect.Value) (cedar.Value, error) {
	switch field.Kind() {
	case protoreflect.BoolKind:
		return cedar.Boolean(value.Bool()), nil
	case protoreflect.EnumKind:
		return cedar.String(codec.WordOf(field.Enum(), value.Enum())), nil
	case protoreflect.StringKind:
		if field.FullName() == moneyAmountField {
			return decimalOf(cmp.Or(value.String(), "0"))
		}

		return cedar.String(value.String()), nil
	case protoreflect.FloatKind:
		return decimalOf(strconv.FormatFloat(value.Float(), 'f', -1, 32))
	case protoreflect.DoubleKind:
		return decimalOf(strconv.FormatFloat(value.Float(), 'f', -1, 64))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		if number := value.Uint(); number <= math.MaxInt64 {
			return cedar.Long(number), nil
		}

		return nil, errors.New("it is too large for a Long")
	case protoreflect.MessageKind:
		return datetimeOf(value.Message())
	default:
		return cedar.Long(value.Int()), nil
	}
}

func decimalOf(text string) (cedar.Value, error) {
	if !strings.Contains(text, ".") {
		text += ".0"
	}

	decimal, err := cedar.ParseDecimal(text)
	if err != nil { // the error quotes the value
		return nil, errors.New("a decimal has at most 4 decimal places, and is less than 922 trillion")
	}

	return decimal, nil
}

func datetimeOf(timestamp protoreflect.Message) (cedar.Value, error) {
	fields := timestamp.Descriptor().Fields()
	t := timestamppb.Timestamp{
		Seconds: timestamp.Get(fields.ByName("seconds")).Int(),
		Nanos:   int32(timestamp.Get(fields.ByName("nanos")).Int()), //nolint:gosec // the field is an int32
	}
	if !t.IsValid() {
		return nil, errors.New("it is not a valid time")
	}

	return cedar.NewDatetime(t.AsTime()), nil
}
