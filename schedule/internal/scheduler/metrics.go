package scheduler

import "github.com/prometheus/client_golang/prometheus"

// metrics describes the schedules. Every process reports the gauges from the shared rows, whichever process runs them.
type metrics struct {
	failing, lag *prometheus.GaugeVec
	runs         *prometheus.HistogramVec
}

func newMetrics() *metrics {
	return &metrics{
		failing: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cqrsflow_schedule_failing",
			Help: "1 if a run of the schedule's pending occurrence has failed or hangs, otherwise 0.",
		}, []string{"schedule"}),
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
	failing := 0.0
	if r.lastError != "" {
		failing = 1
	}

	m.failing.WithLabelValues(job.Name).Set(failing)
	m.lag.WithLabelValues(job.Name).Set(max(0, r.readAt.app.Sub(r.pending(job.Calendar)).Seconds()))
}

// Collectors returns the metrics of the schedules.
func (s *Scheduler) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.failing, s.metrics.lag, s.metrics.runs}
}
