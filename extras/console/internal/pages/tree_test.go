package pages

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// shown formats lines like a page: indented, with "•" where an item begins, and a sign for each change.
func shown(lines []line) string {
	var b strings.Builder
	for _, l := range lines {
		sign := map[string]string{"": " ", "added": "+", "removed": "-", "changed": "~", "folded": "…"}[l.Change]
		first := map[bool]string{true: "• "}[l.First]
		text := strings.TrimSpace(fmt.Sprintf("%s %s", l.Key, l.Text))
		if l.Was != "" {
			text += " (" + l.Was + ")"
		}

		b.WriteString(sign + strings.Repeat("  ", l.Depth) + first + text + "\n")
	}

	return b.String()
}

func TestWhatHasChanged(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"members in their order": {
			`{"z":1,"a":"x","gone":true}`,
			`{"z":2,"new":null,"a":"x"}`,
			"~z 2 (1)\n+new null\n a x\n-gone yes\n",
		},
		"from nothing": {`null`, `{"a":[]}`, "+a\n"},
		"items by what they begin with": {
			`{"lines":[{"sku":"a","n":1},{"sku":"b","n":1}]}`,
			`{"lines":[{"sku":"b","n":2},{"sku":"c","n":1}]}`,
			" lines\n-  • sku a\n-  n 1\n   • sku b\n~  n 2 (1)\n+  • sku c\n+  n 1\n",
		},
		"the same item twice": {`{"l":["x","x"]}`, `{"l":["x","x","x"]}`, " l\n   • x\n   • x\n+  • x\n"},
		"money and times": {
			`{"t":{"amount":"1.00","currency":"USD"}}`,
			`{"t":{"amount":"2.50","currency":"USD"},"at":"2026-05-01T10:00:00.5Z"}`,
			"~t 2.50 USD (1.00 USD)\n+at 2026-05-01 10:00:00.500\n",
		},
		"another kind of value": {`{"a":1}`, `{"a":{"b":1}}`, " a\n+  b 1\n"},
	} {
		if diff := cmp.Diff(c.want,
			shown(diffLines(parseTree([]byte(c.before)), parseTree([]byte(c.after)), false))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// Unchanged items of a long list are left out, unless all are requested.
func TestLongListsAreFolded(t *testing.T) {
	items := make([]string, 50)
	for i := range items {
		items[i] = fmt.Sprintf("n%d", i)
	}

	list := func(items []string) *node {
		b, _ := json.Marshal(map[string]any{"l": items})
		return parseTree(b)
	}
	want := " l\n   • n0\n   • n1\n…  45\n   • n47\n   • n48\n+  • n49\n"
	if got := shown(diffLines(list(items[:49]), list(items), false)); got != want {
		t.Errorf("%s", got)
	}

	if got := diffLines(list(items[:49]), list(items), true); len(got) != 51 {
		t.Errorf("all are %d lines", len(got))
	}
}

// A time means the whole of what it names: a date its whole day, a minute its whole minute. One with six digits is
// exact.
func TestMoments(t *testing.T) {
	happened := time.Date(2026, 5, 1, 10, 0, 5, 123_456_000, time.UTC)
	for text, want := range map[string]bool{
		"2026-05-01":                       true,
		"2026-04-30":                       false,
		"2026-05-01+13:00":                 true,
		"2026-05-01+14:00":                 false,
		"2026-04-30-09:00":                 false,
		"2026-04-30-12:00":                 true,
		"2026-05-01 10:00":                 true,
		"2026-05-01T12:00+02:00":           true,
		"2026-05-01 09:59":                 false,
		utc.format(happened, exactLayout):  true,
		"2026-05-01T10:00:05.123":          true,
		"2026-05-01 10:00:05.122":          false,
		"2026-05-01 10:00:05.123455":       false,
		"2026-05-01 10:00:05":              true,
		"2026-05-01T10:00:05.123456Z":      true,
		"2026-05-01T12:00:05.123455+02:00": false,
	} {
		at, err := utc.end(text)
		if err != nil || happened.After(at) == want {
			t.Errorf("%s is %v, %v", text, at, err)
		}

		d := streamData{Effective: true, At: at}
		if d.Counted(streamEvent{Time: happened}) != want {
			t.Errorf("%s: the event counts: %v", text, !want)
		}
	}

	for _, text := range []string{"", "yesterday", "2026-13-01", "12:00"} {
		if at, err := utc.end(text); err == nil {
			t.Errorf("%q is %v", text, at)
		}
	}
}

// Numbers have no exponents, and times have a place of their own, so that a page can show them in its zone.
func TestNumbersAndTimes(t *testing.T) {
	lines := plainLines(parseTree([]byte(`{"small":2.6e-06,"large":1.5E3,"text":"1e3","at":"2026-05-01T10:00:00Z"}`)))
	if lines[0].Text != "0.0000026" || lines[1].Text != "1500" || lines[2].Text != "1e3" || lines[3].At.IsZero() {
		t.Errorf("%+v", lines)
	}

	if c := cellOf("n", []byte("1234567.5")); c.Text != "1,234,567.5" || !c.Number {
		t.Errorf("%+v", c)
	}
}

// A chart has a place for every time between the first and the last, and no more columns than fit.
func TestTimesHaveTheirPlace(t *testing.T) {
	day := func(s string) time.Time { d, _ := time.Parse(time.DateOnly, s); return d }
	for _, c := range []struct {
		days        []string
		n           int
		first, last string
	}{
		{[]string{"2026-05-01", "2026-05-04"}, 4, "2026-05-01", "2026-05-04"},
		{[]string{"2026-12-30", "2025-12-31"}, 13, "2025-12", "2026-12"},
		{[]string{"1998-06-30", "2026-12-01", "1998-06-01"}, 29, "1998", "2026"},
	} {
		var days []time.Time
		for _, d := range c.days {
			days = append(days, day(d))
		}

		bars := sumByPeriod(days, make([]float64, len(days)))
		if len(bars) != c.n || bars[0].Label != c.first || bars[len(bars)-1].Label != c.last {
			t.Errorf("%v: %+v", c.days, bars)
		}
	}
}

// A body that fills in a form comes back unchanged.
func TestAFormIsItsBody(t *testing.T) {
	c := &catalog{
		schemas: map[string]*schema{
			"Line": {
				Type: "object",
				Properties: map[string]*schema{
					"sku":  {Type: "string"},
					"n":    {Type: "integer"},
					"gift": {Type: "boolean"},
				},
			},
		},
	}
	s := &schema{
		Type: "object",
		Properties: map[string]*schema{
			"lines": {Type: "array", Items: &schema{Ref: "#/components/schemas/Line"}},
			"note":  {Type: "string"},
			"any":   {},
		},
	}
	const body = `{"any":{"a":[1]},"lines":[{"gift":true,"n":12,"sku":"a"},{"sku":"b"}],"note":"x"}`
	typed := url.Values{
		"any": {`{"a":[1]}`}, "note": {"x"},
		"lines[0].gift": {"true"}, "lines[0].n": {"12"}, "lines[0].sku": {"a"}, "lines[1].sku": {"b"},
	}

	form := url.Values{}
	var fill func([]field)
	fill = func(fields []field) {
		for _, f := range fields {
			fill(f.Fields)
			if f.Fields == nil {
				form.Set(f.Name, f.Value)
			}
		}
	}
	fill(c.fields(&command{Schema: s}, c.readForm(s, typed, "")))
	got, wrong := c.toJSON(s, withoutEmptyItems(c.readForm(s, form, "")), "", utc)
	if b, err := json.Marshal(got); string(b) != body || err != nil || wrong != nil {
		t.Errorf("%s, %v, %v", b, err, wrong)
	}
}
