//go:build integration || full

package indexing_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// side is a list with its search index.
type side struct {
	*searchtest.Side
	Index    indexing.Index
	Versions *indexing.Versions
}

// connect returns a client with the default prefix, which is closed with the test.
func connect(t testing.TB, url string) *elastic.Client {
	t.Helper()
	client, err := elastic.Connect(elastic.Config{URLs: []string{url}})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// newSide creates the tables in an empty database, and the index.
func newSide(t testing.TB, url string, client *elastic.Client, typ *aggregates.Type, options listing.Options) *side {
	t.Helper()
	s := &side{Side: searchtest.New(t, url, typ, options)}
	s.Index = indexing.Index{List: s.List, Client: client}
	require.NoError(t, postgres.Migrate(t.Context(), postgres.Config{URL: url}, s.Index))

	recorded, err := s.Store.Versions(s.Index)
	require.NoError(t, err)

	s.Versions = indexing.NewVersions(s.Store, recorded, s.Index, slog.New(slog.DiscardHandler))
	s.States = indexing.NewStates(readstore.NewStates(s.Store.Pool(), s.List), client)
	s.Mirror = s.openSession(t, s.Versions)
	s.Refresh = func() { s.refresh(t) }
	return s
}

func (s *side) openSession(t testing.TB, versions rebuild.Store) runner.Session {
	t.Helper()
	return enginetest.OpenSession(t, versions, searchtest.Partition(s.List.Type.Name))
}

// refresh makes the documents visible, and lets searches use the index.
func (s *side) refresh(t testing.TB) {
	t.Helper()
	names, err := s.Index.Client.List(t.Context(), s.Index.Name()+"-")
	require.NoError(t, err)
	require.NoError(t, s.Versions.Index(t.Context(), 1))

	for _, name := range names {
		require.NoError(t, s.Index.Client.Refresh(t.Context(), name))
	}
}
