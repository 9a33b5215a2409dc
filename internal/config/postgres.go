package config

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/internal/pgschema"
)

// Database returns how to connect to PostgreSQL.
func (p *Postgres) Database() pgschema.Database { return pgschema.Database{URL: p.URL, Own: p.Own} }

// Direct returns how to connect past a pooler; nil if that is not set. Errors wrap event.ErrConfig.
func (p *Postgres) Direct() (*pgxpool.Config, error) {
	if p.DirectURL == "" {
		return nil, nil
	}
	cfg, err := pgschema.Database{URL: p.DirectURL}.Config()
	if err != nil {
		return nil, fmt.Errorf("postgres.direct_url: %w", err)
	}
	return cfg, nil
}
