package engine

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Metrics are the metrics of all inbound topics of a process.
type Metrics struct {
	records                     *prometheus.CounterVec
	stalled, lag, waiting, dead *prometheus.GaugeVec
}

// NewMetrics returns metrics that are not registered yet.
func NewMetrics() *Metrics {
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
	}

	return &Metrics{
		records: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_inbound_records_total",
			Help: "Records of inbound topics by result: accepted, duplicate, skipped, waiting or dead_letter.",
		}, []string{"inbound", "result"}),
		stalled: gauge("cqrsflow_inbound_stalled",
			"1 if a problem stops an inbound topic or one of its keys, otherwise 0.", "inbound"),
		lag: gauge("cqrsflow_inbound_lag_records",
			"Records between the stored offset and the end of an inbound topic.", "inbound", "partition"),
		waiting: gauge("cqrsflow_inbound_waiting_records", "Records that wait for a retry.", "inbound"),
		dead:    gauge("cqrsflow_inbound_dead_letters", "Records that are dead letters.", "inbound"),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.records, m.stalled, m.lag, m.waiting, m.dead}
}

// statusInterval is how often the owner updates its gauges and the offsets of its consumer group.
const statusInterval = 5 * time.Second

// publishStatus updates the gauges until ctx ends, and then removes them, so that only the owner reports them.
func (s *session) publishStatus(ctx context.Context) {
	for {
		if err := s.measure(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Log.Debug("cannot publish the status of an inbound topic", "error", err)
		}

		if backoff.Sleep(ctx, statusInterval) != nil {
			break
		}
	}

	for _, gauge := range []*prometheus.GaugeVec{s.cfg.Metrics.lag, s.cfg.Metrics.waiting, s.cfg.Metrics.dead} {
		gauge.DeletePartialMatch(prometheus.Labels{"inbound": s.cfg.Name})
	}
}

func (s *session) measure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	waitingCount, deadCount, err := s.cfg.Store.Count(ctx)
	if err != nil {
		return err
	}

	s.cfg.Metrics.waiting.WithLabelValues(s.cfg.Name).Set(float64(waitingCount))
	s.cfg.Metrics.dead.WithLabelValues(s.cfg.Name).Set(float64(deadCount))

	state, err := s.cfg.Store.State(ctx)
	if err != nil || state.Offsets == nil {
		return err
	}

	extent, err := ExtentOf(ctx, s.cfg.Client, s.cfg.Topic)
	if err != nil {
		return err
	}

	// The group's offsets are only for the tools with which the topic's owner watches its consumers.
	const noLeaderEpoch = -1
	var offsets kadm.Offsets
	for partition, end := range extent.Ends {
		lag := extent.Lag(state.Progress, partition)
		s.cfg.Metrics.lag.WithLabelValues(s.cfg.Name, strconv.Itoa(partition)).Set(float64(lag))
		offsets.AddOffset(s.cfg.Topic, int32(partition), end-lag, noLeaderEpoch)
	}

	return kadm.NewClient(s.cfg.Client).CommitAllOffsets(ctx, s.cfg.Group, offsets)
}
