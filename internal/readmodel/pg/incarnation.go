package pg

import (
	"context"
	"fmt"
)

// IncarnationSQL selects a text that changes whenever the database may have lost committed transactions: at a restart,
// a failover or a crash of the server, and when another database takes its name. If only a backend crashes, the server
// keeps its start time, but resets its statistics. The text therefore also changes when an administrator resets the
// server's shared statistics.
const IncarnationSQL = `SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()),
	(SELECT extract(epoch FROM stats_reset) FROM pg_stat_bgwriter),
	(SELECT oid FROM pg_database WHERE datname = current_database()))`

// Incarnation returns the result of [IncarnationSQL].
func Incarnation(ctx context.Context, db Querier) (incarnation string, err error) {
	if err := db.QueryRow(ctx, IncarnationSQL).Scan(&incarnation); err != nil {
		return "", fmt.Errorf("check for a restart of PostgreSQL: %w", err)
	}

	return incarnation, nil
}
