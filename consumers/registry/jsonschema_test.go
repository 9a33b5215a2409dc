package registry_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/registry"
	"github.com/cqrsflow/cqrsflow/consumers/registry/jsonschema"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/serde"
)

func TestJSONRejectsWrongBodies(t *testing.T) {
	f := newFixture(t)
	framing := f.register("s", sr.TypeJSON, `{}`)
	format := jsonschema.Format[scan](jsonScanSchema)
	const valid = `"parcel": "p-1", "depot": "Kiel"`
	for want, body := range map[string]string{
		"#/properties/parcel/maxLength": `{"parcel": "` + secret + `", "depot": "Kiel"}`,
		"#/type":                        `null`,
		"invalid JSON":                  `{"parcel": "` + secret,
		"duplicate member":              `{` + valid + `, "Ada": 1, "Ada": 2}`,
		"not one JSON value":            `{` + valid + `} {}`,
		"too many digits":               `{` + valid + `, "grams": 1e999999}`,
		"more than 100 levels":          strings.Repeat("[", 5000),
		"does not fit the Go type":      `{` + valid + `, "grams": 1815121018151210181512101815}`,
	} {
		t.Run(want, func(t *testing.T) {
			_, err := decode(f, format, framing, []byte(body))
			require.ErrorIs(t, err, event.ErrMalformed)
			require.ErrorContains(t, err, want)
			require.NotRegexp(t, "Ada|1815", err.Error())
		})
	}
}

func TestJSONValidatesWhatItEncodes(t *testing.T) {
	_, err := codecOf(t, jsonschema.Format[scan](jsonScanSchema)).Encode(&scan{Parcel: secret})
	require.EqualError(t, err, "the body violates #/properties/parcel/maxLength of the schema")
}

func TestJSONSchemaLoadsNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "schema.json")
	require.NoError(t, os.WriteFile(path, []byte(`{}`), 0o600))

	_, err := serde.Format(jsonschema.Format[scan](`{"$ref": "file://` + filepath.ToSlash(path) + `"}`)).Codec()
	require.ErrorIs(t, err, event.ErrConfig)
}

func TestJSONFindsItsVersion(t *testing.T) {
	f := newFixture(t)
	want := f.register("s", sr.TypeJSON, `{"required":["a"],"type":"object"}`)
	f.register("s", sr.TypeJSON, `{"required":["a","b"],"type":"object"}`)

	format := jsonschema.Format[any](`{"type": "object", "required": ["a"]}`)
	got, err := f.client.Framing(t.Context(), codecOf(t, format), "s")
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestJSONReadsAWholeNumberAsAnInteger(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	body := []byte(`{"parcel": "p-1", "depot": "Kiel", "grams": 3.0}`)
	got, err := decode(f, jsonschema.Format[scan](jsonScanSchema), f.register("s", sr.TypeJSON, `{}`), body)
	require.NoError(t, err)
	require.EqualValues(t, 3, got.Grams)
}

func TestJSONPublishesNoInvalidString(t *testing.T) {
	t.Parallel()
	codec := codecOf(t, jsonschema.Format[scan](`{"$schema": "https://json-schema.org/draft/2020-12/schema",
		"properties": {"parcel": {"type": "string", "format": "uuid"}}}`))

	_, err := codec.Encode(&scan{Parcel: "not-a-uuid"})
	require.ErrorContains(t, err, "#/properties/parcel/format")

	_, err = codec.Encode(&scan{Parcel: validUUID, Depot: "K\xf6ln"})
	require.ErrorContains(t, err, "invalid UTF-8")
}

func TestJSONRecognizesAnotherTitle(t *testing.T) {
	t.Parallel()
	for writer, want := range map[string]error{
		`{"title": "Removed"}`:                registry.ErrOtherType,
		`{"title": "Added"}`:                  nil,
		`{}`:                                  nil,
		`{"title": "Changes", "oneOf": [{}]}`: nil,
	} {
		_, err := codecOf(t, jsonschema.Format[any](`{"title": "Added"}`)).Decoder(serde.Schema{Text: writer})
		require.ErrorIs(t, err, want, writer)
	}
}

func TestJSONComparesTheUnitsOfKafkaConnect(t *testing.T) {
	t.Parallel()
	writer := serde.Schema{Text: `{"properties": {"after": {"$ref": "#/definitions/Row"}}, "definitions": {"Row": {
		"properties": {
			"time": {"oneOf": [{"type": "null"}, {"type": "integer", "connect.type": "int64", "title": "Micros"}]},
			"count": {"type": "integer", "title": "The number of parcels"},
			"parent": {"$ref": "#/definitions/Row"}}}}}`}
	compare := func(properties string) error {
		format := jsonschema.Format[any](`{"properties": {"after": {"properties": {` + properties + `}}}}`)
		_, err := codecOf(t, format).Decoder(writer)
		return err
	}

	const want = `/after/time has the unit "Micros"`
	require.ErrorContains(t, compare(`"time": {"type": "integer", "title": "Millis"}`), want)
	require.ErrorContains(t, compare(`"time": {"type": ["integer", "null"]}`), want)
	require.NoError(t, compare(`"time": {"type": "integer", "title": "Micros"}`))
	require.NoError(t, compare(`"count": {"type": "integer"}`))
}
