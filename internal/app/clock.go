package app

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// clockCheckInterval is how often a process compares its clock with the clock of PostgreSQL.
const clockCheckInterval = time.Minute

// Now returns the application's time according to this machine.
func (p *Process) Now() time.Time { return p.Clock.Now() }

// ReachedTime returns the application's time that both this process and PostgreSQL have reached. It needs the role
// "api" or "project".
func (p *Process) ReachedTime(ctx context.Context) (time.Time, error) {
	databaseTime, err := deployment.DatabaseTime(ctx, p.Store.Pool())
	return p.Clock.Reached(databaseTime), err
}

// watchClock logs an error for as long as the clocks of this process and of PostgreSQL differ. It returns nil when ctx
// ends.
func (p *Process) watchClock(ctx context.Context) error {
	for {
		// Other components report that PostgreSQL is unavailable.
		if problem, _ := deployment.CompareClocks(ctx, p.Clock, p.Store.Pool()); problem != "" {
			p.Log.Error("a clock is wrong", "problem", problem)
		}

		if backoff.Sleep(ctx, clockCheckInterval) != nil {
			return nil
		}
	}
}
