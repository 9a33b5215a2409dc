package server

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
)

// The alert about slow restores uses increases. The first restore is an increase only if a 0 was scraped before it.
func TestRestoresBeginAtZero(t *testing.T) {
	r := prometheus.NewRegistry()
	m := newProcessorMetrics(metrics.NewCounter("repairs", "", "writer"))
	r.MustRegister(m.collectors()...)
	m.hooks([]string{"order", "customer"})
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}

	n := 0
	for _, f := range families {
		if f.GetName() == "cqrsflow_restore_seconds" {
			n = len(f.GetMetric())
		}
	}

	if n != 2 {
		t.Errorf("%d aggregate types have a series of restores; want 2", n)
	}
}
