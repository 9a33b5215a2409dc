package readstore_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/fulltext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestABroadSearchIsBounded(t *testing.T) {
	t.Parallel()
	options := listing.Options{List: []string{"customer"}, Search: []string{"lines.name", "notes.text"}}
	s := searchtest.New(t, pgtest.URL(t), searchtest.Sales(t), options)
	s.Put("a-oldest", searchtest.Sale("ada", "1.00", "USD", "blue", ""))
	var events []event.Recorded
	for i := range readstore.MaxExamined - 1 {
		events = append(events, s.Event(fmt.Sprint("s-", i), 1, searchtest.Sale("bea", "1.00", "USD", "", "blue")))
	}

	s.Apply(events...)
	search := func(filter readstore.StateFilter) readstore.Found {
		filter.Words = []fulltext.Word{{Terms: []string{"blue"}}}
		filter.Limit = 1
		found, err := s.States.List(t.Context(), filter)
		require.NoError(t, err)
		return found
	}
	complete := search(readstore.StateFilter{})
	assert.False(t, complete.Bounded)
	assert.Equal(t, "a-oldest", complete.Items[0].ID)

	s.Put("z-newest", searchtest.Sale("bea", "1.00", "USD", "blue", ""))
	for _, words := range []string{"common", "rare in the newest rows"} {
		if words != "common" {
			for i := range 50 {
				s.Put(fmt.Sprint("zz-", i), searchtest.Sale("bea", "1.00", "USD", "red", ""))
			}
		}

		first := search(readstore.StateFilter{Facets: s.List.Fields})
		assert.True(t, first.Bounded)
		assert.True(t, first.More)
		assert.Equal(t, "z-newest", first.Items[0].ID)
		assert.Equal(t, []readstore.Facet{{Value: "bea", Count: readstore.MaxExamined}}, first.Facets["customer"])
		assert.True(t, search(readstore.StateFilter{Cursor: first.Cursor}).Bounded)

		sorted := search(readstore.StateFilter{Sort: "id", Count: true})
		assert.False(t, sorted.Bounded)
		assert.Equal(t, "a-oldest", sorted.Items[0].ID)
	}
}
