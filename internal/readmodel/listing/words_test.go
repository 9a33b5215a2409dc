package listing

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
)

func searched(t *testing.T, fields ...string) *List {
	t.Helper()
	c, err := New(orders(t), Options{Search: append([]string{}, fields...)})
	if err != nil {
		t.Fatal(err)
	}

	return c
}

func TestVector(t *testing.T) {
	encode := func(state *orderv1.OrderState) EncodedView {
		encoded, err := codec.Marshal(state)
		require.NoError(t, err)
		return encoded
	}
	state := encode(&orderv1.OrderState{
		Customer: "Ada",
		Lines:    []*orderv1.LineItem{{Sku: "cd-1", Name: "Kind of Blue"}, {Name: "Ascension"}},
		Notes:    []*orderv2.Note{{Text: "a gift"}},
	})
	// Texts have ranks in the order of the fields, and a gap between them.
	got := searched(t, "lines.name", "notes.text").Vector("o-1", state)
	if want := "'o':1A '1':2A 'kind':4A 'of':5A 'blue':6A 'ascension':8A 'a':10B 'gift':11B "; got != want {
		t.Errorf("%s, not %s", got, want)
	}

	all := searched(t)
	if got := all.Vector("o-1", state); !strings.Contains(got, "'ada':4D") || !strings.Contains(got, "'blue':") ||
		!strings.Contains(got, "'gift':") || strings.Contains(got, "0001") {
		t.Errorf("all texts: %s", got)
	}

	long := all.Vector("o-1", encode(&orderv1.OrderState{Customer: strings.Repeat("word ", 2*maxWords) + "needle"}))
	if n := strings.Count(long, "'word"); n != maxWords-1 { // without the two of the ID, and one for the rest
		t.Errorf("%d words of a long text", n)
	}
	if !strings.Contains(long, "'needle':") {
		t.Error("the last word of a long text is missing")
	}

	if n := len(all.Vector("o-1", encode(&orderv1.OrderState{
		Customer: strings.Repeat(strings.Repeat("𐐷", 64)+" ", maxWords),
	}))); n > maxBytes+1000 {
		t.Errorf("%d bytes of one with long words", n)
	}

	if got := all.Vector("o-1", encode(nil)); got != "'o':1A '1':2A " {
		t.Errorf("of no state: %s", got)
	}
}

func TestQuery(t *testing.T) {
	for q, want := range map[string]string{
		"printer":               "('printer':*)",
		`"on fire" Prin`:        "(('on' | 'on ':*) <-> ('fire' | 'fire ':*)) & ('prin':*)",
		"AB-12 x ":              "(('ab' | 'ab ':*) <-> ('12' | '12 ':*)) & ('x':*)",
		"x AB-12":               "('x') & ('ab' & '12':*)",
		"&":                     "",
		"& !":                   "",
		`it's \ ' "quoted\'\""`: "('its') & ('quoted')",
	} {
		words, err := fulltext.Parse(q)
		if err != nil {
			t.Fatal(err)
		}

		if got := Query(words); got != want {
			t.Errorf("%s: %s, not %s", q, got, want)
		}
	}
}

func TestHighlights(t *testing.T) {
	words, err := fulltext.Parse("blu")
	if err != nil {
		t.Fatal(err)
	}

	row := `{"customer":"blue","lines":[{"name":"Kind of Blue"},{"name":"red"},{"name":"<Blues>"}],"notes":[{"text":"none"}]}`
	got := searched(t, "lines.name", "notes.text").Highlights("blue-1", []byte(row), words)
	if diff := cmp.Diff(map[string][]string{
		"id":         {"<em>blue</em>-1"},
		"lines.name": {"Kind of <em>Blue</em>", "&lt;<em>Blues</em>&gt;"},
	}, got); diff != "" {
		t.Error(diff)
	}
}
