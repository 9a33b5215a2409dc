package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

func withUnknown[M proto.Message](m M, numbers ...protowire.Number) M {
	var fields []byte
	for _, number := range numbers {
		fields = protowire.AppendTag(fields, number, protowire.VarintType)
		fields = protowire.AppendVarint(fields, 1)
	}

	m.ProtoReflect().SetUnknown(fields)
	return m
}

func TestUnknownField(t *testing.T) {
	const reservedInFileOptions = 38
	for name, c := range map[string]struct {
		message proto.Message
		want    string
	}{
		"none":       {&orderv1.PlaceOrder{Customer: "ada"}, ""},
		"at the top": {withUnknown(&orderv1.PlaceOrder{}, 99), "field 99 of order.v1.PlaceOrder"},
		"in a list": {
			&orderv1.PlaceOrder{Lines: []*orderv1.Line{withUnknown(&orderv1.Line{}, 99), {}}},
			"field 99 of order.v1.Line",
		},
		"in a map": {
			&structpb.Struct{Fields: map[string]*structpb.Value{"a": withUnknown(&structpb.Value{}, 99)}},
			"field 99 of google.protobuf.Value",
		},
		"reserved": {withUnknown(&descriptorpb.FileOptions{}, reservedInFileOptions), ""},
		"after a reserved field": {
			withUnknown(&descriptorpb.FileOptions{}, reservedInFileOptions, 99),
			"field 99 of google.protobuf.FileOptions",
		},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, codec.UnknownField(c.message)) })
	}
}

func TestMarshalKnown(t *testing.T) {
	want, err := codec.Marshal(&orderv1.PlaceOrder{Lines: []*orderv1.Line{{Sku: "a"}}})
	require.NoError(t, err)
	line := withUnknown(&orderv1.Line{Sku: "a"}, 99)

	got, err := codec.MarshalKnown(&orderv1.PlaceOrder{Lines: []*orderv1.Line{line}})

	require.NoError(t, err)
	require.Equal(t, want, got)
	require.NotEmpty(t, line.ProtoReflect().GetUnknown(), "the argument must not change")
}
