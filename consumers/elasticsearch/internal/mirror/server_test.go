package mirror_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// PostgreSQL runs the same searches in TestSearchInPostgres.
func TestElasticsearch(t *testing.T) {
	t.Parallel()
	server := containers.Elasticsearch(t)
	postgres := containers.Postgres(t)
	sides := 0
	searchtest.Run(t, func(t testing.TB, typ *aggregates.Type, options listing.Options) *searchtest.Side {
		sides++
		name := fmt.Sprint("search", sides)
		client, err := elastic.Connect(elastic.Config{URLs: []string{server.URL}, Prefix: name})
		require.NoError(t, err)
		t.Cleanup(client.Close)

		return newSide(t, createDatabase(t, postgres.URL, name), client, typ, options).Side
	})
}

// createDatabase creates an empty database, and returns its URL.
func createDatabase(t testing.TB, server, name string) string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), server)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	_, err = conn.Exec(t.Context(), "CREATE DATABASE "+name+" STRATEGY FILE_COPY")
	require.NoError(t, err)
	return strings.Replace(server, "/cqrsflow?", "/"+name+"?", 1)
}
