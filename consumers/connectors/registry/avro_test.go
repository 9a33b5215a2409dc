package registry_test

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

func avroLong(n int64) []byte { return binary.AppendVarint(nil, n) }

func avroString(text string) []byte { return append(avroLong(int64(len(text))), text...) }

func avroField(kind string) string { return avroRecord("Scan", `{"name": "a", "type": `+kind+`}`) }

const (
	millis = `{"type": "long", "logicalType": "timestamp-millis"}`
	micros = `{"type": "long", "logicalType": "timestamp-micros"}`
)

func TestAvroRejectsIncompatibleSchemas(t *testing.T) {
	const oneSymbol = `{"type": "enum", "name": "E", "symbols": ["A"]}`
	const twoSymbols = `{"type": "enum", "name": "E", "symbols": ["A", "B"]}`
	for want, tc := range map[string]struct{ writer, reader string }{
		"has no default":        {avroRecord("Scan", ""), avroField(`"long"`)},
		"incompatible types":    {avroField(`"long"`), avroField(`"int"`)},
		"enum symbol":           {avroField(twoSymbols), avroField(oneSymbol)},
		"type timestamp-micros": {avroField(micros), avroField(`["null", ` + millis + `]`)},
		"the schema is invalid": {avroField(`"Undefined"`), avroField(`"long"`)},
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			_, err := decode(f, avro.Format[any](tc.reader), f.register("s", sr.TypeAvro, tc.writer), avroLong(0))
			require.ErrorIs(t, err, event.ErrMalformed)
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, registry.ErrOtherType, "a handler may skip such records")
		})
	}
}

func TestAvroComparesLogicalTypes(t *testing.T) {
	const decimal = `{"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}`
	const uuid = `{"type": "string", "logicalType": "uuid"}`
	connect := func(name string) string { return `{"type": "long", "connect.name": "` + name + `"}` }
	const connectMillis = `{"type": "long", "logicalType": "timestamp-millis", "connect.name": "Timestamp"}`
	const cents = `{"type": "bytes", "connect.name": "Decimal", "connect.parameters": {"scale": "2"}}`
	const fixed = `{"type": "fixed", "name": "F", "size": 8}`
	custom := func(name string) string { return `{"type": "long", "logicalType": "` + name + `"}` }
	array := func(items string) string { return `{"type": "array", "items": ` + items + `}` }
	records := func(first, second string) string {
		return "[" + avroRecord("A", `{"name": "n", "type": `+first+`}`) + "," +
			avroRecord("B", `{"name": "n", "type": `+second+`}`) + "]"
	}

	for name, tc := range map[string]struct {
		writer, reader string
		isRead         bool
	}{
		"a string as a decimal":            {`"string"`, decimal, false},
		"bytes as an optional decimal":     {`"bytes"`, `["null", ` + decimal + `]`, false},
		"a decimal as a string":            {decimal, `"string"`, false},
		"an int as a timestamp":            {`"int"`, `["null", ` + millis + `]`, false},
		"a timestamp as a long":            {micros, `"long"`, false},
		"one branch of the writer":         {`[` + decimal + `, "string"]`, decimal, false},
		"the items of an array":            {array(`"long"`), array(millis), false},
		"records with swapped types":       {records(millis, `"long"`), records(`"long"`, millis), false},
		"records with the same types":      {records(millis, `"long"`), records(millis, `"long"`), true},
		"a string with a branch for it":    {`"string"`, `[` + decimal + `, "string"]`, true},
		"an unknown logical type":          {`{"type": "long", "logicalType": "account"}`, `"long"`, true},
		"the same type on the field":       {`"long", "logicalType": "timestamp-millis"`, millis, true},
		"another type on the field":        {`"long", "logicalType": "timestamp-micros"`, millis, false},
		"another scale":                    {strings.Replace(decimal, `"scale": 2`, `"scale": 3`, 1), decimal, false},
		"two unknown logical types":        {custom("seconds"), custom("minutes"), false},
		"another connect.name":             {connect("MicroTimestamp"), connect("Timestamp"), false},
		"a connect.name as a long":         {connect("MicroTimestamp"), `["null", "long"]`, false},
		"another scale in Connect":         {strings.Replace(cents, `"2"`, `"3"`, 1), cents, false},
		"the same connect.name":            {connect("MicroTimestamp"), connect("MicroTimestamp"), true},
		"a connect.name and the same type": {connectMillis, millis, true},
		"the connect.name of a string":     {`{"type": "string", "connect.name": "Json"}`, `"string"`, true},
		"a type beside a union":            {`["long"], "logicalType": "timestamp-micros"`, `"long"`, false},
		"a type beside a fixed":            {fixed + `, "logicalType": "decimal", "precision": 4`, fixed, false},
		"a UUID as a string":               {uuid, `"string"`, true},
		"a timestamp as an optional value": {millis, `["null", ` + millis + `]`, true},
	} {
		t.Run(name, func(t *testing.T) {
			reader := codecOf(t, avro.Format[any](avroField(tc.reader)))
			_, err := reader.Decoder(serde.Schema{Text: avroField(tc.writer)})
			if tc.isRead {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "but the writer's field has")
			}
		})
	}
}

func TestAvroFindsAMistypedTag(t *testing.T) {
	type mistyped struct {
		IBAN string `avro:"ibna"`
	}
	type outer struct {
		A *mistyped `avro:"a"`
	}

	account := avroRecord("Account", `{"name": "iban", "type": "string"}`)
	_, err := serde.Format(avro.Format[mistyped](account)).Codec()
	require.ErrorContains(t, err, "missing field iban")

	_, err = serde.Format(avro.Format[outer](avroField(`["null", ` + account + `]`))).Codec()
	require.ErrorContains(t, err, "missing field iban")

	_, err = codecOf(t, avro.Format[any](account)).Encode(&mistyped{})
	require.ErrorContains(t, err, "missing field iban")
}

func TestAvroRecognizesAnotherRecord(t *testing.T) {
	f := newFixture(t)
	framing := f.register("s", sr.TypeAvro, avroRecord("Loss", `{"name": "a", "type": "long"}`))
	_, err := decode(f, avro.Format[any](avroField(`"long"`)), framing, avroLong(1))
	require.ErrorIs(t, err, registry.ErrOtherType)
}

func TestAvroRejectsWrongBodies(t *testing.T) {
	const huge = 1 << 50
	for name, tc := range map[string]struct {
		kind string
		body []byte
	}{
		"truncated":           {`"string"`, avroString(secret)[:10]},
		"trailing bytes":      {`"long"`, append(avroLong(1), secret...)},
		"huge string":         {`"string"`, avroLong(huge)},
		"huge array":          {`{"type": "array", "items": "long"}`, avroLong(huge)},
		"huge array of nulls": {`{"type": "array", "items": "null"}`, append(avroLong(huge), 0)},
		"huge map":            {`{"type": "map", "values": "long"}`, avroLong(huge)},
		"unknown branch":      {`["null", "long"]`, avroLong(7)},
		"deep recursion":      {`["null", "Scan"]`, append(slices.Repeat(avroLong(1), 100_000), 0)},
	} {
		// A field that the reader lacks is skipped by other code.
		for action, reader := range map[string]string{"read": avroField(tc.kind), "skipped": avroRecord("Scan", "")} {
			t.Run(name+" is "+action, func(t *testing.T) {
				f := newFixture(t)
				_, err := decode(f, avro.Format[any](reader), f.register("s", sr.TypeAvro, avroField(tc.kind)), tc.body)
				require.ErrorIs(t, err, event.ErrMalformed)
				require.NotContains(t, err.Error(), "Ada")
			})
		}
	}
}

func TestAvroErrorsQuoteNoValue(t *testing.T) {
	type value struct {
		A map[string]int8 `avro:"a"`
	}
	type symbol struct {
		A string `avro:"a"`
	}

	t.Run("decode", func(t *testing.T) {
		f := newFixture(t)
		schema := avroField(`{"type": "map", "values": "long"}`)
		_, err := decode(f, avro.Format[value](schema), f.register("s", sr.TypeAvro, schema),
			avroLong(1), avroString(secret), avroLong(18151210), avroLong(0))
		require.ErrorContains(t, err, "at the field a")
		require.NotRegexp(t, "Ada|18151210", err.Error())
	})

	t.Run("encode", func(t *testing.T) {
		format := avro.Format[symbol](avroField(`{"type": "enum", "name": "E", "symbols": ["A"]}`))
		_, err := codecOf(t, format).Encode(&symbol{A: secret})
		require.ErrorContains(t, err, "at the field a")
		require.NotContains(t, err.Error(), "Ada")
	})
}

func TestAvroFindsItsVersion(t *testing.T) {
	f := newFixture(t)
	f.register("place", sr.TypeAvro, avroRecord("Place", `{"name": "time", "type": `+millis+`}`))
	want := f.register("s", sr.TypeAvro, avroField(`"Place"`),
		sr.SchemaReference{Name: "Place", Subject: "place", Version: 1})
	f.register("s", sr.TypeAvro, avroField(avroRecord("Place", `{"name": "time", "type": `+micros+`}`)))
	f.register("s", sr.TypeAvro, avroField(`"long"`))

	own := avroField(avroRecord("Place", `{"name": "time", "doc": "In UTC.", "type": `+millis+`}`))
	got, err := f.client.Framing(t.Context(), codecOf(t, avro.Format[any](own)), "s")
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestAvroComparesUnitsInRecursiveTypes(t *testing.T) {
	t.Parallel()
	list := func(name, time, next string) string {
		return avroRecord(name, `{"name": "time", "type": `+time+`}, {"name": "next", "type": ["null", `+next+`]}`)
	}

	// Only the second element of the writer's list has another unit.
	writer := list("Scan", millis, list("old.Scan", micros, `"old.Scan"`))
	_, err := codecOf(t, avro.Format[any](list("Scan", millis, `"Scan"`))).Decoder(serde.Schema{Text: writer})
	require.ErrorContains(t, err, "next.time has the logical type timestamp-millis")
}

func TestAvroIgnoresFlawsOfTheWriter(t *testing.T) {
	t.Parallel()
	const parcel = `{"name": "parcel", "type": "string"}`
	const place = `{"type": "fixed", "name": "Place", "size": 0}`
	withField := func(attributes string) string { return avroRecord("Scan", parcel+`, {`+attributes+`}`) }
	for name, writer := range map[string]string{
		"a namespace with a hyphen": `{"type": "record", "name": "Scan", "namespace": "my-db.shop", "fields": [` +
			parcel + `, {"name": "b", "type": ` + place + `}, {"name": "c", "type": ["null", "my-db.shop.Place"]}]}`,
		"a field name with a space": withField(`"name": "unit price", "type": "long"`),
		"an invalid default":        withField(`"name": "b", "type": "long", "default": null`),
		"an invalid order":          withField(`"name": "b", "type": "long", "order": "up"`),
		"an alias that collides":    withField(`"name": "b", "type": "long", "aliases": ["parcel"]`),
		"an invalid decimal":        withField(`"name": "b", "type": {"type": "bytes", "logicalType": "decimal"}`),
		"an invalid enum": withField(
			`"name": "b", "type": {"type": "enum", "name": "E", "symbols": ["in-transit"], "default": "X"}`),
		"a type that is defined twice": avroRecord("Scan",
			parcel+`, {"name": "b", "type": `+place+`}, {"name": "c", "type": ["null", `+place+`]}`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			framing := f.register("s", sr.TypeAvro, writer)
			body := append(avroString("p-1"), 0)
			got, err := decode(f, avro.Format[scan](avroRecord("Scan", parcel)), framing, body)
			require.NoError(t, err)
			require.Equal(t, "p-1", got.Parcel)
		})
	}
}
