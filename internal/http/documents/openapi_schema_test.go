package documents

import (
	"testing"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/typepb"
)

func TestBoundsOfIntegers(t *testing.T) {
	for text, want := range map[string]huma.Schema{
		"int32: {gt: 0, lte: 10}": {Minimum: new(1.0), Maximum: new(10.0)},
		"int64: {gte: 0, lt: 10}": {Minimum: new(0.0), Maximum: new(9.0)},
		"required: true":          {},
	} {
		t.Run(text, func(t *testing.T) {
			var rules validate.FieldRules
			require.NoError(t, prototext.Unmarshal([]byte(text), &rules))

			var got huma.Schema
			addConstraints(&got, &rules)

			require.Equal(t, want, got)
		})
	}
}

func TestZeroValuesOfFields(t *testing.T) {
	field := func(message protoreflect.ProtoMessage, name protoreflect.Name) protoreflect.FieldDescriptor {
		return message.ProtoReflect().Descriptor().Fields().ByName(name)
	}
	for descriptor, want := range map[protoreflect.FieldDescriptor]any{
		field(&typepb.Field{}, "number"):                       0,
		field(&typepb.Field{}, "packed"):                       false,
		field(&typepb.Field{}, "cardinality"):                  "unknown",
		field(&durationpb.Duration{}, "seconds"):               "0",
		field(&typepb.Field{}, "name"):                         nil,
		field(&descriptorpb.FieldDescriptorProto{}, "number"):  nil, // optional
		field(&descriptorpb.SourceCodeInfo_Location{}, "path"): nil, // repeated
	} {
		t.Run(string(descriptor.FullName()), func(t *testing.T) {
			require.Equal(t, want, new(builder).fieldSchema(descriptor, received).Extensions["x-zero-value"])
		})
	}
}
