package config

import (
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Database returns the connection parameters for PostgreSQL.
func (p *Postgres) Database() pg.Database {
	return pg.Database{URL: p.URL, PoolConfig: p.CustomPool, Connections: p.Connections}
}

// Direct returns the connection parameters that bypass a pooler. The URL is empty if postgres.direct_url is unset.
func (p *Postgres) Direct() pg.Database {
	return pg.Database{URL: p.DirectURL, Variable: "CQRSFLOW_POSTGRES_DIRECT_URL", Connections: p.Connections}
}
