package registry_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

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
