package readstore_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// Elasticsearch runs the same searches in TestElasticsearch.
func TestSearchInPostgres(t *testing.T) {
	t.Parallel()
	searchtest.Run(t, func(t testing.TB, typ *aggregates.Type, options listing.Options) *searchtest.Side {
		return searchtest.New(t, pgtest.URL(t), typ, options)
	})
}

// leaving is a context whose caller leaves once the rows have been read: after that many checks.
type leaving struct {
	context.Context
	checks *atomic.Int64
}

func (c leaving) Err() error {
	if c.checks.Add(-1) < 0 {
		return context.Canceled
	}

	return nil
}

// Highlighting large states takes long, and ends with the request.
func TestSearchEndsWithItsRequest(t *testing.T) {
	t.Parallel()
	s := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), listing.Options{
		List:   []string{},
		Search: []string{"lines.name"},
	})
	s.Put("a", searchtest.Sale("ada", "1.00", "USD", "Kind of Blue", ""))
	s.Put("b", searchtest.Sale("bea", "1.00", "USD", "Blue Train", ""))
	var checks atomic.Int64
	search := func(n int64) (readstore.Found, error) {
		checks.Store(n)
		return s.States.List(leaving{context.WithoutCancel(t.Context()), &checks}, readstore.StateFilter{
			Limit: 10,
			Words: []fulltext.Word{{Terms: []string{"blue"}}},
		})
	}
	const many = 1000
	for range 2 { // the first one connects
		if found, err := search(many); err != nil || len(found.Items) != 2 {
			t.Fatal(found, err)
		}
	}

	found, err := search(many - checks.Load() - 1)
	assert.Error(t, err)
	require.Len(t, found.Items, 2)
	assert.NotEmpty(t, found.Items[0].Highlights)
	assert.Empty(t, found.Items[1].Highlights)
}
