package scheduler

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics describes the schedules. Every process reports the gauges from the shared rows, whichever process runs them.
type metrics struct {
	lag  *prometheus.GaugeVec
	runs *prometheus.HistogramVec
	// problems contains the problem of each schedule at the last poll, as a string.
	problems sync.Map
}

func newMetrics() *metrics {
	return &metrics{
		lag: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cqrsflow_schedule_lag_seconds",
			Help: "Age of the oldest occurrence that is due and not done; 0 if there is none.",
		}, []string{"schedule"}),
		runs: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "cqrsflow_schedule_run_seconds",
			Help:    "Duration of the scheduled runs in this process, by result: succeeded, failed or canceled.",
			Buckets: prometheus.ExponentialBuckets(0.1, 4, 10), // from 0.1 s to 7 hours
		}, []string{"schedule", "result"}),
	}
}

// observeRow updates the gauges of a job.
func (m *metrics) observeRow(job Job, r row) {
	m.problems.Store(job.Name, r.problem(r.readAt))
	m.lag.WithLabelValues(job.Name).Set(max(0, r.readAt.shared.Sub(r.pending(job.Calendar)).Seconds()))
}

// Collectors returns the metrics of the schedules.
func (s *Scheduler) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.lag, s.metrics.runs}
}

// Problem returns why a schedule did not run as it should when this process last polled it, or "". It does no I/O.
func (s *Scheduler) Problem(name string) string {
	stored, _ := s.metrics.problems.Load(name)
	problem, _ := stored.(string)
	return problem
}
