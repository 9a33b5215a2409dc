package prepared_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
)

const mark = "[(cqrsflow.v1.prepared) = true]"

// compile returns the message test.Book with the given body.
func compile(t *testing.T, body string) protoreflect.MessageDescriptor {
	t.Helper()
	source := `syntax = "proto3"; package test; import "cqrsflow/v1/options.proto"; message Book {` + body + `}`
	return prototest.Messages(t, source).ByName("Book")
}

func TestFingerprintChangesOnlyWithTheMarks(t *testing.T) {
	const before = "int32 price = 1 " + mark + "; int32 tax = 2;"
	const want = "58fc7fd36e20687e" // as docs/format/records.md defines it
	for name, tc := range map[string]struct {
		after string
		same  bool
	}{
		"no change":     {before, true},
		"another field": {before + "string zone = 3;", true},
		"renamed field": {"int32 cents = 1 " + mark + "; int32 tax = 2;", true},
		"another mark":  {"int32 price = 1 " + mark + "; int32 tax = 2 " + mark + ";", false},
		"moved mark":    {"int32 price = 1; int32 tax = 2 " + mark + ";", false},
		"nested mark":   {before + "message L { int32 price = 1 " + mark + "; } map<string, L> lines = 3;", false},
	} {
		t.Run(name, func(t *testing.T) {
			got := prepared.Fingerprint(compile(t, tc.after))
			require.Equal(t, tc.same, got == want, "got %s; the fingerprint was %s", got, want)
		})
	}

	require.Empty(t, prepared.Fingerprint(compile(t, "int32 price = 1 [(cqrsflow.v1.prepared) = false];")))
}

func TestAMarkIsACompatibleChangeOfTheSchema(t *testing.T) {
	before := evolution.Describe(compile(t, "int32 price = 1;"))
	after := evolution.Describe(compile(t, "int32 price = 1 "+mark+";"))
	require.Empty(t, evolution.CompareEvent(before, after))
}

func TestCovers(t *testing.T) {
	book := (&freightv1.Book{}).ProtoReflect().Descriptor()
	for path, want := range map[string]bool{
		"":                             false,
		"zone":                         false,
		"items[0]":                     false,
		`labels["priceCents"]`:         false,
		"priceCents":                   true,
		"gifts[1].sku":                 true,
		"items[0].parts[2].priceCents": true,
		`extras["a.\"]"].priceCents`:   true,
	} {
		if got := prepared.Covers(book, path); got != want {
			t.Errorf("got %t for the path %q, want %t", got, path, want)
		}
	}
}
