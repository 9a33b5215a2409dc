package personal

import (
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// sampleDepth limits the nesting of sample messages, whose types can be recursive.
const sampleDepth = 4

// sampleText is the format of the texts in a sample, which are numbered. No text contains another one. The separators
// ensure that code which extracts a part, such as the domain of an e-mail address, does not get the whole text.
const sampleText = "sample%d a@b.c,d-e/f_g:h;i+j|k#%[1]dend"

// Samples returns messages in which all fields are set, and all texts differ. Lists and maps have one element. There is
// a sample for each field of the largest oneof, or a single sample if there is no oneof.
func Samples(messageType protoreflect.MessageType) []proto.Message {
	count := 1
	for _, field := range reachableFields(messageType.Descriptor()) {
		if oneof := field.ContainingOneof(); oneof != nil {
			count = max(count, oneof.Fields().Len())
		}
	}

	var samples []proto.Message
	for choice := range count {
		sample := messageType.New()
		filler := sampleFiller{choice: choice}
		filler.fill(sample, sampleDepth)
		samples = append(samples, sample.Interface())
	}

	return samples
}

// sampleFiller creates one sample.
type sampleFiller struct {
	// choice selects the field of each oneof.
	choice int
	// texts is the number of texts so far.
	texts int
}

func (f *sampleFiller) fill(message protoreflect.Message, depth int) {
	if depth == 0 {
		return
	}

	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		oneof := field.ContainingOneof()
		if oneof != nil && oneof.Fields().Get(f.choice%oneof.Fields().Len()) != field {
			continue
		}

		empty := message.NewField(field)
		switch {
		case field.IsList():
			empty.List().Append(f.value(field, empty.List().NewElement(), depth))
			message.Set(field, empty)
		case field.IsMap():
			key := f.value(field.MapKey(), field.MapKey().Default(), depth).MapKey()
			empty.Map().Set(key, f.value(field.MapValue(), empty.Map().NewValue(), depth))
			message.Set(field, empty)
		default:
			message.Set(field, f.value(field, empty, depth))
		}
	}
}

// value returns a value that is not zero, and has the same type as empty.
func (f *sampleFiller) value(
	field protoreflect.FieldDescriptor,
	empty protoreflect.Value,
	depth int,
) protoreflect.Value {
	switch value := empty.Interface().(type) {
	case protoreflect.Message:
		f.fill(value, depth-1)
		return empty
	case protoreflect.EnumNumber:
		values := field.Enum().Values()
		return protoreflect.ValueOf(values.Get(values.Len() - 1).Number())
	case string:
		return protoreflect.ValueOf(f.nextText())
	case []byte:
		return protoreflect.ValueOf([]byte(f.nextText()))
	case bool:
		return protoreflect.ValueOf(true)
	default: // a number
		one := reflect.ValueOf(1).Convert(reflect.TypeOf(value))
		return protoreflect.ValueOf(one.Interface())
	}
}

func (f *sampleFiller) nextText() string {
	f.texts++
	return fmt.Sprintf(sampleText, f.texts)
}
