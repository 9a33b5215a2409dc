package registry_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
)

const (
	bankImports = `package bank; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto"; `
	proto3      = `syntax = "proto3"; ` + bankImports
	proto2      = `syntax = "proto2"; ` + bankImports
	edition     = `edition = "2023"; ` + bankImports
)

// newMessage compiles a file, and returns an empty message of a type in it. The path has the names of nested messages.
func newMessage(t *testing.T, text string, path ...protoreflect.Name) *dynamicpb.Message {
	t.Helper()
	message := prototest.Messages(t, text).ByName(path[0])
	for _, name := range path[1:] {
		message = message.Messages().ByName(name)
	}

	return dynamicpb.NewMessage(message)
}

// readProtobuf decodes a body, which begins with its indexes.
func readProtobuf(t *testing.T, writer serde.Schema, body string, target *dynamicpb.Message) error {
	t.Helper()
	decode, err := registry.ProtobufCodecOf(target).Decoder(writer)
	require.NoError(t, err)
	return decode([]byte(body), target)
}

func transfer(fields string) string { return `message Transfer { ` + fields + ` } ` }

func TestProtobufRefusesAWriterThatItWouldMisread(t *testing.T) {
	t.Parallel()
	const parties = `string payer = 2; string payee = 3;`
	const swapped = `string payee = 2; string payer = 3;`
	for name, tc := range map[string]struct{ writer, reader, want string }{
		"swapped fields": {
			proto3 + transfer(swapped), proto3 + transfer(parties), "payee has the number 3",
		},
		"a number that a new field has taken": {
			proto3 + transfer(`string note = 2; string payer = 4;`),
			proto3 + transfer(parties), "payer has the number 2",
		},
		"swapped fields in another spelling": {
			proto3 + transfer(`string toId = 1; string fromId = 2;`),
			proto3 + transfer(`string from_id = 1; string to_id = 2;`), "to_id has the number 2",
		},
		"swapped fields in the values of a map": {
			proto3 + transfer(`map<string, Leg> legs = 1; message Leg { `+swapped+` }`),
			proto3 + transfer(`map<string, Leg> legs = 1; message Leg { `+parties+` }`), "payee has the number 3",
		},
		"swapped enum values": {
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; CREDIT = 1; DEBIT = 2; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; DEBIT = 1; CREDIT = 2; }`), "the number 2",
		},
		"swapped enum values with the name of the enum as a prefix": {
			proto3 + transfer(`Kind kind = 1; enum Kind { KIND_NONE = 0; KIND_CREDIT = 1; KIND_DEBIT = 2; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { KIND_NONE = 0; DEBIT = 1; CREDIT = 2; }`),
			"CREDIT has the number 2",
		},
		"swapped enum values with other prefixes": {
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; TX_CREDIT = 1; TX_DEBIT = 2; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; K_DEBIT = 1; K_CREDIT = 2; }`),
			"K_CREDIT has the number 2",
		},
		"a plain field as an optional field": {
			proto3 + transfer(`int64 discount = 1;`), proto3 + transfer(`optional int64 discount = 1;`), "as unset",
		},
		"a plain enum in a oneof": {
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; }`),
			proto3 + transfer(`oneof a { Kind kind = 1; } enum Kind { NONE = 0; }`), "as unset",
		},
		"a plain field in proto2": {
			proto3 + transfer(`int64 discount = 1;`), proto2 + transfer(`optional int64 discount = 1;`), "as unset",
		},
		"a field with implicit presence": {
			edition + transfer(`int64 discount = 1 [features.field_presence = IMPLICIT];`),
			edition + transfer(`int64 discount = 1;`), "as unset",
		},
		"a file with implicit presence": {
			edition + `option features.field_presence = IMPLICIT; ` + transfer(`int64 discount = 1;`),
			edition + transfer(`int64 discount = 1;`), "as unset",
		},
		"a delimited field": {
			edition + transfer(`Transfer a = 1 [features.message_encoding = DELIMITED];`),
			proto3 + transfer(`Transfer a = 1;`), "DELIMITED",
		},
		"a delimited file": {
			edition + `option features.message_encoding = DELIMITED; ` + transfer(`repeated Transfer a = 1;`),
			proto3 + transfer(`repeated Transfer a = 1;`), "DELIMITED",
		},
		"a name that the writer reserves": {
			proto3 + transfer(`reserved "cents"; int64 discount = 2;`),
			proto3 + transfer(`int64 cents = 2;`), "reserves",
		},
		"a name that the reader reserves": {
			proto3 + transfer(`int64 cents = 2;`),
			edition + transfer(`reserved cents; int64 discount = 2;`), "reserves",
		},
		"a reserved enum value": {
			proto3 + transfer(`Kind kind = 1; enum Kind { reserved "KIND_PAID"; NONE = 0; KIND_FAILED = 1; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; PAID = 1; }`), "reserves",
		},
		"another enum": {
			proto3 + transfer(`Size a = 1; enum Size { SMALL = 0; }`),
			proto3 + transfer(`Color a = 1; enum Color { RED = 0; }`), "RED would be read from",
		},
		"another message with the same layout": {
			proto3 + transfer(`Clock a = 1; message Clock { int32 hours = 1; }`),
			proto3 + transfer(`Date a = 1; message Date { int32 year = 1; }`), "year would be read from",
		},
		"an enum as a message": {
			proto3 + transfer(`A a = 1; enum A { NONE = 0; }`),
			proto3 + transfer(`A a = 1; message A {}`), "another kind",
		},
		"a duration as a timestamp": {
			proto3 + transfer(`google.protobuf.Duration due = 1;`),
			proto3 + transfer(`google.protobuf.Timestamp due = 1;`), "google.protobuf.Duration is not",
		},
		"a namesake of a well-known type": {
			proto3 + transfer(`Timestamp due = 1; message Timestamp { int64 millis = 1; }`),
			proto3 + transfer(`google.protobuf.Timestamp due = 1;`), "bank.Transfer.Timestamp is not",
		},
		"an undefined type": {
			proto3 + transfer(`bank.Money sum = 1;`),
			proto3 + transfer(`Money sum = 1;`) + `message Money {}`, "do not define the type bank.Money",
		},
		"a list as a map": {
			proto3 + transfer(`repeated AEntry a = 1; message AEntry { string key = 1; string value = 2; }`),
			proto3 + transfer(`map<string, string> a = 1;`), "another kind",
		},
		"independent fields as a oneof": {
			proto3 + transfer(parties), proto3 + transfer(`oneof party { `+parties+` }`), "can set both",
		},
		"another default": {
			proto2 + transfer(`optional int32 count = 1 [default = 1];`),
			proto3 + transfer(`int32 count = 1;`), `has the default "1"`,
		},
		"another default of an enum": {
			proto2 + transfer(`optional Kind kind = 1 [default = DEBIT]; enum Kind { NONE = 0; DEBIT = 2; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; DEBIT = 2; }`), `has the default "2"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := readProtobuf(t, serde.Schema{Text: tc.writer}, "\x00", newMessage(t, tc.reader, "Transfer"))
			require.ErrorContains(t, err, tc.want)
			require.NotErrorIs(t, err, registry.ErrOtherType, "a handler may skip such records")
		})
	}
}

func TestProtobufIgnoresFlawsInWhatItDoesNotRead(t *testing.T) {
	t.Parallel()
	const payer = `string payer = 2; `
	for name, text := range map[string]string{
		"an invalid enum":      proto3 + transfer(payer+`Kind kind = 3; enum Kind { A = 1; B = 1; }`),
		"a reserved number":    proto3 + transfer(payer+`reserved 3; string note = 3; string other = 19000;`),
		"an undefined type":    proto3 + transfer(payer+`other.Note note = 3;`),
		"an invalid option":    proto3 + transfer(payer+`string note = 3 [packed = 7, default = "x"];`),
		"an import twice":      proto3 + `import "google/protobuf/duration.proto"; ` + transfer(payer),
		"an unreadable import": proto3 + `import "broken.proto"; ` + transfer(payer),
		"a default of zero":    proto2 + transfer(`optional string payer = 2; optional int32 count = 4 [default = 0];`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			writer := serde.Schema{Text: text, References: []serde.Reference{{Name: "broken.proto", Text: "message {"}}}
			got := newMessage(t, proto3+transfer(payer+`int32 count = 4;`), "Transfer")
			require.NoError(t, readProtobuf(t, writer, "\x00\x12\x03ada", got))
			require.JSONEq(t, `{"payer": "ada"}`, protojson.Format(got))
		})
	}
}

func TestProtobufPublishesOnlyWhatTheSubjectCanRead(t *testing.T) {
	t.Parallel()
	const kinds = `Kind kind = 1; enum Kind { NONE = 0; DEBIT = 1; } `
	own := registry.ProtobufCodecOf(newMessage(t, proto3+transfer(kinds+`string a = 2; string b = 3;`), "Transfer"))
	for want, registered := range map[string]string{
		"a has the number 3": proto3 + transfer(kinds+`string b = 2; string a = 3;`),
		"Kind.DEBIT is missing": proto3 +
			transfer(`Kind kind = 1; enum Kind { NONE = 0; } string a = 2; string b = 3;`),
		"Transfer.a is missing": proto3 + transfer(kinds+`string tax = 2; string b = 3;`),
		"Kind.NONE is missing": proto3 +
			transfer(`Kind kind = 1; enum Kind { REFUND = 0; DEBIT = 1; } string a = 2; string b = 3;`),
		"as unset":     proto3 + transfer(kinds+`optional string a = 2; string b = 3;`),
		"can set both": proto3 + transfer(kinds+`oneof c { string a = 2; string b = 3; }`),
		"lacks the required field": proto2 +
			transfer(`optional `+kinds+`optional string a = 2; optional string b = 3; required string c = 4;`),
	} {
		_, err := own.Match(serde.Schema{Text: registered})
		require.ErrorContains(t, err, want)
	}
}

func TestProtobufReadsWhatKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	const alwaysKnown = `map<string, int64> a = 1; repeated int64 b = 2; `
	for name, tc := range map[string]struct{ writer, reader string }{
		"enum values with a new prefix": {
			proto3 + transfer(`Kind kind = 1; enum Kind { KIND_NONE = 0; KIND_PAID = 1; KIND_NOT_PAID = 2; }`),
			proto3 + transfer(`Kind kind = 1; enum Kind { NONE = 0; PAID = 1; }`),
		},
		"a removed field with a reserved name": {
			proto3 + transfer(`reserved "cents"; int64 discount = 3;`), proto3 + transfer(`int64 cents = 2;`),
		},
		"maps and enums in a delimited file": {
			edition + `option features.message_encoding = DELIMITED; ` +
				transfer(`map<string, Transfer> a = 1; Kind kind = 2; enum Kind { NONE = 0; }`),
			proto3 + transfer(`map<string, Transfer> a = 1; Kind kind = 2; enum Kind { NONE = 0; }`),
		},
		"an optional field as a plain field": {
			proto3 + transfer(`optional int64 discount = 1;`), proto3 + transfer(`int64 discount = 1;`),
		},
		"maps, lists and messages in proto2": {
			proto3 + transfer(alwaysKnown+`google.protobuf.Timestamp c = 3;`),
			proto2 + transfer(alwaysKnown+`optional google.protobuf.Timestamp c = 3;`),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			target := newMessage(t, tc.reader, "Transfer")
			require.NoError(t, readProtobuf(t, serde.Schema{Text: tc.writer}, "\x00", target))
		})
	}
}

func TestProtobufMatchesThePresenceThatItRegisters(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		proto3 + transfer(`int64 a = 1; optional int64 b = 2;`),
		proto2 + transfer(`optional int64 a = 1;`),
		edition + transfer(`int64 a = 1;`),
	} {
		codec := registry.ProtobufCodecOf(newMessage(t, text, "Transfer"))
		registered, err := codec.Text()
		require.NoError(t, err)

		_, err = codec.Match(serde.Schema{Text: registered})
		require.NoError(t, err, registered)
	}
}

// ownTransfer is the application's form of testdata/printed.proto.txt.
const ownTransfer = proto3 + `message Transfer {
	map<string, string> labels = 2;
	google.protobuf.Timestamp time = 3;
	optional string note = 4;
	map<int32, Leg> legs_by_day = 5;
	message Leg { string payer = 1; }
	message Fee { string payer = 1; }
}`

func printedByConfluent(t *testing.T) serde.Schema {
	t.Helper()
	text, err := os.ReadFile("testdata/printed.proto.txt")
	require.NoError(t, err)
	return serde.Schema{Text: string(text)}
}

func TestProtobufReadsASchemaAsConfluentPrintsIt(t *testing.T) {
	t.Parallel()
	got := newMessage(t, ownTransfer, "Transfer")
	require.NoError(t, readProtobuf(t, printedByConfluent(t), "\x00\x12\x06\x0a\x01k\x12\x01v", got))
	require.JSONEq(t, `{"labels": {"k": "v"}}`, protojson.Format(got))
}

// Each number of the indexes is doubled on the wire, and the first is their count.
func TestProtobufCountsMessagesAsJavaDoes(t *testing.T) {
	t.Parallel()
	const oneNested = proto3 + `message Transfer { map<string, string> labels = 2; message Fee { string payer = 1; } }`
	wrapper := serde.Schema{
		Text:       `syntax = "proto3"; import public "transfer.proto";`,
		References: []serde.Reference{{Name: "transfer.proto", Text: ownTransfer}},
	}
	for name, tc := range map[string]struct {
		schema           serde.Schema
		ofFee, otherwise string
	}{
		"entries count if they are written out": {printedByConfluent(t), "\x04\x00\x06", "\x04\x00\x04"},
		"an entry is never the message":         {printedByConfluent(t), "\x04\x00\x06", "\x04\x00\x02"},
		"map<K, V> does not count":              {serde.Schema{Text: ownTransfer}, "\x04\x00\x02", "\x04\x00\x00"},
		"a public import stands for its file":   {wrapper, "\x04\x00\x02", "\x04\x00\x00"},
		"the only nested message":               {serde.Schema{Text: oneNested}, "\x04\x00\x00", "\x04\x00\x04"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fee := newMessage(t, ownTransfer, "Transfer", "Fee")
			require.NoError(t, readProtobuf(t, tc.schema, tc.ofFee, fee))
			require.Error(t, readProtobuf(t, tc.schema, tc.otherwise, fee))

			published, err := registry.ProtobufCodecOf(fee).Match(tc.schema)
			require.NoError(t, err)
			require.Equal(t, []byte(tc.ofFee), published)
		})
	}

	t.Run("other clients count the entry before the only nested message", func(t *testing.T) {
		t.Parallel()
		fee := newMessage(t, ownTransfer, "Transfer", "Fee")
		require.NoError(t, readProtobuf(t, serde.Schema{Text: oneNested}, "\x04\x00\x02", fee))
	})
}

func TestProtobufNeverGuessesBetweenTwoCountings(t *testing.T) {
	t.Parallel()
	schema := serde.Schema{Text: proto3 + transfer(`map<string, int64> fees = 5; message Leg {} message Fee {}`)}
	const ambiguity = "bank.Transfer.Fee in Confluent's Java client and bank.Transfer.Leg in other clients"
	newNested := func(name protoreflect.Name) *dynamicpb.Message { return newMessage(t, schema.Text, "Transfer", name) }

	require.NoError(t, readProtobuf(t, schema, "\x04\x00\x00", newNested("Leg")), "only Java's counting has a message")
	require.NoError(t, readProtobuf(t, schema, "\x04\x00\x04", newNested("Fee")), "only Python's counting has one")
	for _, name := range []protoreflect.Name{"Leg", "Fee"} {
		err := readProtobuf(t, schema, "\x04\x00\x02", newNested(name))
		require.ErrorContains(t, err, ambiguity)
		require.NotErrorIs(t, err, registry.ErrOtherType, "a handler may skip such records")
	}

	err := readProtobuf(t, schema, "\x04\x00\x02", newMessage(t, schema.Text, "Transfer"))
	require.ErrorIs(t, err, registry.ErrOtherType, "neither counting selects this message")

	_, err = registry.ProtobufCodecOf(newNested("Fee")).Match(schema)
	require.ErrorContains(t, err, ambiguity)
}

func TestProtobufChecksTheTypesInTheBody(t *testing.T) {
	t.Parallel()
	schema := proto2 + transfer(`optional int64 cents = 1; repeated Transfer parts = 2; map<string, int64> fees = 3;
		repeated int64 days = 4; optional Kind kind = 5; enum Kind { NONE = 0; }
		optional group Leg = 6 { optional int64 cents = 1; }`)
	read := func(body string) error {
		return readProtobuf(t, serde.Schema{Text: schema}, "\x00"+body, newMessage(t, schema, "Transfer"))
	}

	const double = "12345678"
	for name, body := range map[string]string{
		"a double":             "\x09" + double,
		"a packed single":      "\x0a\x01\x07",
		"a group as a message": "\x13\x14",
		"in a message":         "\x12\x09\x09" + double,
		"in a map":             "\x1a\x09\x11" + double,
		"in a group":           "\x33\x09" + double + "\x34",
	} {
		require.ErrorContains(t, read(body), "the body has another type", name)
	}

	for name, body := range map[string]string{
		"an unknown field":             "\x79" + double,
		"packed and unpacked":          "\x22\x01\x07\x20\x07",
		"a new value of a closed enum": "\x28\x07",
		"a group":                      "\x33\x08\x07\x34",
	} {
		require.NoError(t, read(body), name)
	}
}

func TestProtobufPublishesNothingThatTheSubjectExpectsDelimited(t *testing.T) {
	t.Parallel()
	own := registry.ProtobufCodecOf(newMessage(t, proto3+transfer(`Transfer a = 1;`), "Transfer"))
	registered := edition + transfer(`Transfer a = 1 [features.message_encoding = DELIMITED];`)
	_, err := own.Match(serde.Schema{Text: registered})
	require.ErrorContains(t, err, "DELIMITED")

	_, err = registry.ProtobufCodecOf(newMessage(t, registered, "Transfer")).Match(serde.Schema{Text: registered})
	require.NoError(t, err, "both schemas have the feature")
}
