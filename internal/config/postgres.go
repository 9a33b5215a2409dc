package config

import (
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Database returns how to connect to PostgreSQL.
func (p *Postgres) Database() pgschema.Database {
	return pgschema.Database{URL: p.URL, PoolConfig: p.CustomPool}
}

// Direct returns how to connect past a pooler. Its URL is empty if that is not set.
func (p *Postgres) Direct() pgschema.Database {
	return pgschema.Database{URL: p.DirectURL, Variable: "CQRSFLOW_POSTGRES_DIRECT_URL"}
}
