//go:build integration || full

package bench

import (
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func smallSearch(t *testing.T) SQL {
	return SQL{
		Run:    Run{Logger: slog.New(slog.DiscardHandler)},
		Orders: few,
		URL:    pgtest.URL(t),
	}
}

// Both sides must leave the same documents. Otherwise the ratio would compare different work.
func TestSearch(t *testing.T) {
	t.Run("built-in", func(t *testing.T) { compareSidesOfSearch(t, false) })
	t.Run("custom", func(t *testing.T) { compareSidesOfSearch(t, true) })
}

func compareSidesOfSearch(t *testing.T, isCustom bool) {
	fake := elastictest.New(t)
	r, err := measureSearch(t.Context(), smallSearch(t), elastic.Config{URLs: []string{fake.URL}}, isCustom)
	if err != nil {
		t.Fatal(err)
	}
	if r.Bench != "search" || r.Ratio <= 0 || r.Inputs["orders"] != 300 || r.Inputs["events"] != 600 {
		t.Errorf("%+v", r)
	}

	if left := fake.Names(); len(left) > 0 {
		t.Errorf("leftover indexes: %v", left)
	}

	filled := fake.Deleted()
	if len(filled) != 4 {
		t.Fatalf("%d indexes were filled, want 4", len(filled))
	}

	for _, documents := range filled {
		if len(documents) != 300 {
			t.Errorf("%d documents", len(documents))
		}

		if d := cmp.Diff(filled[0], documents); d != "" {
			t.Errorf("the sides leave different documents: %s", d)
		}
	}
}

func TestUnreachableElasticsearch(t *testing.T) {
	if r, err := measureSearch(t.Context(), smallSearch(t),
		elastic.Config{URLs: []string{"http://127.0.0.1:1"}}, false); err == nil {
		t.Errorf("%+v", r)
	}
}
