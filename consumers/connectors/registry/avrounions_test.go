package registry_test

import (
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

// item is the content of both Added and Removed, so only the branch of a union tells the two apart.
type item struct {
	SKU string `avro:"sku"`
}

type change struct {
	Added   *item `avro:"Added"`
	Removed *item `avro:"Removed"`
}

// holder is the Go type for a schema of avroField.
type holder[V any] struct {
	A V `avro:"a" json:"a"`
}

func itemRecord(name string) string { return avroRecord(name, `{"name": "sku", "type": "string"}`) }

var changeUnion = "[" + itemRecord("Added") + "," + itemRecord("Removed") + "]"

// registerChanges registers a union of references, as Confluent recommends for a topic with several types.
func registerChanges(f *fixture) []byte {
	var references []sr.SchemaReference
	for _, name := range []string{"Added", "Removed"} {
		f.register(name, sr.TypeAvro, itemRecord(name))
		references = append(references, sr.SchemaReference{Name: name, Subject: name, Version: 1})
	}

	return f.register("s", sr.TypeAvro, `["Added", "Removed"]`, references...)
}

func TestAvroTopicWithAUnionOfTypes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	framing := registerChanges(f)
	removal := slices.Concat(framing, avroLong(1), avroString("cd-1"))
	removed := avro.Format[item](itemRecord("Removed"))

	t.Run("the format of the branch reads it", func(t *testing.T) {
		got, err := decode(f, removed, removal)
		require.NoError(t, err)
		require.Equal(t, "cd-1", got.SKU)
	})

	t.Run("the format of another branch reports another type", func(t *testing.T) {
		_, err := decode(f, avro.Format[item](itemRecord("Added")), removal)
		require.ErrorIs(t, err, registry.ErrOtherType)
	})

	t.Run("the format of the union keeps the branch", func(t *testing.T) {
		got, err := decode(f, avro.Format[change](changeUnion), removal)
		require.NoError(t, err)
		require.Equal(t, &change{Removed: &item{SKU: "cd-1"}}, got)
	})

	t.Run("an unknown branch is not skipped", func(t *testing.T) {
		_, err := decode(f, removed, framing, avroLong(2))
		require.ErrorIs(t, err, event.ErrMalformed)
		require.NotErrorIs(t, err, registry.ErrOtherType)
	})

	t.Run("the format of a branch publishes that branch", func(t *testing.T) {
		got, err := f.client.Framing(t.Context(), codecOf(t, removed), "s")
		require.NoError(t, err)
		require.Equal(t, slices.Concat(framing, avroLong(1)), got)
	})
}

func TestAvroUnionOfNamesakes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	framing := f.register("s", sr.TypeAvro, "["+itemRecord("cart.Added")+","+itemRecord("wishes.Added")+"]")
	wish := slices.Concat(framing, avroLong(1), avroString("cd-1"))

	_, err := decode(f, avro.Format[item](itemRecord("wishes.Added")), wish)
	require.NoError(t, err)

	_, err = decode(f, avro.Format[item](itemRecord("cart.Added")), wish)
	require.ErrorIs(t, err, registry.ErrOtherType)

	_, err = decode(f, avro.Format[item](itemRecord("Added")), wish)
	require.ErrorContains(t, err, "several types with the name Added")
}

func TestAvroFieldWithAUnionOfRecords(t *testing.T) {
	t.Parallel()
	schema := avroField(`["null", ` + changeUnion[1:] + `, "default": null`)
	format := avro.Format[holder[*change]](schema)
	removal := &change{Removed: &item{SKU: "cd-1"}}

	t.Run("a struct has the branch", func(t *testing.T) {
		f := newFixture(t)
		reordered := avroField("[" + itemRecord("Removed") + "," + itemRecord("Added") + "]")
		got, err := decode(f, format, f.register("s", sr.TypeAvro, reordered), avroLong(0), avroString("cd-1"))
		require.NoError(t, err)
		require.Equal(t, removal, got.A)
	})

	t.Run("an any has the branch", func(t *testing.T) {
		f := newFixture(t)
		framing := f.register("s", sr.TypeAvro, schema)
		got, err := decode(f, avro.Format[holder[any]](schema), framing, avroLong(2), avroString("cd-1"))
		require.NoError(t, err)
		require.Equal(t, map[string]any{"Removed": map[string]any{"sku": "cd-1"}}, got.A)
	})

	t.Run("the branch is published", func(t *testing.T) {
		body, err := codecOf(t, format).Encode(&holder[*change]{A: removal})
		require.NoError(t, err)
		require.Equal(t, slices.Concat(avroLong(2), avroString("cd-1")), body)
	})

	t.Run("nil is null", func(t *testing.T) {
		body, err := codecOf(t, format).Encode(&holder[*change]{})
		require.NoError(t, err)
		require.Equal(t, avroLong(0), body)
	})

	t.Run("exactly one branch must be set", func(t *testing.T) {
		for _, value := range []*change{{}, {Added: &item{}, Removed: &item{}}} {
			_, err := codecOf(t, format).Encode(&holder[*change]{A: value})
			require.ErrorContains(t, err, "exactly one branch")
		}
	})

	t.Run("a struct that loses the branch prevents the start", func(t *testing.T) {
		_, err := serde.Format(avro.Format[holder[*item]](schema)).Codec()
		require.ErrorContains(t, err, "cannot tell the branches of a union apart")
	})

	t.Run("a default has the first branch", func(t *testing.T) {
		f := newFixture(t)
		withDefault := avro.Format[holder[change]](avroField(changeUnion + `, "default": {"sku": "none"}`))
		got, err := decode(f, withDefault, f.register("s", sr.TypeAvro, avroRecord("Scan", "")))
		require.NoError(t, err)
		require.Equal(t, change{Added: &item{SKU: "none"}}, got.A)
	})
}

func itemUnion(names ...string) string {
	var branches []string
	for _, name := range names {
		branches = append(branches, itemRecord(name))
	}

	return "[" + strings.Join(branches, ",") + "]"
}

func TestAvroRefusesNamesakesInAField(t *testing.T) {
	t.Parallel()
	enum := func(name string) string { return `{"type": "enum", "name": "` + name + `", "symbols": ["A"]}` }
	array := func(items string) string { return `{"type": "array", "items": ` + items + `}` }
	entries := itemUnion("credit.Entry", "debit.Entry")
	for name, tc := range map[string]struct{ writer, reader string }{
		"other namespaces": {itemUnion("v2.credit.Entry", "v2.debit.Entry"), entries},
		"a new namesake": {
			itemUnion("fee.Added", "fee.Removed", "refund.Added"), itemUnion("fee.Added", "fee.Removed"),
		},
		"an optional record":          {`["null", ` + entries[1:], `["null", ` + itemRecord("credit.Entry") + `]`},
		"only the writer has a union": {entries, itemRecord("credit.Entry")},
		"only the reader has a union": {itemRecord("v2.debit.Entry"), entries},
		"in an array":                 {array(entries), array(itemRecord("credit.Entry"))},
		"enums":                       {"[" + enum("a.Kind") + "," + enum("b.Kind") + "]", enum("a.Kind")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			codec := codecOf(t, avro.Format[any](avroField(tc.reader)))
			_, err := codec.Decoder(serde.Schema{Text: avroField(tc.writer)})
			require.ErrorContains(t, err, "a union has several types with that name")
			require.NotErrorIs(t, err, registry.ErrOtherType, "a handler may skip such records")
		})
	}
}

func TestAvroReadsNamesakesByTheirFullNames(t *testing.T) {
	t.Parallel()
	withAlias := func(name, alias string) string { return `{"aliases": ["` + alias + `"], ` + itemRecord(name)[1:] }
	entries := itemUnion("credit.Entry", "debit.Entry")
	for name, tc := range map[string]struct{ writer, reader string }{
		"in another order": {itemUnion("debit.Entry", "credit.Entry"), entries},
		"by aliases": {
			itemUnion("v2.debit.Entry", "v2.credit.Entry"),
			"[" + withAlias("credit.Entry", "v2.credit.Entry") + "," + withAlias("debit.Entry", "v2.debit.Entry") + "]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			framing := f.register("s", sr.TypeAvro, avroField(tc.writer))
			got, err := decode(f, avro.Format[holder[any]](avroField(tc.reader)), framing, avroLong(0), avroString("a"))
			require.NoError(t, err)
			require.Contains(t, got.A, "debit.Entry")
		})
	}
}
