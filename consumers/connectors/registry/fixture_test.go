package registry_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// fixture is a registry in memory, with a client that only reads.
type fixture struct {
	t      *testing.T
	server *srfake.Registry
	client *serde.Client
}

func newFixture(t *testing.T) *fixture {
	server := srfake.New()
	t.Cleanup(server.Close)
	client, err := serde.NewClient(serde.Config{URL: server.URL()})
	require.NoError(t, err)
	return &fixture{t: t, server: server, client: client}
}

// register returns the framing for a new version of a subject, without the indexes of protobuf.
func (f *fixture) register(subject string, kind sr.SchemaType, text string, references ...sr.SchemaReference) []byte {
	f.t.Helper()
	id, _, err := f.server.RegisterSchema(subject, sr.Schema{Schema: text, Type: kind, References: references})
	require.NoError(f.t, err)
	return []byte{0, 0, 0, 0, byte(id)}
}

func codecOf[V any](t *testing.T, format registry.Format[V]) serde.Codec {
	t.Helper()
	codec, err := serde.Format(format).Codec()
	require.NoError(t, err)
	return codec
}

// decode decodes a record whose value consists of the parts.
func decode[V any](f *fixture, format registry.Format[V], parts ...[]byte) (*V, error) {
	f.t.Helper()
	value := new(V)
	record := &kgo.Record{Value: slices.Concat(parts...)}
	return value, f.client.Decode(f.t.Context(), codecOf(f.t, format), record, value)
}

// scan is the value of the formats in Avro and JSON.
type scan struct {
	Parcel string `avro:"parcel" json:"parcel"`
	Depot  string `avro:"depot" json:"depot"`
	Grams  int64  `avro:"grams" json:"grams"`
}

const (
	avroScanFields = `{"name": "parcel", "type": "string"}, {"name": "depot", "type": "string"},
		{"name": "grams", "type": "long", "default": -1}`
	jsonScanSchema = `{"type": "object", "required": ["parcel", "depot"], "properties": {
		"parcel": {"type": "string", "maxLength": 20}, "depot": {"type": "string"}, "grams": {"type": "integer"}}}`
	validUUID = "0b9f6c1e-7a52-4d0e-9c3B-5f1d2e8a4b76"
	// secret stands for personal data.
	secret = "Ada Lovelace, 12 St James Square"
)

func avroRecord(name, fields string) string {
	return fmt.Sprintf(`{"type": "record", "name": %q, "fields": [%s]}`, name, fields)
}
