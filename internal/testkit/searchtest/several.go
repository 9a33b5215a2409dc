package searchtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

// filterBySeveral tests filters with several values and filters on repeated fields, with and without search terms.
func filterBySeveral(t *testing.T, newSide NewSide) {
	side := newSide(t, enginetest.Latest(t, "lab-test", &samplev1.Sample{}, (*samplev1.Sample).GetOwner),
		listing.Options{
			Search: []string{"note"},
			List: []string{
				"owner", "status", "number", "value", "flag", "tags", "phases", "counts", "parts.number",
				"parts.tags",
			},
		})
	const running, odd = samplev1.SampleStatus_SAMPLE_STATUS_RUNNING, `"?', {x}\`
	long := strings.Repeat("ü", 3000)
	side.Put("a", &samplev1.Sample{Note: "found"})
	side.Put("b", &samplev1.Sample{
		Note:   "found",
		Owner:  "bea",
		Number: 1,
		Value:  0.5,
		Tags:   []string{"red", "blue", "red"},
		Phases: []samplev1.SampleStatus{running, 0},
		Counts: []int64{7, 1 << 60},
	})
	side.Put("c", &samplev1.Sample{
		Note:   "found",
		Owner:  long + "c",
		Number: 2,
		Status: running,
		Tags:   []string{"blue", "", odd, long + "c"},
		Counts: []int64{7, 0},
	})
	side.Put("d", &samplev1.Sample{
		Note: "found", Owner: long + "d", Number: 3, Flag: true, Tags: []string{"7"},
		Parts: []*samplev1.Sample{{Number: 4, Tags: []string{"x", "y"}}, {}, {Number: 4, Tags: []string{"z"}}},
	})
	is := func(name string, values ...any) readstore.Condition {
		return readstore.Condition{Field: side.field(name), Compare: "=", Values: values}
	}
	allOf := func(name string, values ...any) readstore.Condition {
		condition := is(name, values...)
		condition.All = true
		return condition
	}
	not := func(condition readstore.Condition) readstore.Condition {
		condition.Negated = true
		return condition
	}
	numberAtLeastTwo := readstore.Condition{Field: side.field("number"), Compare: ">=", Values: []any{"2"}}
	for _, searchText := range []string{"", "found"} {
		for _, tc := range []struct {
			where []readstore.Condition
			want  string
		}{
			{[]readstore.Condition{is("owner", "bea", long+"d", "nobody")}, "b d"},
			{[]readstore.Condition{is("number", "0", "3", "3")}, "a d"},
			{[]readstore.Condition{is("status", "running", "running")}, "c"},
			{[]readstore.Condition{is("value", 0.5, 7.0)}, "b"},
			{[]readstore.Condition{is("flag", true, false)}, "a b c d"},
			{[]readstore.Condition{is("tags", "blue")}, "b c"},
			{[]readstore.Condition{is("tags", "red", "blue", "7")}, "b c d"},
			{[]readstore.Condition{is("tags", "Red", "re", long)}, ""},
			{[]readstore.Condition{is("tags", odd)}, "c"},
			{[]readstore.Condition{is("tags", long+"c")}, "c"},
			{[]readstore.Condition{is("phases", "running")}, "b"},
			{[]readstore.Condition{is("counts", fmt.Sprint(1<<60))}, "b"},
			{[]readstore.Condition{is("counts", fmt.Sprint(1<<60+1), "0")}, "c"},
			{[]readstore.Condition{is("parts.number", "4")}, "d"},
			{[]readstore.Condition{is("parts.number", "0")}, ""},
			{[]readstore.Condition{is("parts.tags", "z")}, "d"},
			{[]readstore.Condition{is("tags", "blue", "7"), is("number", "2", "3", "9")}, "c d"},
			{[]readstore.Condition{allOf("tags", "red", "blue")}, "b"},
			{[]readstore.Condition{allOf("tags", "blue", "blue")}, "b c"},
			{[]readstore.Condition{allOf("tags", "blue", "7")}, ""},
			{[]readstore.Condition{allOf("counts", "7", "0")}, "c"},
			{[]readstore.Condition{allOf("parts.tags", "x", "z")}, "d"},
			{[]readstore.Condition{not(is("owner", "bea", long+"d"))}, "a c"},
			{[]readstore.Condition{not(is("status", "running"))}, "a b d"},
			{[]readstore.Condition{not(is("value", 0.5))}, "a c d"},
			{[]readstore.Condition{not(is("flag", false))}, "d"},
			{[]readstore.Condition{not(numberAtLeastTwo)}, "a b"},
			{[]readstore.Condition{not(is("tags", "red", "7"))}, "a c"},
			{[]readstore.Condition{not(allOf("tags", "red", "blue"))}, "a c d"},
			{[]readstore.Condition{is("tags", "blue"), not(is("tags", "red")), not(is("number", "1"))}, "c"},
		} {
			filter := readstore.StateFilter{Sort: "id", Where: tc.where, Limit: 1, Count: true}
			page, _ := side.find(filter, searchText)
			ids := side.pages(filter, searchText)
			if strings.Join(ids, " ") != tc.want || page.Total != len(strings.Fields(tc.want)) {
				t.Errorf("%q with %s %.20v: %v of %d, want %s",
					searchText, tc.where[0].Field.Name, tc.where[0].Values, ids, page.Total, tc.want)
			}
		}

		page, _ := side.find(readstore.StateFilter{
			Where:  []readstore.Condition{is("number", "1", "3")},
			Facets: side.List.Fields[5:], // the repeated fields
		}, searchText)
		const want = "map[counts:[{7 1} {1152921504606846976 1}] parts.number:[{4 1}] parts.tags:[{x 1} {y 1} {z " +
			"1}] phases:[{running 1}] tags:[{7 1} {blue 1} {red 1}]]"
		if got := fmt.Sprint(page.Facets); got != want {
			t.Errorf("%q has the facets\n%s, want\n%s", searchText, got, want)
		}

		page, _ = side.find(readstore.StateFilter{
			Sort:   "id",
			Limit:  1,
			Where:  []readstore.Condition{is("tags", "blue", "7")},
			Facets: side.List.Fields[5:6], // only "tags"
		}, searchText)
		if got := page.Facets["tags"]; len(got) != 4 || got[0] != (readstore.Facet{Value: "blue", Count: 2}) {
			t.Errorf("%q has the tags %.20v", searchText, got)
		}

		if _, err := side.States.List(t.Context(), readstore.StateFilter{
			Sort:   "id",
			Limit:  1,
			Where:  []readstore.Condition{is("tags", "blue")},
			Cursor: page.Cursor,
		}); !errors.Is(err, readstore.ErrBadCursor) {
			t.Errorf("a cursor of other values: %v", err)
		}
	}

	_, err := side.States.List(t.Context(), readstore.StateFilter{Sort: "tags", Limit: 1})
	if !errors.As(err, new(*readstore.BadSortError)) {
		t.Errorf("sorted by a repeated field: %v", err)
	}

	var tags string
	const query = `SELECT tags::text || (counts->>0)::int + 1 FROM {views}.lab_tests WHERE tags @> '["red"]'`
	err = side.Store.Pool().QueryRow(t.Context(), query).Scan(&tags)
	if err != nil || tags != `["red", "blue", "red"]8` {
		t.Errorf("the view has %s, %v", tags, err)
	}
}
