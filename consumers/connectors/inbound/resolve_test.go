package inbound

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// The processor refuses unknown fields, which a handler can copy with a message of the foreign record.
func TestACommandOmitsUnknownFields(t *testing.T) {
	body := &orderv1.AnnotateOrder{}
	body.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1))
	orders := targets{codec.Name(body): {Name: "order"}}

	command, err := orders.encode(Command[proto.Message]{Stream: "o-1", Body: body})

	require.NoError(t, err)
	require.Empty(t, command.Body)
}
