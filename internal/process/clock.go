package process

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// rowQuerier is a connection or a pool.
type rowQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// DatabaseTime reads the clock of PostgreSQL.
func DatabaseTime(ctx context.Context, database rowQuerier) (time.Time, error) {
	var now time.Time
	if err := database.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&now); err != nil {
		return now, fmt.Errorf("read the clock of PostgreSQL: %w", err)
	}

	return now, nil
}

// CompareClocks describes the problem if the clocks of this machine and of PostgreSQL differ by more than
// wire.MaxClockSkew. Otherwise it returns "".
func CompareClocks(ctx context.Context, own clock.Clock, database rowQuerier) (problem string, err error) {
	before := own.Now()
	databaseTime, err := DatabaseTime(ctx, database)
	if err != nil {
		return "", err
	}

	// The database has read its clock at some point during the query, which may have been slow.
	databaseTime = own.At(databaseTime)
	skew, direction := before.Sub(databaseTime), "ahead of"
	if skew < 0 {
		skew, direction = databaseTime.Sub(own.Now()), "behind"
	}

	if skew <= wire.MaxClockSkew {
		return "", nil
	}

	return fmt.Sprintf("the clock of this machine is %v %s the clock of PostgreSQL: synchronize both; deadlines "+
		"wait for the slower clock, and the role command records the time of its own machine",
		skew.Round(time.Second), direction), nil
}
