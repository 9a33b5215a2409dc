package engine

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Metrics are the metrics that only inbound topics have.
type Metrics struct{ records *prometheus.CounterVec }

// NewMetrics returns metrics that are not registered yet.
func NewMetrics() *Metrics {
	return &Metrics{
		records: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_inbound_records_total",
			Help: "Records of inbound topics by result: accepted, duplicate, skipped, waiting or dead_letter.",
		}, []string{"consumer", "result"}),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector { return []prometheus.Collector{m.records} }

// statusInterval is how often the owner measures its state, and updates its consumer group while nothing changes.
const statusInterval = 5 * time.Second

// Report returns the state of the inbound in this process. Only the process with the lease reports numbers.
func (e *Engine) Report() (report admin.Report) {
	if measured := e.measured.Load(); measured != nil {
		report = *measured
	}

	report.Problem = e.Problem()
	return report
}

// publishStatus measures the state for Report until ctx ends.
func (s *session) publishStatus(ctx context.Context) {
	defer s.measured.Store(nil)
	for {
		report, err := s.measure(ctx)
		if report != nil {
			s.measured.Store(report)
		}
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Debug("cannot measure the state of an inbound topic", "error", err)
		}

		if backoff.Sleep(ctx, statusInterval) != nil {
			return
		}
	}
}

// measure returns the current state. After an error, the result may be nil, or lack the partitions.
func (s *session) measure(ctx context.Context) (*admin.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	summary, err := s.cfg.Store.Summary(ctx)
	if err != nil {
		return nil, err
	}

	report := &admin.Report{Waiting: summary.Waiting, DeadLetters: summary.Dead}
	state, err := s.cfg.Store.State(ctx)
	if err != nil || state.Positions == nil {
		return report, err
	}

	extent, err := ExtentOf(ctx, s.cfg.Client, s.cfg.Topic)
	for partition, end := range extent.Ends {
		lag := extent.Lag(state.Progress, partition)
		report.Partitions = append(report.Partitions, admin.PartitionReport{
			Source:    admin.Records,
			Partition: int32(partition),
			Next:      end - lag,
			Lag:       lag,
		})
	}

	return report, err
}
