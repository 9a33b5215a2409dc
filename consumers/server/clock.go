package server

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// clockCheckInterval is how often a process compares its clock with the clock of PostgreSQL.
const clockCheckInterval = time.Minute

// ReachedTime returns the application's time that both this process and PostgreSQL have reached. It needs the role
// "api" or "project".
func (g *Groups) ReachedTime(ctx context.Context) (time.Time, error) {
	databaseTime, err := process.DatabaseTime(ctx, g.Store.Pool())
	return g.env.Clock.Reached(databaseTime), err
}

// watchClock logs an error for as long as the clocks of this process and of PostgreSQL differ. It returns nil when ctx
// ends.
func (g *Groups) watchClock(ctx context.Context) error {
	for {
		// Other components report that PostgreSQL is unavailable.
		if problem, _ := process.CompareClocks(ctx, g.env.Clock, g.Store.Pool()); problem != "" {
			g.env.Log.Error("a clock is wrong", "problem", problem)
		}

		if backoff.Sleep(ctx, clockCheckInterval) != nil {
			return nil
		}
	}
}
