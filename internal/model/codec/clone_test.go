package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	dcbv1 "github.com/cqrsflow/cqrsflow/internal/testkit/dcb/v1"
)

func orderWithUnknownField() *dcbv1.Order {
	order := &dcbv1.Order{Prices: map[string]int32{"tea": 3, "water": 0}, Token: "t"}
	order.ProtoReflect().SetUnknown([]byte{0x78, 1}) // the field 15 has the value 1
	return order
}

func TestCloneEqualsTheOriginal(t *testing.T) {
	for name, original := range map[string]proto.Message{
		"a map of scalars":  orderWithUnknownField(),
		"a nested map":      &dcbv1.Placed{Order: orderWithUnknownField()},
		"an empty message":  &dcbv1.Order{},
		"a nil message":     (*dcbv1.Order)(nil),
		"a dynamic message": dynamicpb.NewMessage(new(dcbv1.Order).ProtoReflect().Descriptor()),
	} {
		t.Run(name, func(t *testing.T) {
			clone := codec.Clone(original)
			require.True(t, proto.Equal(original, clone), "got %v, want %v", clone, original)
		})
	}
}

func TestChangingACloneLeavesTheOriginal(t *testing.T) {
	t.Run("a map of scalars, and unknown fields", func(t *testing.T) {
		original := orderWithUnknownField()
		clone := codec.Clone(original).(*dcbv1.Order)
		clone.Prices["tea"] = 4
		clone.ProtoReflect().GetUnknown()[1] = 2
		require.True(t, proto.Equal(orderWithUnknownField(), original), "the original is now %v", original)
	})

	t.Run("a map of messages", func(t *testing.T) {
		original := &dcbv1.Product{Replaced: map[int32]*timestamppb.Timestamp{1: {Seconds: 1}}}
		codec.Clone(original).(*dcbv1.Product).Replaced[1].Seconds = 2
		require.EqualValues(t, 1, original.Replaced[1].Seconds)
	})
}
