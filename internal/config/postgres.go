package config

import (
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Database returns the connection parameters for PostgreSQL.
func (p *Postgres) Database() pgschema.Database {
	return pgschema.Database{URL: p.URL, PoolConfig: p.CustomPool, Connections: p.Connections}
}

// Direct returns the connection parameters that bypass a pooler. The URL is empty if postgres.direct_url is unset.
func (p *Postgres) Direct() pgschema.Database {
	return pgschema.Database{URL: p.DirectURL, Variable: "CQRSFLOW_POSTGRES_DIRECT_URL", Connections: p.Connections}
}
