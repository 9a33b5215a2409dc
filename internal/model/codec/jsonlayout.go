package codec

import (
	"strconv"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// jsonLayout contains all that JSON needs from the descriptor of a message.
type jsonLayout struct {
	fields      map[protowire.Number]*jsonField
	isTimestamp bool
	// wellKnown is set for the types of the package google.protobuf, which have their own forms in JSON.
	wellKnown protoreflect.MessageType
}

type jsonField struct {
	name string
	// position is the field's place in the schema, and so in the JSON object.
	position int
	kind     protoreflect.Kind
	// wireType is that of a single value.
	wireType      protowire.Type
	isList, isMap bool
	// isQuoted is true for a 64-bit integer that is a string in JSON.
	isQuoted bool
	// words contains the values of an enum as JSON strings.
	words map[protoreflect.EnumNumber]string
	// nested describes a message, or the entries of a map. It is computed on first use, because a type can contain
	// itself.
	nested func() *jsonLayout
}

// jsonLayouts maps a protoreflect.MessageDescriptor to its *jsonLayout.
var jsonLayouts sync.Map

func jsonLayoutOf(message protoreflect.MessageDescriptor) *jsonLayout {
	if cached, ok := jsonLayouts.Load(message); ok {
		return cached.(*jsonLayout)
	}

	layout := &jsonLayout{
		fields:      map[protowire.Number]*jsonField{},
		isTimestamp: message.FullName() == "google.protobuf.Timestamp",
	}
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		layout.fields[field.Number()] = newJSONField(field)
	}

	if message.ParentFile().Package() == "google.protobuf" {
		var err error
		if layout.wellKnown, err = protoregistry.GlobalTypes.FindMessageByName(message.FullName()); err != nil {
			layout.wellKnown = dynamicpb.NewMessageType(message)
		}
	}

	jsonLayouts.Store(message, layout)
	return layout
}

func newJSONField(declared protoreflect.FieldDescriptor) *jsonField {
	field := &jsonField{
		name:     declared.JSONName(),
		position: declared.Index(),
		kind:     declared.Kind(),
		wireType: WireTypeOf(declared.Kind()),
		isList:   declared.IsList(),
		isMap:    declared.IsMap(),
	}
	switch field.kind {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind,
		protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		field.isQuoted = !IsNumber(declared)
	case protoreflect.MessageKind, protoreflect.GroupKind:
		field.nested = sync.OnceValue(func() *jsonLayout { return jsonLayoutOf(declared.Message()) })
	case protoreflect.EnumKind:
		field.words = map[protoreflect.EnumNumber]string{}
		for i := range declared.Enum().Values().Len() {
			number := declared.Enum().Values().Get(i).Number()
			field.words[number] = strconv.Quote(WordOf(declared.Enum(), number)) // an ASCII identifier
		}
	}

	return field
}

// accepts reports whether a value with a wire type belongs to the field. Any other value with its number is an unknown
// field of the message.
func (f *jsonField) accepts(wireType protowire.Type) bool {
	return wireType == f.wireType || (f.isList && f.nested == nil && wireType == protowire.BytesType)
}
