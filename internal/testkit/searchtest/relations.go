package searchtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

// Trials returns an aggregate type with the relations "owner" and "testers". The testers are in the field "tags".
func Trials(t testing.TB, more ...decider.Option) *aggregates.Type {
	t.Helper()
	testers := decider.Relation("testers", (*samplev1.Sample).GetTags)
	return enginetest.Latest(t, "lab-test", &samplev1.Sample{}, (*samplev1.Sample).GetOwner,
		append([]decider.Option{testers}, more...)...)
}

// Trial returns a state of Trials that contains the word "blue".
func Trial(number int32, owner string, testers ...string) *samplev1.Sample {
	return &samplev1.Sample{Number: number, Owner: owner, Tags: testers, Note: "blue"}
}

// restrictToRelations verifies that rows, pages, totals and facets are those of a scope, and that they follow the rows
// even if the search index does not.
func restrictToRelations(t *testing.T, newSide NewSide) {
	side := newSide(t, Trials(t), listing.Options{List: []string{"number"}, Search: []string{"note"}})
	side.Put("a", Trial(1, "ada"))
	side.Put("b", Trial(2, "bea", "ada", "cleo"))
	side.Put("c", Trial(3, "ada", "ada"))
	side.Put("d", Trial(4, "", "adam"))

	owner, testers := []string{"owner"}, []string{"testers"}
	for want, terms := range map[string][]policy.Term{
		"a c":   {{In: owner}},
		"b c":   {{In: testers}},
		"a b c": {{In: owner}, {In: testers}},
		"c":     {{In: []string{"owner", "testers"}}},
		"b":     {{In: testers, NotIn: owner}},
		"a d":   {{NotIn: testers}},
		"":      nil,
	} {
		side.checkVisible(t, policy.Scope{User: "ada", Terms: terms}, want)
	}

	// Ada leaves both relations, and joins another stream. The search index is paused, so only the rows change.
	changes := Batch(side.Rows,
		side.Event("a", 2, Trial(1, "bea")),
		side.Event("b", 2, Trial(2, "bea", "cleo")),
		side.Event("d", 2, Trial(4, "", "ada")))
	if err := side.Rows.Apply(t.Context(), changes); err != nil {
		t.Fatal(err)
	}

	side.checkVisible(t, policy.Related("ada", "owner", "testers"), "c d")
}

// checkVisible verifies that each kind of read finds exactly the wanted streams, of a to d, in a scope.
func (s *Side) checkVisible(t *testing.T, scope policy.Scope, wantedIDs string) {
	t.Helper()
	want := strings.Fields(wantedIDs)
	var wantFacets []readstore.Facet
	for i, id := range []string{"a", "b", "c", "d"} {
		_, err := s.States.Get(t.Context(), event.StreamID(id), scope)
		if !slices.Contains(want, id) {
			if !errors.Is(err, event.ErrNotFound) {
				t.Errorf("%s: get %s: got %v, want ErrNotFound", scope, id, err)
			}

			continue
		}

		if err != nil {
			t.Errorf("%s: get %s: %v", scope, id, err)
		}

		wantFacets = append(wantFacets, readstore.Facet{Value: fmt.Sprint(i + 1), Count: 1})
	}

	for _, words := range []string{"", "blue"} {
		filter := readstore.StateFilter{Scope: &scope, Sort: "number", Limit: 1}
		if got := s.pages(filter, words); !slices.Equal(got, want) {
			t.Errorf("%s: the pages for %q have %v, want %v", scope, words, got, want)
		}

		filter.Count = true
		filter.Facets = s.List.Fields
		page, _ := s.find(filter, words)
		if page.Total != len(want) || !slices.Equal(page.Facets["number"], wantFacets) {
			t.Errorf("%s: %q counts %d and %v, want %d and %v",
				scope, words, page.Total, page.Facets["number"], len(want), wantFacets)
		}

		if words != "" && len(want) > 0 && len(page.Items[0].Highlights["note"]) == 0 {
			t.Errorf("%s: the first hit has no highlight", scope)
		}
	}
}
