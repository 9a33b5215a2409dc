// Package metrics exports the Prometheus metrics of the command processor, the publisher and the consumers.
// Those components do not depend on Prometheus: they call hooks when something happens, and their state is read at each
// scrape. Labels never contain IDs.
package metrics

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/processor"
	"github.com/cqrsflow/cqrsflow/topology"
)

// DurationBuckets are the histogram buckets for durations in seconds, from half a millisecond to 16 s.
var DurationBuckets = prometheus.ExponentialBuckets(0.0005, 2, 16)

// Metrics contains the metrics of one process. It is safe for concurrent use.
type Metrics struct {
	outcomes            *prometheus.CounterVec
	transactionSeconds  *prometheus.HistogramVec
	transactionCommands prometheus.Histogram
	loadedStreams       *prometheus.CounterVec
	restoreSeconds      *prometheus.HistogramVec
	restoredEvents      *prometheus.CounterVec
	causedRejections    *prometheus.CounterVec
	panics              *prometheus.CounterVec
	repairs             *prometheus.CounterVec
	variants            *prometheus.CounterVec
	denials             *prometheus.CounterVec
	policyReloads       *prometheus.CounterVec
	appliedRecords      *prometheus.CounterVec
	deadLetters         *prometheus.CounterVec
	reactorEvents       *prometheus.CounterVec
	reactorCommands     *prometheus.CounterVec
	outboundRecords     *prometheus.CounterVec
	batchSeconds        *prometheus.HistogramVec
	commandSeconds      *prometheus.HistogramVec
	timedOutCommands    *prometheus.CounterVec
	expiringTopics      *prometheus.GaugeVec
	consumers           *consumerCollector
}

// New returns metrics that are not registered yet. See Metrics.Collectors.
func New() *Metrics {
	return &Metrics{
		outcomes: newCounter("cqrsflow_command_outcomes_total",
			"Commands that the processor has finished, by the kind of their outcome.", "aggregate", "kind", "replayed"),
		transactionSeconds: newHistogram("cqrsflow_transaction_seconds",
			"Duration of the processor's Kafka transactions.", DurationBuckets, "committed"),
		transactionCommands: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "cqrsflow_transaction_commands",
			Help:    "Commands per Kafka transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 4, 9),
		}),
		loadedStreams: newCounter("cqrsflow_streams_loaded_total",
			"Streams that the processor loaded to decide commands, by source: its cache or the local store.",
			"aggregate", "from"),
		restoreSeconds: newHistogram("cqrsflow_restore_seconds",
			"Time from the assignment of a partition until it processes commands.",
			prometheus.ExponentialBuckets(0.01, 2, 16), "aggregate"),
		restoredEvents: newCounter("cqrsflow_restored_events_total",
			"Events read to restore partitions.", "aggregate"),
		causedRejections: newCounter("cqrsflow_caused_commands_rejected_total",
			"Commands that were not accepted and that have a causation ID, as those of reactors do, or a service key.",
			"aggregate", "code"),
		panics: newCounter("cqrsflow_decider_panics_total",
			"Panics in an aggregate's functions.", "aggregate"),
		repairs: newCounter("cqrsflow_torn_transactions_total",
			"Transactions that Kafka has committed only in part, and that were finished. The process logs their "+
				"commands. The writer is an aggregate type, a boundary, a reactor or an outbound topic.", "writer"),
		variants: newCounter("cqrsflow_command_variants_total",
			"Commands that name a variant, by result: used, unsigned, unknown or failed. "+
				"In the last three cases, the default variant has decided.", "aggregate", "result"),
		denials: newCounter("cqrsflow_command_denials_total",
			"Commands that were denied. The process logs the principal and the policy.", "aggregate", "code"),
		policyReloads: newCounter("cqrsflow_policy_reloads_total",
			"Reloads of policies after their files changed, by whether the new policies are used.", "used"),
		appliedRecords: newCounter("cqrsflow_consumer_applied_total",
			"Events and outcomes that projections, search indexes and subscribers have processed.",
			"consumer", "source"),
		deadLetters: newCounter("cqrsflow_consumer_dead_lettered_total",
			"Events that consumers have dead-lettered in this process.", "consumer"),
		reactorEvents:   newCounter("cqrsflow_reactor_events_total", "Events that a reactor has handled.", "consumer"),
		reactorCommands: newCounter("cqrsflow_reactor_commands_total", "Commands that a reactor has sent.", "consumer"),
		outboundRecords: newCounter("cqrsflow_outbound_records_total",
			"Records that have been published to an outbound topic.", "consumer", "topic"),
		batchSeconds: newHistogram("cqrsflow_consumer_batch_seconds",
			"Duration of a batch of a projection, a search index or a subscriber.", DurationBuckets, "consumer"),
		commandSeconds: newHistogram("cqrsflow_command_seconds",
			"Time from publishing a command until its outcome is received.", DurationBuckets, "aggregate"),
		timedOutCommands: newCounter("cqrsflow_commands_timed_out_total",
			"Commands that had no outcome when their caller stopped waiting, after at least 5 s.", "aggregate"),
		expiringTopics: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cqrsflow_topic_expiring",
			Help: "1 for each topic setting that would make Kafka delete events or other records that must be kept.",
		}, []string{"topic", "setting"}),
		consumers: &consumerCollector{},
	}
}

func newCounter(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

func newHistogram(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// Collectors returns all metrics, for a registry.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.expiringTopics, m.commandSeconds, m.timedOutCommands, m.outcomes, m.transactionSeconds,
		m.transactionCommands, m.loadedStreams, m.restoreSeconds, m.restoredEvents, m.causedRejections, m.panics,
		m.denials, m.policyReloads, m.variants, m.appliedRecords, m.deadLetters, m.batchSeconds, m.consumers,
		m.reactorEvents, m.reactorCommands, m.outboundRecords, m.repairs,
	}
}

// ProcessorHooks returns the hooks for a command processor of the given aggregate types.
func (m *Metrics) ProcessorHooks(aggregateNames []string) processor.Hooks {
	// Create each series now, with the value 0. Otherwise Prometheus would not see the first restore as an increase.
	for _, aggregate := range aggregateNames {
		m.restoreSeconds.WithLabelValues(aggregate)
		m.repairs.WithLabelValues(aggregate)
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
		CausedRejected: func(aggregate, code string) { m.causedRejections.WithLabelValues(aggregate, code).Inc() },
		Variant:        func(aggregate, result string) { m.variants.WithLabelValues(aggregate, result).Inc() },
		Denied:         func(d processor.Denial) { m.denials.WithLabelValues(d.Aggregate, d.Code).Inc() },
		Repaired:       func(aggregate string) { m.repairs.WithLabelValues(aggregate).Inc() },
		Panicked:       func(aggregate string) { m.panics.WithLabelValues(aggregate).Inc() },
	}
}

// minTimeout is how long a caller must have waited before a missing outcome counts as a timeout. Shorter waits are not
// counted, because some callers give up sooner than a normal decision takes.
const minTimeout = 5 * time.Second

// ObserveCommand records the end of a caller's wait for a command. err is nil if the outcome has arrived.
func (m *Metrics) ObserveCommand(aggregate string, took time.Duration, err error) {
	switch {
	case err == nil:
		m.commandSeconds.WithLabelValues(aggregate).Observe(took.Seconds())
	case took >= minTimeout && !errors.Is(err, context.Canceled):
		m.timedOutCommands.WithLabelValues(aggregate).Inc()
	}
}

// ObservePolicyReload records that the policy files have changed, and whether the new policies are used.
func (m *Metrics) ObservePolicyReload(used bool) {
	m.policyReloads.WithLabelValues(strconv.FormatBool(used)).Inc()
}

// ObserveBatch records a batch that a projection has applied.
func (m *Metrics) ObserveBatch(batch runner.Progress) {
	records := float64(batch.Events + batch.Outcomes)
	m.appliedRecords.WithLabelValues(batch.Consumer, string(batch.Partition.Source)).Add(records)
	m.batchSeconds.WithLabelValues(batch.Consumer).Observe(batch.Took.Seconds())
	m.observeDeadLetters(batch.Consumer, batch.DeadLetters)
}

// observeDeadLetters records the number of events that a projection or reactor has just dead-lettered.
func (m *Metrics) observeDeadLetters(consumer string, events int) {
	if events > 0 {
		m.deadLetters.WithLabelValues(consumer).Add(float64(events))
	}
}

// SetExpiringTopics replaces the list of topic settings that would make Kafka delete the log.
func (m *Metrics) SetExpiringTopics(findings []topology.Finding) {
	m.expiringTopics.Reset()
	for _, finding := range findings {
		m.expiringTopics.WithLabelValues(finding.Topic, finding.Setting).Set(1)
	}
}

// ReactorHook returns reactors.Config.OnCommit for a reactor. outboundTopic is empty if the reactor sends commands.
func (m *Metrics) ReactorHook(name, outboundTopic string) func(events, records, deadLetters int) {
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

// RepairHook returns reactors.Config.OnRepair for a reactor.
func (m *Metrics) RepairHook(name string) func() { return m.repairs.WithLabelValues(name).Inc }

// WatchConsumer adds a consumer, whose state is read at each scrape.
func (m *Metrics) WatchConsumer(consumer Consumer) {
	m.consumers.mu.Lock()
	defer m.consumers.mu.Unlock()
	m.consumers.consumers = append(m.consumers.consumers, consumer)
}
