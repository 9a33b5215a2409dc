package integration_test

import (
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

// PostgreSQL runs the same searches in TestSearchInPostgres. This test is not next to the search engine, because it
// would have to start another Elasticsearch there.
func TestElasticsearch(t *testing.T) {
	t.Parallel()
	containers.Require(t)
	searchtest.Run(t, func(t testing.TB, typ *aggregates.Type, options listing.Options) *searchtest.Side {
		name := "search" + strings.ToLower(rand.Text()[:8])
		url := searchDatabase(t, name)
		side := searchtest.New(t, url, typ, options)
		addIndex(t, side, url, name)
		return side
	})
}

// addIndex gives a list its search index, in the same way as the roles project and api get it from the feature.
func addIndex(t testing.TB, side *searchtest.Side, databaseURL, prefix string) {
	t.Helper()
	prog, err := program.New(elasticsearch.Part(), program.PartOf(program.Entry{Type: side.List.Type}))
	require.NoError(t, err)
	prog.Lists = []*listing.List{side.List}

	settings, err := config.Load(config.Input{Schema: prog.Schema, Environ: []string{
		"CQRSFLOW_ROLES=project,api",
		"CQRSFLOW_POSTGRES_URL=" + databaseURL,
		"CQRSFLOW_ELASTICSEARCH_URL=" + containers.Elasticsearch(t).URL,
	}})
	require.NoError(t, err)

	log := slog.New(slog.DiscardHandler)
	feature := prog.Feature("elasticsearch")
	index := feature.Consumers(prog, settings)[0].Projection.Model
	require.NoError(t, consumerserver.MigrateStore(t.Context(), settings, log, index))

	settings.General.Prefix = prefix // The tests share the server, but not the database.
	group := lifecycle.New(lifecycle.Config{Logger: log})
	t.Cleanup(func() { assert.NoError(t, group.Wait(t.Context())) })
	env := &process.Env{Host: &process.Host{Settings: settings, Log: log, Group: group}}
	extension, err := feature.Open(t.Context(), prog, env)
	require.NoError(t, err)

	recorded, err := side.Store.Versions(index)
	require.NoError(t, err)

	versions := extension.Sinks[index.Name()](side.Store, recorded)
	searcher := extension.Searcher(side.Store.Pool())
	side.Mirror = enginetest.OpenSession(t, versions, searchtest.Partition(side.List.Type.Name))
	side.States = searcher.Search(readstore.NewStates(side.Store.Pool(), side.List))
	side.Refresh = func() {
		require.NoError(t, versions.Index(t.Context(), 1))
		// A refresh gives up after a few seconds, which a server that other tests keep busy can exceed.
		poll.Eventually(t, time.Minute, "the index is refreshed", func() error { return searcher.Refresh(t.Context()) })
	}
}

// searchDatabase creates an empty database, and returns its URL.
func searchDatabase(t testing.TB, name string) string {
	t.Helper()
	server := containers.Postgres(t).URL
	conn, err := pgx.Connect(t.Context(), server)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	_, err = conn.Exec(t.Context(), "CREATE DATABASE "+name+" STRATEGY FILE_COPY")
	require.NoError(t, err)
	return strings.Replace(server, "/cqrsflow?", "/"+name+"?", 1)
}
