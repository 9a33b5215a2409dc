package elastic

import (
	"encoding/json"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func orders(t testing.TB) *listing.List {
	t.Helper()
	typ, ok := shoptest.Lookup("order")
	require.True(t, ok)
	c, err := listing.New(typ, listing.Options{
		List:   []string{"customer", "total", "total.currency", "paidAt"},
		Search: []string{"lines.name", "lines.sku", "customer", "notes.text", "total.currency"},
	})
	require.NoError(t, err)
	return c
}

func TestAppendDocument(t *testing.T) {
	for state, want := range map[string]string{
		`{}`: `"fields":{"customer":"","total":0,"total_currency":"","paid_at":""},"texts":{"a":["o 1"]}`,
		`{"lines": [{"name": "Kind of \"Blue\""}, {"name": "?"}, {"name": "\u00c9t\u00e9"}], "notes": [{"text": "a gift"}], "customer": "a\\b",
			"total": {"amount": "9.50", "currency": "USD"}, "paidAt": "2026-01-02T03:04:05.5Z"}`: `
			"fields":{"customer":"a\\b","total":9.5,"total_currency":"USD","paid_at":"2026-01-02T03:04:05.5"},
			"texts":{"a":["o 1","kind of blue","ete"],"c":["a b"],"d":["a gift","usd"]}`,
	} {
		got := AppendDocument(nil, orders(t), Row{
			ID:      "o-1",
			State:   state,
			Created: time.UnixMicro(1),
			Updated: time.UnixMicro(2),
		})
		require.JSONEq(t, `{"id":"o-1","created":1,"updated":2,`+want+`}`, string(got))
	}
}

// No text can end its string, or its line of a bulk request.
func FuzzAppendDocument(f *testing.F) {
	for _, seed := range []string{"", `"}\`, "a\n{\"delete\":{}}\n", "＂＼ ″ ﷺ 🎉\x1e\u2028", "NaN", "-Inf", "1e999"} {
		f.Add(seed)
	}

	of := orders(f)
	f.Fuzz(func(t *testing.T, text string) {
		text = string([]rune(text)) // rows are UTF-8
		state, err := json.Marshal(object{
			"customer": text,
			"lines":    []object{{"name": text}},
			"total":    object{"amount": text},
		})
		require.NoError(t, err)
		document := AppendDocument(nil, of, Row{ID: event.StreamID(text), State: string(state)})
		require.True(t, utf8.Valid(document))
		require.NotContains(t, string(document), "\n")
		var got struct {
			ID     string
			Fields struct{ Customer string }
		}
		require.NoError(t, json.Unmarshal(document, &got))
		require.Equal(t, text, got.ID)
		require.Equal(t, Term(text), got.Fields.Customer)
	})
}
