package aggregates_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/typepb"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// withField returns a message with a field that its schema lacks.
func withField[M proto.Message](m M, number protowire.Number) M {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), 90))
	return m
}

// codecOf returns a codec whose commands, events and state all have the type of m.
func codecOf(m proto.Message) aggregates.Protobuf {
	registry := aggregates.NewRegistry(aggregates.Current(m))
	return aggregates.Protobuf{Commands: registry, Events: registry, State: m}
}

func decodeAsEvent(t *testing.T, m proto.Message) (any, error) {
	data, err := proto.Marshal(m)
	require.NoError(t, err)
	return codecOf(m).DecodeEvent(&event.Envelope{
		Type: codec.Name(m), ContentType: codec.ContentTypeProtobuf,
		Data: data,
	})
}

func TestAMessageThatIsKnownOnlyInPartIsRefused(t *testing.T) {
	inOneof := structpb.NewListValue(withField(&structpb.ListValue{}, 77))
	for unknown, m := range map[string]proto.Message{
		"field 77 of order.v1.OrderPaid": withField(&orderv1.OrderPaid{}, 77),
		"field 77 of order.v1.LineItem": &orderv1.OrderPlaced{Lines: []*orderv1.LineItem{
			{},
			withField(&orderv1.LineItem{}, 77),
		}},
		"field 77 of google.protobuf.ListValue": &structpb.Struct{Fields: map[string]*structpb.Value{"key": inOneof}},
		"value 77 of google.protobuf.Syntax":    &typepb.Type{Syntax: 77},
	} {
		t.Run(unknown, func(t *testing.T) {
			assert.Equal(t, unknown, codec.UnknownField(m), "as a command")

			_, err := decodeAsEvent(t, m)
			assert.ErrorIs(t, err, wire.ErrUnknownField, "as an event")
			assert.ErrorContains(t, err, unknown)

			data, err := proto.Marshal(m)
			require.NoError(t, err)
			_, err = codecOf(m).DecodeState(data)
			assert.ErrorIs(t, err, wire.ErrUnknownField, "as a state")
		})
	}
}

// All consumers would wait at such an event forever.
func TestAnUndeclaredEnumValueIsNeverRecorded(t *testing.T) {
	m := &typepb.Type{Syntax: 77}
	_, err := codecOf(m).DecodeCommand(codec.Name(m), codec.ContentTypeJSON, []byte(`{"syntax": 77}`))
	assert.ErrorIs(t, err, event.ErrMalformed)

	_, _, _, err = codecOf(m).EncodeEvent(nil, m)
	assert.ErrorIs(t, err, event.ErrInvalid)

	_, err = codecOf(m).EncodeState(nil, m)
	assert.ErrorIs(t, err, event.ErrInvalid)
}

func TestReservedAndIgnoredFieldsAreDiscarded(t *testing.T) {
	require.NoError(t, codec.IgnoreFields([]string{"order.v1.OrderPaid:78"}))
	for name, m := range map[string]proto.Message{
		"reserved": withField(&descriptorpb.FileOptions{}, 38),
		"ignored":  withField(&orderv1.OrderPaid{}, 78),
	} {
		t.Run(name, func(t *testing.T) {
			body, err := decodeAsEvent(t, m)
			require.NoError(t, err)
			assert.Zero(t, proto.Size(body.(proto.Message)))
		})
	}
}

func TestAMistypedFieldIsNotIgnored(t *testing.T) {
	assert.ErrorContains(t, codec.IgnoreFields([]string{"order.v1.OrderPaid.kept"}), "a type and a number")
	assert.ErrorContains(t, codec.IgnoreFields([]string{"order.v1.OrderPayed:3"}), "no message or enum")
}
