package registry_test

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// The file python.json contains records of Confluent's Python client, and the responses of Apicurio Registry for their
// schemas. It is the output of integration/testdata/registry/client.py.
func TestRecordsOfThePythonClient(t *testing.T) {
	var golden struct {
		Records   map[string]struct{ Value []byte }
		Responses map[string]json.RawMessage
	}
	text, err := os.ReadFile("testdata/python.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &golden))

	f := newFixture(t)
	f.server.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		response, exists := golden.Responses[r.URL.Path]
		if !exists {
			w.WriteHeader(http.StatusNotFound)
		}

		w.Write(response)
		return true
	})
	inAvro := avro.Format[scan](avroRecord("Scan", avroScanFields))
	inJSON := jsonschema.Format[scan](jsonScanSchema)
	inProtobuf := registry.Protobuf[depotv1.Arrival]()

	for key, tc := range map[string]struct {
		format registry.Format[scan]
		grams  int64
	}{
		"avro-first":     {inAvro, 1200}, // an int is promoted
		"avro-evolved":   {inAvro, -1},   // one field is new, one is removed, and the order has changed
		"avro-referring": {inAvro, -1},
		"json-evolved":   {inJSON, 0},
	} {
		t.Run(key, func(t *testing.T) {
			got, err := decode(f, tc.format, golden.Records[key].Value)
			require.NoError(t, err)
			require.Equal(t, &scan{Parcel: key, Depot: "Kiel", Grams: tc.grams}, got)
		})
	}

	for _, tc := range []struct {
		key    string
		format registry.Format[scan]
		want   string
	}{
		{"avro-incompatible", inAvro, "incompatible at depot"},
		{"json-incompatible", inJSON, "it lacks depot"},
		{"json-evolved", inAvro, "the schema is JSON, but the format is AVRO"},
	} {
		t.Run(tc.want, func(t *testing.T) {
			_, err := decode(f, tc.format, golden.Records[tc.key].Value)
			require.ErrorIs(t, err, event.ErrMalformed)
			require.ErrorContains(t, err, tc.want)
		})
	}

	t.Run("protobuf-evolved", func(t *testing.T) {
		got, err := decode(f, inProtobuf, golden.Records["protobuf-evolved"].Value)
		require.NoError(t, err)
		require.Equal(t, "Kiel", got.Depot)
	})

	t.Run("protobuf-other", func(t *testing.T) {
		_, err := decode(f, inProtobuf, golden.Records["protobuf-other"].Value)
		require.ErrorIs(t, err, event.ErrMalformed)
		require.ErrorIs(t, err, registry.ErrOtherType)
	})
}
