//go:build integration || full

package bench

import (
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStates(t *testing.T) {
	var steps atomic.Int64
	servers := Shop{SQL: SQL{Run: quiet(&steps), URL: server(t)}, Kafka: kafka(t), Replication: 1}
	requests := slices.Collect(maps.Keys(stateRequests))
	inputs := States{Seats: []int{10, 2000}, Requests: requests, Clients: 2, Commands: 4, Rounds: 1, List: true}

	report, err := RunStates(t.Context(), servers, inputs)
	require.NoError(t, err)
	require.Len(t, report.Costs, len(requests)*len(inputs.Seats))
}
