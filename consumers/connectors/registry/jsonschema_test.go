package registry_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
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
		`{"title": "Removed"}`: registry.ErrOtherType,
		`{"title": "Added"}`:   nil,
		`{}`:                   nil,
		`{"$ref": "#/$defs/a", "$defs": {"a": {"title": "Removed"}}}`:                      registry.ErrOtherType,
		`{"allOf": [{"title": "Removed"}]}`:                                                registry.ErrOtherType,
		`{"$id": "urn:a", "$ref": "urn:a#/$defs/a", "$defs": {"a": {"title": "Removed"}}}`: registry.ErrOtherType,
		`{"$ref": "#"}`:                       nil,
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

func TestJSONNeedsTheSameUnitInBothSchemas(t *testing.T) {
	t.Parallel()
	const (
		millis = `{"type": "integer", "title": "io.debezium.time.Timestamp"}`
		micros = `{"type": "integer", "title": "io.debezium.time.MicroTimestamp", "connect.type": "int64"}`
		plain  = `{"type": "integer", "connect.type": "int64"}`
	)
	with := func(time string) string { return `{"properties": {"time": ` + time + `}}` }
	references := []serde.Reference{
		{Name: "micros.json", Text: micros},
		{Name: "types.json", Text: `{"$defs": {"a": {"$ref": "#/$defs/b"}, "b": ` + micros + `}}`},
	}
	compare := func(t *testing.T, writer, reader string) error {
		_, err := codecOf(t, jsonschema.Format[any](reader)).Decoder(serde.Schema{Text: writer, References: references})
		return err
	}

	for name, tc := range map[string]struct{ writer, reader string }{
		"in a reference":           {with(`{"$ref": "micros.json"}`), with(millis)},
		"in a part of a reference": {with(`{"$ref": "./types.json#/$defs/a"}`), with(plain)},
		"only in the reader":       {with(plain), with(millis)},
		"an undeclared number":     {with(`{}`), with(millis)},
		"in one alternative":       {`{"oneOf": [` + with(micros) + `,` + with(millis) + `]}`, with(millis)},
		"in the writer's map":      {`{"additionalProperties": ` + micros + `}`, with(millis)},
		"in the reader's map":      {with(micros), `{"additionalProperties": ` + millis + `}`},
		"in an array":              {`{"items": ` + micros + `}`, `{"items": ` + millis + `}`},
	} {
		t.Run("refused/"+name, func(t *testing.T) {
			t.Parallel()
			require.ErrorContains(t, compare(t, tc.writer, tc.reader), "has the unit")
		})
	}

	recursive := `{"properties": {"time": ` + millis + `, "parent": {"$ref": "#"}}}`
	for name, tc := range map[string]struct{ writer, reader string }{
		"the same unit in a reference": {with(`{"$ref": "micros.json"}`), with(micros)},
		"a description":                {with(plain), with(`{"type": "integer", "title": "The time"}`)},
		"a member that is missing":     {`{"properties": {"other": {}}}`, with(millis)},
		"a recursive schema":           {recursive, recursive},
	} {
		t.Run("accepted/"+name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, compare(t, tc.writer, tc.reader))
		})
	}
}

func TestJSONNeedsANameForEachField(t *testing.T) {
	t.Parallel()
	type untagged struct{ Amount int64 }
	type nested struct {
		Lines map[string][]*untagged `json:"lines"`
	}
	type embedding struct{ *untagged }
	type tagged struct {
		scan
		Time    time.Time `json:"time"`
		Parent  *tagged   `json:"parent,omitempty"`
		Ignored untagged  `json:"-"`
	}

	for name, format := range map[string]serde.Format{
		"direct":   serde.Format(jsonschema.Format[untagged](`{}`)),
		"nested":   serde.Format(jsonschema.Format[nested](`{}`)),
		"embedded": serde.Format(jsonschema.Format[embedding](`{}`)),
	} {
		_, err := format.Codec()
		require.ErrorContains(t, err, "the field Amount of registry_test.untagged has no name", name)
	}

	_, err := serde.Format(jsonschema.Format[tagged](`{}`)).Codec()
	require.NoError(t, err)
}

const (
	jsonMicros = `{"type": "integer", "title": "io.debezium.time.MicroTimestamp"}`
	jsonMillis = `{"type": "integer", "title": "io.debezium.time.Timestamp"}`
)

// compareJSON returns the error for all records of a writer, whose member "a" is read into a V.
func compareJSON[V any](t *testing.T, writer, reader string) error {
	t.Helper()
	references := []serde.Reference{{Name: "micros.json", Text: jsonMicros}}
	codec := codecOf(t, jsonschema.Format[holder[V]](reader))
	_, err := codec.Decoder(serde.Schema{Text: writer, References: references})
	return err
}

func jsonMember(schema string) string { return `{"properties": {"a": ` + schema + `}}` }

func TestJSONFindsAUnitWhereverItIsDeclared(t *testing.T) {
	t.Parallel()
	referring := func(reference, definition string) string {
		return `{"$id": "http://a/b", "properties": {"a": {"$ref": "` + reference + `"}},
			"$defs": {` + definition + `}}`
	}
	microsWith := func(keyword string) string { return `"t": {` + keyword + `, ` + jsonMicros[1:] }
	for name, writer := range map[string]string{
		"the $id of the root":     referring("http://a/b#/$defs/t", `"t": `+jsonMicros),
		"a relative $id":          referring("http://a/c", microsWith(`"$id": "c"`)),
		"an anchor of draft 4":    referring("#t", microsWith(`"id": "#t"`)),
		"an anchor of draft 7":    referring("#t", microsWith(`"$id": "#t"`)),
		"an $anchor":              referring("b#t", microsWith(`"$anchor": "t"`)),
		"an escaped pointer":      referring("#/$defs/a~1b%20c", `"a/b c": `+jsonMicros),
		"a pointer into an array": referring("#/$defs/t/oneOf/0", `"t": {"oneOf": [`+jsonMicros+`]}`),
		"a reference beside $id":  referring("micros.json", ""),
		"a pattern":               `{"patternProperties": {"^a": ` + jsonMicros + `, "^b": ` + jsonMillis + `}}`,
		"a condition":             `{"if": {}, "then": ` + jsonMember(jsonMicros) + `}`,
		"a title around the type": jsonMember(
			`{"title": "io.debezium.time.MicroTimestamp", "oneOf": [{"type": "null"}, {"type": "integer"}]}`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, compareJSON[int64](t, writer, jsonMember(jsonMicros)))
			require.ErrorContains(t, compareJSON[int64](t, writer, jsonMember(`{"type": "integer"}`)), "has the unit")
		})
	}
}

func TestJSONRefusesAnUnknownReferenceThatItReads(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{
		`{"$ref": "unknown.json"}`, jsonMember(`{"$ref": "#missing"}`), jsonMember(`{"$dynamicRef": "#t"}`),
	} {
		require.ErrorContains(t, compareJSON[int64](t, writer, `{}`), "cannot be resolved", writer)
	}

	require.NoError(t, compareJSON[int64](t, `{"properties": {"b": {"$ref": "unknown.json"}}}`, `{}`))
	require.NoError(t, compareJSON[string](t, jsonMember(`{"$ref": "unknown.json"}`), `{}`))
}

func TestJSONChecksTheUnitOfAnUndeclaredField(t *testing.T) {
	t.Parallel()
	type embedding struct{ holder[*int64] }
	writer, nested := jsonMember(jsonMicros), jsonMember(jsonMember(jsonMicros))
	for name, err := range map[string]error{
		"only required":       compareJSON[int64](t, writer, `{"required": ["a"]}`),
		"without a type":      compareJSON[int64](t, writer, jsonMember(`{}`)),
		"in another case":     compareJSON[int64](t, `{"properties": {"A": `+jsonMicros+`}}`, `{}`),
		"in the writer's map": compareJSON[int64](t, `{"additionalProperties": `+jsonMicros+`}`, `{}`),
		"embedded":            compareJSON[embedding](t, nested, `{}`),
		"in a map":            compareJSON[map[string]int64](t, nested, `{}`),
		"in a slice":          compareJSON[[]int64](t, jsonMember(`{"prefixItems": [`+jsonMicros+`]}`), `{}`),
	} {
		require.ErrorContains(t, err, "has the unit", name)
	}

	require.NoError(t, compareJSON[int64](t, jsonMember(`{"type": "integer"}`), `{}`))
	require.NoError(t, compareJSON[scan](t, nested, `{}`), "the struct lacks the member")
}

func TestJSONDoesNotSkipATypeThatExtendsAnother(t *testing.T) {
	t.Parallel()
	const reader = `{"title": "Added"}`
	err := compareJSON[int64](t, `{"allOf": [{"title": "Base"}, {"required": ["a"]}]}`, reader)
	require.ErrorContains(t, err, `extends "Base"`)
	require.NotErrorIs(t, err, registry.ErrOtherType)

	require.NoError(t, compareJSON[int64](t, `{"allOf": [{"title": "Base"}, {"title": "Added"}]}`, reader))
}

func TestJSONRefusesADuration(t *testing.T) {
	t.Parallel()
	_, err := serde.Format(jsonschema.Format[holder[[]*time.Duration]](`{}`)).Codec()
	require.ErrorContains(t, err, "in A: a time.Duration")
}
