package registry_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

const depotFile = `syntax = "proto3"; package depot.v1; `

var (
	arrivals = registry.Protobuf[depotv1.Arrival]()
	// firstMessage is the short form of the indexes.
	firstMessage = []byte{0}
	// inKiel is an Arrival with only a depot.
	inKiel = []byte("\x12\x04Kiel")
)

func TestProtobufReadsEvolvedSchemas(t *testing.T) {
	for name, text := range map[string]string{
		"a field is removed and another renamed": `message Arrival { string place = 2; }`,
		"a built-in import has no reference": `import "confluent/type/decimal.proto"; import "confluent/meta.proto";
			message Arrival {
				string depot = 2 [(confluent.field_meta).doc = "x"];
				repeated confluent.type.Decimal weights = 3;
				map<string, confluent.type.Decimal> prices = 4;
				optional confluent.type.Decimal tax = 5;
			}`,
		"an enum has aliases": `message Arrival { string depot = 2; Kind kind = 3; }
			enum Kind { option allow_alias = true; A = 0; B = 0; }`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			got, err := decode(f, arrivals, f.register("s", sr.TypeProtobuf, depotFile+text), firstMessage, inKiel)
			require.NoError(t, err)
			require.Equal(t, "Kiel", got.Depot)
		})
	}
}

func TestProtobufReadsANarrowerInteger(t *testing.T) {
	f := newFixture(t)
	framing := f.register("s", sr.TypeProtobuf, depotFile+`message CarriedOver { int32 cents = 1; }`)
	got, err := decode(f, registry.Protobuf[depotv1.CarriedOver](), framing, firstMessage, []byte{8, 7})
	require.NoError(t, err)
	require.EqualValues(t, 7, got.Cents)
}

func TestProtobufRejectsWhatItWouldMisread(t *testing.T) {
	const same = `message Arrival { string parcel = 1; string depot = 2; message Stop { string depot = 2; } }`
	for name, tc := range map[string]struct{ text, body, want string }{
		"changed type":    {`message Arrival { int64 depot = 2; }`, "\x00", "Arrival.depot: it has another type"},
		"now repeated":    {`message Arrival { repeated string depot = 2; }`, "\x00", "has another type"},
		"now unresolved":  {`message Arrival { other.Depot depot = 2; }`, "\x00", "has another type"},
		"renumbered":      {`message Arrival { string depot = 3; }`, "\x00", "the writer gives it the number 3"},
		"nested message":  {same, "\x04\x00\x00", "it is a depot.v1.Arrival.Stop"},
		"index too large": {same, "\x02\x02", "a message that the schema does not have"},
		"negative index":  {same, "\x02\x01", "a message that the schema does not have"},
		"no indexes":      {same, "", "indexes of the message are damaged"},
		"huge index list": {same, "\xfe\xff\xff\xff\xff\x7f", "indexes of the message are damaged"},
		"truncated body":  {same, "\x00\x12\x7fAda", "invalid wire-format"},
		"invalid schema":  {`message {`, "\x00", "the schema is invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			_, err := decode(f, arrivals, f.register("s", sr.TypeProtobuf, depotFile+tc.text), []byte(tc.body))
			require.ErrorIs(t, err, event.ErrMalformed)
			require.ErrorContains(t, err, tc.want)
		})
	}
}

func TestProtobufComparesReferencedMessages(t *testing.T) {
	f := newFixture(t)
	f.register("money", sr.TypeProtobuf, `syntax = "proto3"; package bank; message Money { double amount = 1; }`)
	framing := f.register("s", sr.TypeProtobuf,
		`syntax = "proto3"; package order.v1; import "money.proto"; message LineItem { bank.Money total = 4; }`,
		sr.SchemaReference{Name: "money.proto", Subject: "money", Version: 1})
	_, err := decode(f, registry.Protobuf[orderv1.LineItem](), framing, firstMessage)
	require.ErrorContains(t, err, "cqrsflow.type.v1.Money.amount")
}

func TestProtobufReadsIndexesFromTheHeader(t *testing.T) {
	f := newFixture(t)
	framing := f.register("s", sr.TypeProtobuf, depotFile+`message Other {} message Arrival { string depot = 2; }`)
	header := kgo.RecordHeader{Key: "__value_schema_id", Value: append(framing, 2, 2)}

	var got depotv1.Arrival
	record := &kgo.Record{Value: inKiel, Headers: []kgo.RecordHeader{header}}
	require.NoError(t, f.client.Decode(t.Context(), codecOf(t, arrivals), record, &got))
	require.Equal(t, "Kiel", got.Depot)
}

func TestProtobufFindsItsMessageInTheOwnersFile(t *testing.T) {
	f := newFixture(t)
	framing := f.register("s", sr.TypeProtobuf,
		depotFile+`message Other {} message Arrival { string parcel = 1; string depot = 2; bool late = 3; }`)
	f.register("s", sr.TypeProtobuf, depotFile+`message Arrival { string parcel = 1; }`)
	f.register("s", sr.TypeProtobuf, depotFile+`message Arrival { string parcel = 1; int32 depot = 2; }`)

	got, err := f.client.Framing(t.Context(), codecOf(t, arrivals), "s")
	require.NoError(t, err)
	require.Equal(t, append(framing, 2, 2), got)
}

func TestProtobufMatchesTheSchemaThatItRegisters(t *testing.T) {
	for name, codec := range map[string]serde.Codec{
		"types of other packages": codecOf(t, registry.Protobuf[orderv1.OrderPlaced]()),
		"a map":                   codecOf(t, registry.Protobuf[depotv1.Ledger]()),
	} {
		t.Run(name, func(t *testing.T) {
			text, err := codec.Text()
			require.NoError(t, err)

			indexes, err := codec.Match(serde.Schema{Text: text})
			require.NoError(t, err, text)
			require.Equal(t, firstMessage, indexes)
		})
	}
}

func TestProtobufValidatesWhatItEncodes(t *testing.T) {
	_, err := codecOf(t, registry.Protobuf[depotv1.Scan]()).Encode(&depotv1.Scan{})
	require.ErrorContains(t, err, "violates the rules of its schema: depot")
}
