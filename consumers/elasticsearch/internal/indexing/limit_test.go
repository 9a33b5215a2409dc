//go:build integration || full

package indexing_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// behindProxy is like open, but a proxy refuses requests of more than 2,000 bytes.
func behindProxy(t *testing.T) (*side, *elastictest.Server) {
	t.Helper()
	server := elastictest.New(t)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > 2000 {
			http.Error(w, "<html>too large</html>", http.StatusRequestEntityTooLarge)
			return
		}

		server.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)

	options := listing.Options{List: []string{"customer"}, Search: []string{"lines.name"}}
	return newSide(t, pgtest.URL(t), connect(t, proxy.URL), searchtest.Sales(t), options), server
}

func TestRequestsThatAreTooLargeAreDivided(t *testing.T) {
	t.Parallel()
	s, server := behindProxy(t)
	var events []event.Recorded
	var streams []string
	for i := range 200 {
		id := fmt.Sprint("order-number-", i)
		streams = append(streams, id)
		events = append(events, s.Event(id, 1, blue("ada")))
	}

	s.Apply(events...)
	assert.Len(t, documents(t, server), 200)

	stored, err := s.Index.Client.Get(t.Context(), server.Names()[0], append(streams, "missing")...)
	require.NoError(t, err)
	require.Len(t, stored, 201)
	assert.True(t, stored[199].Found)
	assert.False(t, stored[200].Found)
}

func TestOnlyTheDocumentThatIsTooLargeIsRejected(t *testing.T) {
	t.Parallel()
	s, server := behindProxy(t)
	s.Put("b", blue("bea"))

	large := searchtest.Sale("bea", "9.50", "USD", strings.Repeat("blue ", 500), "")
	events := []event.Recorded{s.Event("a", 1, blue("ada")), s.Event("b", 2, large), s.Event("c", 1, blue("cleo"))}
	require.NoError(t, s.Rows.Apply(t.Context(), searchtest.Batch(s.Rows, events...)))

	var rejection *readmodel.RejectionError
	require.ErrorAs(t, s.Mirror.Apply(t.Context(), searchtest.Batch(s.Mirror, events...)), &rejection)
	assert.EqualValues(t, "b", rejection.Stream)
	assert.ErrorContains(t, rejection, "413")
	assert.Equal(t, "a c", ids(documents(t, server)), "the former document of b is removed")
}

func TestSearchThatIsTooLargeUsesPostgreSQL(t *testing.T) {
	t.Parallel()
	s, _ := behindProxy(t)
	s.Put("a", blue("ada"))
	s.Refresh()

	customers := readstore.Condition{Field: s.List.Fields[0], Compare: "="}
	for range 400 {
		customers.Values = append(customers.Values, "ada")
	}

	filter := readstore.StateFilter{Limit: 1, Where: []readstore.Condition{customers}}
	page, err := s.States.List(t.Context(), forBlue(t, filter))
	require.NoError(t, err)
	assert.Equal(t, "a", listed(page.Items))
}
