package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
)

var oldestCommandDesc = prometheus.NewDesc("cqrsflow_command_backlog_age_seconds",
	"Age of the oldest command without an outcome in the partitions of this process, or 0. Commands in an open "+
		"transaction count, too. It is measured every 5 s.", []string{"aggregate"}, nil)

// backlogCollector is the prometheus.Collector of the commands that wait for a command processor.
type backlogCollector struct {
	oldest func() map[string]time.Duration
}

// Describe implements prometheus.Collector.
func (backlogCollector) Describe(descs chan<- *prometheus.Desc) { descs <- oldestCommandDesc }

// Collect implements prometheus.Collector.
func (b backlogCollector) Collect(out chan<- prometheus.Metric) {
	for aggregate, age := range b.oldest() {
		out <- metrics.Gauge(oldestCommandDesc, age.Seconds(), aggregate)
	}
}
