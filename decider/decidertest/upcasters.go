package decidertest

import (
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// sampleDepth limits the nesting of sample messages, whose types can be recursive.
const sampleDepth = 4

// checkUpcasters checks the law of erasure for a sample of each old event type, because few tests have such events.
func checkUpcasters(t TB, typ *aggregates.Type) {
	t.Helper()
	if !typ.Personal {
		return
	}

	for _, name := range typ.Events {
		if !isUpcast(typ, name) {
			continue
		}

		sample := typ.Messages[name].New()
		fillSample(sample, sampleDepth)

		// An upcaster may need realistic values. It is then checked only with the events that a test passes to Given.
		if current, err := upcast(typ, sample.Interface()); err == nil && current != nil {
			checkUpcast(t, typ, sample.Interface())
		}
	}
}

// checkUpcast checks the law of erasure for the result of upcasting an old event.
func checkUpcast(t TB, typ *aggregates.Type, old proto.Message) {
	t.Helper()
	derivation{
		description: "the event that " + schemas.Name(old) + " is upcast to",
		stream:      defaultCommand.Stream,
		events:      []proto.Message{old},
		compute: func(events []proto.Message) (proto.Message, error) {
			current, err := upcast(typ, events[0])
			if current == nil {
				return &emptypb.Empty{}, err
			}

			return current, nil
		},
	}.check(t)
}

// fillSample sets all fields of a message. Of each oneof, it sets the last field.
func fillSample(message protoreflect.Message, depth int) {
	if depth == 0 {
		return
	}

	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		empty := message.NewField(field)
		switch {
		case field.IsList():
			empty.List().Append(sampleValue(field, empty.List().NewElement(), depth))
			message.Set(field, empty)
		case field.IsMap():
			key := sampleValue(field.MapKey(), field.MapKey().Default(), depth).MapKey()
			empty.Map().Set(key, sampleValue(field.MapValue(), empty.Map().NewValue(), depth))
			message.Set(field, empty)
		default:
			message.Set(field, sampleValue(field, empty, depth))
		}
	}
}

// sampleValue returns a value that is not zero, and has the same type as empty.
func sampleValue(field protoreflect.FieldDescriptor, empty protoreflect.Value, depth int) protoreflect.Value {
	text := "sample-" + strings.ReplaceAll(string(field.Name()), "_", "-")
	switch value := empty.Interface().(type) {
	case protoreflect.Message:
		fillSample(value, depth-1)
		return empty
	case protoreflect.EnumNumber:
		values := field.Enum().Values()
		return protoreflect.ValueOf(values.Get(values.Len() - 1).Number())
	case string:
		return protoreflect.ValueOf(text)
	case []byte:
		return protoreflect.ValueOf([]byte(text))
	case bool:
		return protoreflect.ValueOf(true)
	default: // a number
		one := reflect.ValueOf(1).Convert(reflect.TypeOf(value))
		return protoreflect.ValueOf(one.Interface())
	}
}
