package counters

import (
	"context"
	"embed"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

//go:embed migrations/*.sql
var migrations embed.FS

const (
	// maintenanceInterval is the longest time for which a counter outlives its window.
	maintenanceInterval = time.Minute
	// maintenanceTimeout limits one call of Maintain.
	maintenanceTimeout = 10 * time.Second
)

// pruneSQL deletes expired counters. It skips locked rows, so that gateways do not wait for each other.
const pruneSQL = `DELETE FROM {limits}.counters
	WHERE key IN (SELECT key FROM {limits}.counters WHERE expires_at <= now() FOR UPDATE SKIP LOCKED)`

// Migrate creates or updates the schema <prefix>_limits. If another process is migrating, it waits. Errors wrap
// event.ErrConfig if the URL is invalid, and event.ErrUnavailable if the server cannot be reached.
func Migrate(ctx context.Context, db pg.Database, names pg.Names) error {
	return pg.Schema{
		Names:   names,
		Name:    names.Limits(),
		Purpose: "the counters of shared rate limits",
		Files:   migrations,
	}.Up(ctx, db)
}

// Maintain deletes the expired counters. If the schema is missing, for example after the restore of a database, it
// tries to create the schema. It only logs errors, because the gateway also works without the counters.
func (s *Store) Maintain(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, maintenanceTimeout)
	defer cancel()

	_, err := s.db.Exec(limited, pruneSQL)
	if pg.IsMissing(pg.SQLState(err)) {
		err = Migrate(limited, s.cfg.Database, s.cfg.Names)
	}

	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("cannot maintain the counters of shared rate limits; run `cqrsflow doctor`", "error", err)
	}
}

// Run calls Maintain once a minute until ctx ends, and then returns nil.
func (s *Store) Run(ctx context.Context) error {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			s.Maintain(ctx)
		}
	}
}
