package evolution

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"
	_ "google.golang.org/protobuf/types/known/durationpb"
	_ "google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
)

// compile returns the message test.E of a .proto file with the given declarations.
func compile(t *testing.T, declarations string) protoreflect.MessageDescriptor {
	t.Helper()
	source := `syntax = "proto3"; package test; import "cqrsflow/v1/options.proto";
		import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";` + declarations
	return prototest.Messages(t, source).ByName("E")
}

// withFields returns the schema of a message with the given body.
func withFields(t *testing.T, body string) Schema {
	t.Helper()
	return Describe(compile(t, "message E {"+body+"}"))
}

func joined(differences []Difference) string {
	var messages []string
	for _, d := range differences {
		messages = append(messages, d.Message)
	}

	return strings.Join(messages, "\n")
}

func TestCompatibleChanges(t *testing.T) {
	for _, c := range []struct{ name, before, after string }{
		{"new field", `int64 a = 1;`, `int64 a = 1; string b = 2;`},
		{"other order", `int64 a = 1; string b = 2;`, `string b = 2; int64 a = 1;`},
		{"declared rename", `int64 a = 1;`, `int64 b = 1; reserved "a";`},
		{"declared removal", `int64 a = 1; int64 b = 3;`, `int64 a = 1; reserved 2 to 3;`},
		{"explicit presence", `int64 a = 1;`, `optional int64 a = 1;`},
		{"new enum value", `enum K { A = 0; } K k = 1;`, `enum K { A = 0; B = 1; } K k = 1;`},
		{"reserved enum value", `enum K { A = 0; B = 1; } K k = 1;`, `enum K { A = 0; reserved 1; } K k = 1;`},
		{"renamed nested type", `message M { int64 a = 1; } M m = 1;`, `message N { int64 a = 1; } N m = 1;`},
		{"recursive type", `E next = 1;`, `E next = 1; int64 a = 2;`},
		{"new oneof with one old field", `int64 a = 1;`, `oneof o { int64 a = 1; string b = 2; }`},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := withFields(t, c.before)
			after := withFields(t, c.after)
			require.Empty(t, CompareEvent(before, after))
			for _, d := range CompareEvent(after, before) {
				require.True(t, d.Missing, "a rollback would be rejected: %s", d.Message)
			}
		})
	}
}

func TestIncompatibleChanges(t *testing.T) {
	for _, c := range []struct{ name, before, after, want string }{
		{"number", `int64 cents = 2;`, `int64 cents = 3;`, "test.E.cents has the number 3, but was recorded with 2"},
		{"swapped numbers", `int64 a = 1; int64 b = 2;`, `int64 a = 2; int64 b = 1;`, "test.E.a has the number 2"},
		{
			"reused number",
			`int64 fee = 1;`,
			`int64 tip = 1;`,
			"test.E.fee was recorded with the number 1, which is now tip",
		},
		{"name and number", `int64 cents = 2;`, `int64 amount = 3;`, "test.E.cents = 2 is missing"},
		{"encoding", `int64 a = 1;`, `sint64 a = 1;`, "test.E.a has the type sint64, but was recorded as int64"},
		{"type in a rename", `int64 a = 1;`, `string b = 1; reserved "a";`, "test.E.a has the type string"},
		{"cardinality", `repeated string a = 1;`, `string a = 1;`, "was recorded as repeated string"},
		{
			"nested field",
			`message M { int64 a = 1; } repeated M m = 1;`,
			`message M { int64 a = 2; } repeated M m = 1;`,
			"test.E.M.a has",
		},
		{"map value", `map<string, int64> m = 1;`, `map<string, double> m = 1;`, "MEntry.value has the type double"},
		{
			"enum number",
			`enum K { A = 0; B = 1; } K k = 1;`,
			`enum K { A = 0; B = 2; } K k = 1;`,
			"test.E.K.B has the number 2",
		},
		{
			"well-known type",
			`google.protobuf.Timestamp a = 1;`,
			`google.protobuf.Duration a = 1;`,
			"the type google.protobuf.Duration",
		},
		{"oneof", `int64 a = 1; int64 b = 2;`, `oneof o { int64 a = 1; int64 b = 2; }`, "test.E.a and b were moved"},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Contains(t, joined(CompareEvent(withFields(t, c.before), withFields(t, c.after))), c.want)
		})
	}
}

func TestStateChanges(t *testing.T) {
	const before = `enum K { A = 0; } K k = 1; int64 a = 2;`
	for _, c := range []struct{ name, after, want string }{
		{"new field", before + `int64 b = 3;`, "test.E.b was added"},
		{"removed field", `enum K { A = 0; } K k = 1; reserved 2;`, "test.E.a was removed"},
		{
			"declared rename",
			`enum K { A = 0; } K k = 1; int64 b = 2; reserved "a";`,
			"test.E.a was recorded with the number 2, which is now b",
		},
		{
			"JSON name",
			`enum K { A = 0; } K k = 1; int64 a = 2 [json_name = "x"];`,
			"test.E.a has the JSON name x, but had a",
		},
		{"new enum value", `enum K { A = 0; B = 1; } K k = 1; int64 a = 2;`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.want, joined(compareState(withFields(t, before), withFields(t, c.after))))
		})
	}
}
