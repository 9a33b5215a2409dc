package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
)

// consumerMetrics contains the Prometheus metrics that count the work of consumers.
type consumerMetrics struct {
	appliedRecords  *prometheus.CounterVec
	deadLetters     *prometheus.CounterVec
	batchSeconds    *prometheus.HistogramVec
	reactorEvents   *prometheus.CounterVec
	reactorCommands *prometheus.CounterVec
	outboundRecords *prometheus.CounterVec
}

func newConsumerMetrics() *consumerMetrics {
	return &consumerMetrics{
		appliedRecords: metrics.NewCounter("cqrsflow_consumer_applied_total",
			"Events and outcomes that projections, search indexes and subscribers have processed.",
			"consumer", "source"),
		deadLetters: metrics.NewCounter("cqrsflow_consumer_dead_lettered_total",
			"Events that consumers have dead-lettered in this process.", "consumer"),
		batchSeconds: metrics.NewHistogram("cqrsflow_consumer_batch_seconds",
			"Duration of a batch of a projection, a search index or a subscriber.",
			metrics.DurationBuckets, "consumer"),
		reactorEvents: metrics.NewCounter("cqrsflow_reactor_events_total",
			"Events that a reactor has handled.", "consumer"),
		reactorCommands: metrics.NewCounter("cqrsflow_reactor_commands_total",
			"Commands that a reactor has sent.", "consumer"),
		outboundRecords: metrics.NewCounter("cqrsflow_outbound_records_total",
			"Records that have been published to an outbound topic.", "consumer", "topic"),
	}
}

// collectors returns the metrics for a registry.
func (m *consumerMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.appliedRecords, m.deadLetters, m.batchSeconds, m.reactorEvents, m.reactorCommands,
		m.outboundRecords,
	}
}

// observeBatch records a batch that a projection has applied.
func (m *consumerMetrics) observeBatch(batch runner.Progress) {
	records := float64(batch.Events + batch.Outcomes)
	m.appliedRecords.WithLabelValues(batch.Consumer, string(batch.Partition.Source)).Add(records)
	m.batchSeconds.WithLabelValues(batch.Consumer).Observe(batch.Took.Seconds())
	m.observeDeadLetters(batch.Consumer, batch.DeadLetters)
}

// observeDeadLetters records the number of events that a projection or reactor has just dead-lettered.
func (m *consumerMetrics) observeDeadLetters(consumer string, events int) {
	if events > 0 {
		m.deadLetters.WithLabelValues(consumer).Add(float64(events))
	}
}

// reactorHook returns reactors.Config.OnCommit for a reactor. outboundTopic is empty if the reactor sends commands.
func (m *consumerMetrics) reactorHook(name, outboundTopic string) func(events, records, deadLetters int) {
	return func(events, records, deadLetters int) {
		m.observeDeadLetters(name, deadLetters)
		if outboundTopic != "" {
			m.outboundRecords.WithLabelValues(name, outboundTopic).Add(float64(records))
			return
		}

		m.reactorEvents.WithLabelValues(name).Add(float64(events))
		m.reactorCommands.WithLabelValues(name).Add(float64(records))
	}
}
