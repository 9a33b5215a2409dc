package bench

import (
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/mirror"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
)

// Both sides must leave the same documents. Otherwise the ratio would compare different work.
func TestSearch(t *testing.T) {
	fake := elastictest.New(t)
	var steps atomic.Int64
	r, err := RunSearch(t.Context(), Search{Run: quiet(&steps), Orders: few, URL: server(t), Elasticsearch: mirror.ClientConfig{URLs: []string{fake.URL}}})
	if err != nil {
		t.Fatal(err)
	}
	checkReport(t, r, "search", map[string]any{"orders": 300.0, "events": 600.0})
	if steps.Load() == 0 {
		t.Error("no progress")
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
	var steps atomic.Int64
	c := Search{Run: quiet(&steps), Orders: few, URL: server(t), Elasticsearch: mirror.ClientConfig{URLs: []string{"http://127.0.0.1:1"}}}
	if r, err := RunSearch(t.Context(), c); err == nil {
		t.Errorf("%+v", r)
	}
}
