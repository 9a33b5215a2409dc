package server

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
)

// tableCheckInterval is the time between two checks of whether a table exists.
const tableCheckInterval = 2 * time.Second

// RecreateWhenLost calls create whenever a table has disappeared, so that the process needs no restart after the
// database was replaced by an empty one. table is a quoted name with its schema. Several processes may call create at
// the same time. The process must have a Store.
func (g *Groups) RecreateWhenLost(table string, create func(context.Context) error) {
	g.env.Group.Go(lifecycle.Intake, "table "+table, func(ctx context.Context) error {
		// isLost stays true until create succeeds, because create may fail after it has created the table.
		isLost := false
		for backoff.Sleep(ctx, tableCheckInterval) == nil {
			if !isLost && !g.lacksTable(ctx, table) {
				continue
			}

			err := create(ctx)
			isLost = err != nil
			if err == nil {
				g.env.Log.Warn("PostgreSQL has lost a table; created it again", "table", table)
			} else if ctx.Err() == nil {
				g.env.Log.Warn("PostgreSQL has lost a table, which cannot be created", "table", table, "error", err)
			}
		}

		return nil
	})
}

// lacksTable returns false if PostgreSQL is unavailable, which other components report.
func (g *Groups) lacksTable(ctx context.Context, table string) (lacks bool) {
	err := g.Store.Pool().QueryRow(ctx, `SELECT to_regclass($1) IS NULL`, table).Scan(&lacks)
	return err == nil && lacks
}
