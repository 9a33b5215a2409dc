package config

import (
	"github.com/cqrsflow/cqrsflow/internal/pgschema"
)

// Database returns how to connect to PostgreSQL.
func (p *Postgres) Database() pgschema.Database { return pgschema.Database{URL: p.URL, Own: p.Own} }
