//go:build integration || full

package bench

import (
	"strings"
	"sync/atomic"
	"testing"
)

func TestPersonal(t *testing.T) {
	var steps atomic.Int64
	servers := Shop{SQL: SQL{Run: quiet(&steps), URL: server(t)}, Kafka: kafka(t), Replication: 1}
	report, err := RunPersonal(t.Context(), Personal{Shop: servers, Commands: 40, Clients: 8, Iterations: 1})
	if err != nil {
		t.Fatal(err)
	}

	if len(report.Results) != 3 || report.Subjects != 40 {
		t.Fatalf("got %+v, want 3 results and 40 subjects", report)
	}

	for _, result := range report.Results {
		if result.Ratio <= 0 {
			t.Errorf("%s: got %+v, want a ratio", result.Bench, result)
		}
	}

	var table strings.Builder
	if err := report.Table(&table); err != nil || !strings.Contains(table.String(), "peak resident memory") {
		t.Errorf("got the table %q, %v; want one with the peak memory", table.String(), err)
	}
}
