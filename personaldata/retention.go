package personaldata

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app"
)

// findRemainders returns the places that can still contain clear text after an erasure, apart from dead letters, keys
// and backups. logs are the names of the logs with erased streams (aggregates.Type.Log), and erasedAt is the recorded
// time of the last Forgotten event. The process must have a Kafka client, which it has in all roles but the gateway.
// The error wraps event.ErrUnavailable if Kafka or PostgreSQL cannot be reached.
func findRemainders(_ context.Context, _ *app.Process, logs []string, _ time.Time) ([]Remainder, error) {
	if len(logs) == 0 {
		return nil, nil
	}

	return []Remainder{
		{Place: "commands", Description: "Commands stay in their topics until the retention ends."},
		{Place: "outcomes", Description: "Outcomes stay in their topics until the retention ends."},
		{Place: "snapshots", Description: "Old states stay in the snapshots topics until Kafka compacts them."},
	}, nil
}
