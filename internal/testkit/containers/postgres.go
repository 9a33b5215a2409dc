package containers

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
)

const postgresName = "PostgreSQL"

// PostgresServer is a PostgreSQL with the empty database "cqrsflow" and a superuser of the same name.
type PostgresServer struct {
	*Server
	URL string // for pgx
}

// Postgres returns a PostgreSQL for the test.
func Postgres(t testing.TB, opts ...Option) *PostgresServer {
	t.Helper()
	s := obtain(t, postgresSpec(), opts)
	return &PostgresServer{Server: s, URL: dockerserver.PostgresURL(s.hostPort)}
}

func postgresSpec() *spec { return &spec{Spec: dockerserver.Postgres()} }
