package search

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/internal/containers"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithPostgres(), containers.WithElasticsearch())
}

var made atomic.Int64

// client returns a client with a unique prefix.
func client(t testing.TB) *elastic.Client {
	t.Helper()
	c, err := elastic.Connect(elastic.Config{
		URLs:   []string{containers.Elasticsearch(t).URL},
		Prefix: fmt.Sprintf("t%d-%d", time.Now().UnixNano(), made.Add(1)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestElasticsearch(t *testing.T) {
	t.Parallel()
	containers.Require(t)
	searchtest.Run(t, database, client)
}

// database creates an empty database.
func database(t testing.TB) string {
	t.Helper()
	server := containers.Postgres(t).URL
	conn, err := pgx.Connect(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	name := fmt.Sprint("search_", made.Add(1))
	if _, err := conn.Exec(t.Context(), "CREATE DATABASE "+name+" STRATEGY FILE_COPY"); err != nil {
		t.Fatal(err)
	}

	return strings.Replace(server, "/cqrsflow?", "/"+name+"?", 1)
}
