package registry_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// generatedPair is a record of Confluent's Python client with a random schema, and a reader's schema that was derived
// from that schema by random changes.
type generatedPair struct {
	Name           string
	Type           sr.SchemaType
	Writer, Reader string
	// Body is the record's value after the ID of its schema.
	Body []byte
	// Want is the value as Python encodes it with the reader's schema. It is nil if the reader must refuse the record.
	Want []byte
}

// The file pairs.jsonl is the output of integration/testdata/registry/pairs.py, which can also generate other pairs.
func TestGeneratedPairsOfSchemas(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/pairs.jsonl")
	require.NoError(t, err)

	for line := range strings.Lines(string(text)) {
		var pair generatedPair
		require.NoError(t, json.Unmarshal([]byte(line), &pair))
		t.Run(pair.Name, func(t *testing.T) {
			t.Parallel()
			if pair.Type == sr.TypeAvro {
				checkAvroPair(t, pair)
			} else {
				checkProtobufPair(t, pair)
			}
		})
	}
}

// read decodes the pair's record, and reports whether there is a value to compare.
func (p generatedPair) read(t *testing.T, codec serde.Codec, target any) bool {
	f := newFixture(t)
	record := &kgo.Record{Value: append(f.register("s", p.Type, p.Writer), p.Body...)}
	err := f.client.Decode(t.Context(), codec, record, target)
	if p.Want != nil {
		require.NoError(t, err)
		return true
	}

	require.ErrorIs(t, err, event.ErrMalformed)
	require.NotErrorIs(t, err, registry.ErrOtherType)
	return false
}

func checkAvroPair(t *testing.T, pair generatedPair) {
	codec := codecOf(t, avro.Format[any](pair.Reader))
	var value any
	if pair.read(t, codec, &value) {
		published, err := codec.Encode(&value)
		require.NoError(t, err)
		require.Equal(t, pair.Want, published)
	}
}

func checkProtobufPair(t *testing.T, pair generatedPair) {
	var descriptor descriptorpb.FileDescriptorProto
	require.NoError(t, protojson.Unmarshal([]byte(pair.Reader), &descriptor))
	file, err := protodesc.NewFile(&descriptor, nil)
	require.NoError(t, err)

	message := file.Messages().ByName("Outer").Messages().ByName("Root")
	got, want := dynamicpb.NewMessage(message), dynamicpb.NewMessage(message)
	if pair.read(t, registry.ProtobufCodecOf(got), got) {
		require.NoError(t, proto.Unmarshal(pair.Want, want))
		require.JSONEq(t, protojson.Format(want), protojson.Format(got))
	}
}
