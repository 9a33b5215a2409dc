//go:build integration || full

package bench

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestInbound(t *testing.T) {
	var steps atomic.Int64
	orders := Orders{Count: 200, Rounds: 2, Limit: time.Minute}
	r, err := RunInbound(t.Context(), Shop{
		SQL:         SQL{Run: quiet(&steps), Orders: orders, URL: server(t)},
		Kafka:       kafka(t),
		Replication: 1,
	})
	if err != nil {
		t.Fatal(err)
	}

	checkReport(t, r, "inbound", map[string]any{"records": 200.0, "rounds": 2.0})
}
