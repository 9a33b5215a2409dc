package plain_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/model/plain"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

func withUnknown[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 0x01})
	return m
}

func inside(part *samplev1.Sample) *samplev1.Sample {
	return &samplev1.Sample{Parts: []*samplev1.Sample{{}, part}}
}

// If this fails after an update of protoc-gen-go, every message takes the slow path.
func TestOrdinaryMessagesArePlain(t *testing.T) {
	assert.True(t, plain.Is(inside(&samplev1.Sample{Tags: []string{"a"}, MeasuredAt: timestamppb.Now()})))
}

func TestMessagesThatNeedInspection(t *testing.T) {
	cycle := inside(nil)
	cycle.Parts[1] = cycle

	for name, message := range map[string]proto.Message{
		"unknown field":                withUnknown(&samplev1.Sample{}),
		"unknown field in a list":      inside(withUnknown(&samplev1.Sample{})),
		"unknown field in a timestamp": &samplev1.Sample{MeasuredAt: withUnknown(timestamppb.Now())},
		"invalid timestamp":            inside(&samplev1.Sample{MeasuredAt: &timestamppb.Timestamp{Nanos: -1}}),
		"other well-known type":        &anypb.Any{},
		"dynamic message":              dynamicpb.NewMessage(cycle.ProtoReflect().Descriptor()),
		"nil element":                  inside(nil),
		"cycle":                        cycle,
	} {
		assert.False(t, plain.Is(message), name)
	}
}
