package containers

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

const elasticsearchName = "Elasticsearch"

// ElasticsearchServer is a single node without security.
type ElasticsearchServer struct {
	*Server
	URL string // http://host:port
}

// Elasticsearch returns an Elasticsearch for the test.
func Elasticsearch(t testing.TB, opts ...Option) *ElasticsearchServer {
	t.Helper()
	s := obtain(t, elasticsearchSpec(), opts)
	return &ElasticsearchServer{Server: s, URL: "http://" + s.hostPort}
}

func elasticsearchSpec() *spec { return jvmSpec(dockerserver.Elasticsearch()) }
