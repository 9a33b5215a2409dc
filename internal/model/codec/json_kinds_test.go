package codec_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/structpb"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// everyKind describes a message with each kind of field in each form. The numbers of its fields descend. The names of
// the enum's values equal their words, so the JSON is that of the protobuf library.
func everyKind(t *testing.T) protoreflect.MessageDescriptor {
	t.Helper()
	type (
		field = descriptorpb.FieldDescriptorProto
		typ   = descriptorpb.FieldDescriptorProto_Type
	)
	newField := func(name string, number int32, kind protoreflect.Kind) *field {
		f := &field{Name: &name, Number: &number, Type: new(typ(kind))}
		switch kind {
		case protoreflect.MessageKind, protoreflect.GroupKind:
			f.Type = new(typ(protoreflect.MessageKind))
			f.TypeName = new(".Every")
		case protoreflect.EnumKind:
			f.TypeName = new(".Colour")
		}

		return f
	}
	message := &descriptorpb.DescriptorProto{Name: new("Every")}
	add := func(name string, kind protoreflect.Kind, label descriptorpb.FieldDescriptorProto_Label) *field {
		f := newField(name, int32(1000-len(message.Field)), kind)
		f.Label = &label
		f.Options = &descriptorpb.FieldOptions{Features: &descriptorpb.FeatureSet{}}
		if kind == protoreflect.GroupKind {
			f.Options.Features.MessageEncoding = descriptorpb.FeatureSet_DELIMITED.Enum()
		}

		message.Field = append(message.Field, f)
		return f
	}

	const single = descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL
	const repeated = descriptorpb.FieldDescriptorProto_LABEL_REPEATED
	for kind := protoreflect.DoubleKind; kind <= protoreflect.Sint64Kind; kind++ {
		add(fmt.Sprint("one", kind), kind, single)
		add(fmt.Sprint("packed", kind), kind, repeated)
		add(fmt.Sprint("expanded", kind), kind, repeated).Options.Features.RepeatedFieldEncoding = new(
			descriptorpb.FeatureSet_EXPANDED)

		keys := []protoreflect.Kind{
			protoreflect.StringKind, protoreflect.BoolKind, protoreflect.Sint64Kind, protoreflect.Fixed32Kind,
		}
		entry := &descriptorpb.DescriptorProto{
			Name:    new(fmt.Sprint("Map", kind, "Entry")),
			Options: &descriptorpb.MessageOptions{MapEntry: new(true)},
			Field:   []*field{newField("key", 1, keys[int(kind)%len(keys)]), newField("value", 2, kind)},
		}
		message.NestedType = append(message.NestedType, entry)
		add(fmt.Sprint("map", kind), protoreflect.MessageKind, repeated).TypeName = new(".Every." + entry.GetName())
	}

	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("every.proto"), Syntax: new("editions"), Edition: descriptorpb.Edition_EDITION_2023.Enum(),
		MessageType: []*descriptorpb.DescriptorProto{message},
		EnumType: []*descriptorpb.EnumDescriptorProto{{
			Name: new("Colour"),
			Value: []*descriptorpb.EnumValueDescriptorProto{
				{Name: new("none"), Number: new(int32(0))}, {Name: new("red"), Number: new(int32(-1))},
			},
		}},
	}, nil)
	require.NoError(t, err)
	return file.Messages().Get(0)
}

// fillRandomly sets some fields of a message.
func fillRandomly(random *rand.Rand, m protoreflect.Message, depth int) {
	fields := m.Descriptor().Fields()
	for range random.IntN(4 * depth) {
		switch field := fields.Get(random.IntN(fields.Len())); {
		case field.IsMap():
			for entries := m.Mutable(field).Map(); random.IntN(3) > 0; {
				key := randomValue(random, field.MapKey(), protoreflect.Value{}, depth).MapKey()
				entries.Set(key, randomValue(random, field.MapValue(), entries.NewValue(), depth))
			}
		case field.IsList():
			for elements := m.Mutable(field).List(); random.IntN(3) > 0; {
				elements.Append(randomValue(random, field, elements.NewElement(), depth))
			}
		default:
			m.Set(field, randomValue(random, field, m.NewField(field), depth))
		}
	}
}

func randomValue(
	random *rand.Rand, field protoreflect.FieldDescriptor, empty protoreflect.Value, depth int,
) protoreflect.Value {
	bits := []uint64{0, 1, math.MaxUint64, 1 << 31, 1 << 63, random.Uint64()}[random.IntN(6)]
	text := []string{"", "a", "\"\\\x00ü"}[bits%3]
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if depth > 1 {
			fillRandomly(random, empty.Message(), depth-1)
		}

		return empty
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(bits%2 == 1)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(bits))
	case protoreflect.FloatKind:
		return protoreflect.ValueOfFloat32(math.Float32frombits(uint32(bits)))
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(math.Float64frombits(bits))
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return protoreflect.ValueOfInt32(int32(bits))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return protoreflect.ValueOfUint32(uint32(bits))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(bits)
	default:
		return protoreflect.ValueOfInt64(int64(bits))
	}
}

func TestJSONEqualsThatOfTheLibrary(t *testing.T) {
	descriptor := everyKind(t)
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		m := dynamicpb.NewMessage(descriptor)
		fillRandomly(random, m, 3)
		want, err := protojson.Marshal(m)
		require.NoError(t, err)

		got, err := codec.JSON(m)
		require.NoError(t, err)
		require.JSONEq(t, string(want), string(got))
	}
}

func TestJSONHasTheOrderOfTheSchema(t *testing.T) {
	const want = `{"onedouble":1,"packedint32":[2,3],"mapint32":{"true":4},"onesint64":"5"}`
	m := dynamicpb.NewMessage(everyKind(t))
	require.NoError(t, protojson.Unmarshal([]byte(want), m))

	got, err := codec.JSON(m)
	require.NoError(t, err)
	assert.Equal(t, want, string(got))
}

func TestJSONOmitsUnknownFields(t *testing.T) {
	order := &orderv1.OrderState{Customer: "ada"}
	customer := order.ProtoReflect().Descriptor().Fields().ByName("customer").Number()
	var unknown []byte
	for _, number := range []protowire.Number{999, customer} { // a number is not a customer
		unknown = protowire.AppendVarint(protowire.AppendTag(unknown, number, protowire.VarintType), 7)
	}

	order.ProtoReflect().SetUnknown(unknown)
	got, err := codec.JSON(order)
	require.NoError(t, err)
	assert.Equal(t, `{"customer":"ada"}`, string(got))
}

func TestJSONOfWellKnownTypes(t *testing.T) {
	value, err := structpb.NewStruct(map[string]any{"b": []any{1, nil}, "a": "x"})
	require.NoError(t, err)

	got, err := codec.JSON(value)
	require.NoError(t, err)
	assert.Equal(t, `{"a":"x","b":[1,null]}`, string(got))
}

func TestJSONAllocatesNothingForEachField(t *testing.T) {
	var order proto.Message = placeOrder(20)
	encoded, err := codec.Marshal(order)
	require.NoError(t, err)

	allocations := testing.AllocsPerRun(10, func() { _, err = codec.JSONFrom(encoded, order) })
	require.NoError(t, err)
	assert.EqualValues(t, 1, allocations)
}
