package registry

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// ProtobufCodecOf returns the codec for the type of a message, which need not be generated.
func ProtobufCodecOf(empty proto.Message) serde.Codec { return &protobufCodec{empty: empty} }
