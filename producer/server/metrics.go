package server

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
)

// processorMetrics contains the Prometheus metrics of the command processor.
type processorMetrics struct {
	outcomes            *prometheus.CounterVec
	transactionSeconds  *prometheus.HistogramVec
	transactionCommands prometheus.Histogram
	loadedStreams       *prometheus.CounterVec
	restoreSeconds      *prometheus.HistogramVec
	restoredEvents      *prometheus.CounterVec
	causedRefusals      *prometheus.CounterVec
	panics              *prometheus.CounterVec
	variants            *prometheus.CounterVec
	denials             *prometheus.CounterVec
	expired             *prometheus.CounterVec
	// repairs is shared with other components, and is registered already.
	repairs *prometheus.CounterVec
}

func newProcessorMetrics(repairs *prometheus.CounterVec) *processorMetrics {
	return &processorMetrics{
		outcomes: metrics.NewCounter("cqrsflow_command_outcomes_total",
			"Commands that the processor has finished, by the kind of their outcome.", "aggregate", "kind", "replayed"),
		transactionSeconds: metrics.NewHistogram("cqrsflow_transaction_seconds",
			"Duration of the processor's Kafka transactions.", metrics.DurationBuckets, "committed"),
		transactionCommands: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "cqrsflow_transaction_commands",
			Help:    "Commands per Kafka transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 4, 9),
		}),
		loadedStreams: metrics.NewCounter("cqrsflow_streams_loaded_total",
			"Streams with a state above 1 KiB that the processor loaded, by source: its cache or the local store.",
			"aggregate", "from"),
		restoreSeconds: metrics.NewHistogram("cqrsflow_restore_seconds",
			"Time from the assignment of a partition until it processes commands.",
			prometheus.ExponentialBuckets(0.01, 2, 16), "aggregate"),
		restoredEvents: metrics.NewCounter("cqrsflow_restored_events_total",
			"Events read to restore partitions.", "aggregate"),
		causedRefusals: metrics.NewCounter("cqrsflow_caused_commands_refused_total",
			"Commands that were refused and that have a causation ID, as those of reactors do, or a service key.",
			"aggregate", "code"),
		panics: metrics.NewCounter("cqrsflow_decider_panics_total",
			"Panics in an aggregate's functions.", "aggregate"),
		variants: metrics.NewCounter("cqrsflow_command_variants_total",
			"Commands that are assigned to a variant, by result: used, unsigned, unknown or failed. "+
				"In the last three cases, the default variant has decided.", "aggregate", "result"),
		denials: metrics.NewCounter("cqrsflow_command_denials_total",
			"Commands that were denied. The process logs the principal and the policy.", "aggregate", "code"),
		expired: metrics.NewCounter("cqrsflow_commands_expired_total",
			"Offsets of commands that Kafka deleted before they were decided. These commands have no outcome.",
			"aggregate"),
		repairs: repairs,
	}
}

// collectors returns the metrics for a registry.
func (m *processorMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.outcomes, m.transactionSeconds, m.transactionCommands, m.loadedStreams, m.restoreSeconds,
		m.restoredEvents, m.causedRefusals, m.panics, m.variants, m.denials, m.expired,
	}
}

// hooks returns the hooks for a command processor of the given aggregate types.
func (m *processorMetrics) hooks(aggregateNames []string) processor.Hooks {
	// Create each series now, with the value 0. Otherwise Prometheus would not see the first restore as an increase.
	for _, aggregate := range aggregateNames {
		m.restoreSeconds.WithLabelValues(aggregate)
		m.repairs.WithLabelValues(aggregate)
		m.expired.WithLabelValues(aggregate)
	}

	return processor.Hooks{
		Outcome: func(aggregate string, kind event.Kind, replayed bool) {
			m.outcomes.WithLabelValues(aggregate, kind.String(), strconv.FormatBool(replayed)).Inc()
		},
		Transaction: func(commands int, took time.Duration, committed bool) {
			m.transactionSeconds.WithLabelValues(strconv.FormatBool(committed)).Observe(took.Seconds())
			m.transactionCommands.Observe(float64(commands))
		},
		Loaded: func(aggregate string, cached, read int) {
			m.loadedStreams.WithLabelValues(aggregate, "cache").Add(float64(cached))
			m.loadedStreams.WithLabelValues(aggregate, "store").Add(float64(read))
		},
		Restored: func(aggregate string, _ int32, events int64, took time.Duration) {
			m.restoreSeconds.WithLabelValues(aggregate).Observe(took.Seconds())
			m.restoredEvents.WithLabelValues(aggregate).Add(float64(events))
		},
		CausedRefused: func(aggregate, code string) { m.causedRefusals.WithLabelValues(aggregate, code).Inc() },
		Variant:       func(aggregate, result string) { m.variants.WithLabelValues(aggregate, result).Inc() },
		Denied:        func(d processor.Denial) { m.denials.WithLabelValues(d.Aggregate, d.Code).Inc() },
		Repaired:      func(aggregate string) { m.repairs.WithLabelValues(aggregate).Inc() },
		Panicked:      func(aggregate string) { m.panics.WithLabelValues(aggregate).Inc() },
		Expired: func(aggregate string, offsets int64) {
			m.expired.WithLabelValues(aggregate).Add(float64(offsets))
		},
	}
}

// publisherMetrics contains the Prometheus metrics of the publisher.
type publisherMetrics struct {
	commandSeconds   *prometheus.HistogramVec
	timedOutCommands *prometheus.CounterVec
	shedCommands     *prometheus.CounterVec
}

func newPublisherMetrics() *publisherMetrics {
	return &publisherMetrics{
		commandSeconds: metrics.NewHistogram("cqrsflow_command_seconds",
			"Time from publishing a command until its outcome is received.", metrics.DurationBuckets, "aggregate"),
		timedOutCommands: metrics.NewCounter("cqrsflow_commands_timed_out_total",
			"Commands that had no outcome when their caller stopped waiting, after at least 5 s.", "aggregate"),
		shedCommands: metrics.NewCounter("cqrsflow_commands_shed_total",
			"Commands that were not published, because the processor was overloaded.", "aggregate"),
	}
}

// collectors returns the metrics for a registry.
func (m *publisherMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.commandSeconds, m.timedOutCommands, m.shedCommands,
	}
}

// minTimeout is how long a caller must have waited before a missing outcome counts as a timeout. Shorter waits are not
// counted, because some callers give up sooner than a normal decision takes.
const minTimeout = 5 * time.Second

// observeCommand records the end of a caller's wait for a command. err is nil if the outcome has arrived.
func (m *publisherMetrics) observeCommand(aggregate string, took time.Duration, err error) {
	switch {
	case err == nil:
		m.commandSeconds.WithLabelValues(aggregate).Observe(took.Seconds())
	case took >= minTimeout && !errors.Is(err, context.Canceled):
		m.timedOutCommands.WithLabelValues(aggregate).Inc()
	}
}
