package integration_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
)

var made atomic.Int64

// searchClient returns a client with a unique prefix.
func searchClient(t testing.TB) *elastic.Client {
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
	searchtest.Run(t, searchDatabase, searchClient)
}

// searchDatabase creates an empty database.
func searchDatabase(t testing.TB) string {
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
