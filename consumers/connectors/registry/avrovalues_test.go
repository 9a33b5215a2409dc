package registry_test

import (
	"encoding/json"
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

const (
	avroUUID  = `{"type": "string", "logicalType": "uuid"}`
	avroPrice = `{"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": 2}`
)

var lastDay = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)

// encodeField encodes a struct whose only field has a type of Avro.
func encodeField[V any](t *testing.T, kind string, value V) error {
	t.Helper()
	_, err := codecOf(t, avro.Format[holder[V]](avroField(kind))).Encode(&holder[V]{A: value})
	return err
}

func TestAvroPublishesNoValueThatWouldChangeOrIsInvalid(t *testing.T) {
	t.Parallel()
	const timeOfDay = `{"type": "int", "logicalType": "time-millis"}`
	const nanos = `{"type": "long", "logicalType": "timestamp-nanos"}`
	const counts = `{"type": "map", "values": "int"}`
	array := func(items string) string { return `{"type": "array", "items": ` + items + `}` }
	const rounded, misfit = "would round it", "does not fit the schema"
	for name, tc := range map[string]struct {
		err  error
		want string
	}{
		"no UUID":                   {encodeField(t, avroUUID, "not-a-uuid"), "not a UUID"},
		"an empty UUID":             {encodeField(t, avroUUID, ""), "not a UUID"},
		"an optional UUID":          {encodeField(t, `["null", `+avroUUID+`]`, new("x")), "not a UUID"},
		"a UUID in an array":        {encodeField(t, array(avroUUID), []string{"x"}), "UUID"},
		"a UUID beside the type":    {encodeField(t, `"string", "logicalType": "uuid"`, "x"), "not a UUID"},
		"invalid UTF-8":             {encodeField(t, `"string"`, "K\xf6ln"), "UTF-8"},
		"invalid UTF-8 in an array": {encodeField(t, array(`"string"`), []string{"\xf6"}), "UTF-8"},
		"invalid UTF-8 in a key":    {encodeField(t, counts, map[string]int{"\xf6": 1}), "UTF-8"},
		"a float that overflows":    {encodeField(t, `"float"`, 1e300), rounded},
		"an integer as a float":     {encodeField(t, `"float"`, 1<<24+1), rounded},
		"an integer as a double":    {encodeField(t, `"double"`, int64(1<<53+1)), rounded},
		"a json.Number as a double": {encodeField(t, `"double"`, json.Number("9007199254740993")), rounded},
		"a time after the day":      {encodeField(t, timeOfDay, 24*time.Hour), "time of day"},
		"a negative time":           {encodeField(t, timeOfDay, -1), "time of day"},
		"an int that overflows":     {encodeField(t, `"int"`, int64(1<<31)), misfit},
		"a long that overflows":     {encodeField(t, `"long"`, uint64(1<<63)), misfit},
		"nanoseconds that overflow": {encodeField(t, nanos, lastDay), misfit},
		"a fraction of a cent":      {encodeField(t, avroPrice, big.NewRat(1, 1000)), misfit},
		"too many digits":           {encodeField(t, avroPrice, "12345678901234567.00"), misfit},
	} {
		require.ErrorContains(t, tc.err, tc.want, name)
	}

	for name, err := range map[string]error{
		"a UUID":                  encodeField(t, avroUUID, validUUID),
		"the bytes of a UUID":     encodeField(t, avroUUID, [16]byte{0xff}),
		"an absent UUID":          encodeField[*string](t, `["null", `+avroUUID+`]`, nil),
		"a fraction as a float":   encodeField(t, `"float"`, 0.1),
		"infinity":                encodeField(t, `"float"`, math.Inf(1)),
		"not a number":            encodeField(t, `"double"`, math.NaN()),
		"the last time of a day":  encodeField(t, timeOfDay, 24*time.Hour-time.Millisecond),
		"a union of plain values": encodeField[any](t, `["string", "long"]`, 7),
	} {
		require.NoError(t, err, name)
	}
}

func TestAvroKeepsTheYear9999(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{millis, micros, `{"type": "int", "logicalType": "date"}`} {
		format := avro.Format[holder[time.Time]](avroField(kind))
		body, err := codecOf(t, format).Encode(&holder[time.Time]{A: lastDay})
		require.NoError(t, err)

		f := newFixture(t)
		got, err := decode(f, format, f.register("s", sr.TypeAvro, avroField(kind)), body)
		require.NoError(t, err)
		require.Equal(t, lastDay, got.A)
	}
}

func TestAvroRefusesAGoTypeThatRounds(t *testing.T) {
	t.Parallel()
	_, err := serde.Format(avro.Format[holder[float32]](avroField(`"double"`))).Codec()
	require.ErrorContains(t, err, "would round a double")

	_, err = serde.Format(avro.Format[holder[*float64]](avroField(`["null", ` + avroPrice + `]`))).Codec()
	require.ErrorContains(t, err, "would round a decimal")
}

func TestAvroRoundsNoLongOfTheWriter(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	framing := f.register("s", sr.TypeAvro, avroField(`"long"`))
	_, err := decode(f, avro.Format[holder[float64]](avroField(`"double"`)), framing, avroLong(1<<53+1))
	require.ErrorContains(t, err, `use the union ["long", "double"]`)

	both := avro.Format[holder[float64]](avroField(`["long", "double"]`))
	_, err = decode(f, both, framing, avroLong(7))
	require.NoError(t, err)

	_, err = decode(f, both, framing, avroLong(1<<53+1))
	require.ErrorContains(t, err, "does not fit the schema")
}

func TestAvroPublishesNoUncheckedStringAsAUUID(t *testing.T) {
	t.Parallel()
	_, err := codecOf(t, avro.Format[any](avroField(`"string"`))).Match(serde.Schema{Text: avroField(avroUUID)})
	require.ErrorContains(t, err, "the logical type uuid")
}

// checkField returns the error at the start for a struct whose only field has a type of Avro.
func checkField[V any](kind string) error {
	_, err := serde.Format(avro.Format[holder[V]](avroField(kind))).Codec()
	return err
}

func TestAvroTakesNoOtherUnitForNanoseconds(t *testing.T) {
	t.Parallel()
	const connectMicros = `{"type": "long", "connect.name": "io.debezium.time.MicroDuration"}`
	const want = "a time.Duration needs the logical type"
	for _, kind := range []string{connectMicros, `["null", ` + connectMicros + `]`, millis, `"long"`} {
		require.ErrorContains(t, checkField[*time.Duration](kind), want, kind)
	}

	require.ErrorContains(t, encodeField[any](t, connectMicros, time.Hour), want)
	require.NoError(t, encodeField(t, `["null", {"type": "long", "logicalType": "time-micros"}]`, new(time.Hour)))
	require.NoError(t, checkField[int64](connectMicros))
}

func TestAvroTakesNoAnnotatedBytesForText(t *testing.T) {
	t.Parallel()
	const decimal = `{"type": "bytes", "connect.name": "org.apache.kafka.connect.data.Decimal"}`
	for _, kind := range []string{decimal, `{"type": "fixed", "name": "F", "size": 2, "logicalType": "money"}`} {
		require.ErrorContains(t, checkField[string](kind), "use []byte", kind)
		require.ErrorContains(t, encodeField[any](t, kind, "12"), "need a []byte", kind)
		require.NoError(t, encodeField(t, kind, []byte{0x30, 0x39}), kind)
	}

	require.NoError(t, encodeField(t, `["null", `+decimal+`]`, &[]byte{1}))
	require.NoError(t, encodeField[[]byte](t, `["null", `+decimal+`]`, nil))
	require.NoError(t, checkField[string](`"bytes"`))
	require.NoError(t, checkField[string](`{"connect.name": "Decimal", `+avroPrice[1:]))
}

func TestAvroNeedsANilForNull(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{
		"a number": checkField[int64](`["null", "long"]`),
		"a time":   checkField[time.Time](`[` + millis + `, "null"]`),
		"a record": checkField[item](`["null", ` + itemRecord("Added") + `]`),
		"an item":  checkField[[]string](`{"type": "array", "items": ["null", "string"]}`),
	} {
		require.ErrorContains(t, err, "cannot tell null from its zero value", name)
	}

	require.NoError(t, checkField[*int64](`["null", "long"]`))
	require.NoError(t, checkField[[]byte](`["null", "bytes"]`))
	require.NoError(t, checkField[any](`["null", "long"]`))
}
