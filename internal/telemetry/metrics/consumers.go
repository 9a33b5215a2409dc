package metrics

import (
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
)

var (
	versionLabels   = []string{"projection", "version"}
	partitionLabels = []string{"projection", "version", "aggregate", "source", "partition"}

	lagDesc = prometheus.NewDesc("cqrsflow_projection_lag_records",
		"Records between the checkpoint and the end of the log.", partitionLabels, nil)
	appliedThroughDesc = prometheus.NewDesc("cqrsflow_projection_applied_through_seconds",
		"Unix time at which the last applied event was recorded.", partitionLabels, nil)
	checkpointDesc = prometheus.NewDesc("cqrsflow_projection_checkpoint_offset",
		"Offset of the next record to process.", partitionLabels, nil)
	orderedDesc = prometheus.NewDesc("cqrsflow_projection_ordered",
		"1 if the projection applies the events of all partitions in recorded order, otherwise 0.", versionLabels, nil)
	deadLetterStreamsDesc = prometheus.NewDesc("cqrsflow_projection_dead_letter_streams",
		"Streams that currently have dead letters.", versionLabels, nil)
	foreignRecordsDesc = prometheus.NewDesc("cqrsflow_projection_foreign_records",
		"Records that cqrsflow did not write, skipped since their partitions were assigned.", versionLabels, nil)
	reactorEventsDesc = prometheus.NewDesc("cqrsflow_reactor_events_total",
		"Events that a reactor has handled.", []string{"reactor"}, nil)
	reactorCommandsDesc = prometheus.NewDesc("cqrsflow_reactor_commands_total",
		"Commands that a reactor has sent.", []string{"reactor"}, nil)
	outboundRecordsDesc = prometheus.NewDesc("cqrsflow_outbound_records_total",
		"Records that have been published to an outbound topic.", []string{"outbound", "topic"}, nil)
)

// consumerCollector reads the current state of projections and reactors at each scrape.
type consumerCollector struct {
	mu       sync.Mutex
	drivers  []*rebuild.Driver
	reactors []*reactors.Reactor
}

// Describe implements prometheus.Collector.
func (c *consumerCollector) Describe(out chan<- *prometheus.Desc) {
	out <- lagDesc
	out <- appliedThroughDesc
	out <- checkpointDesc
	out <- orderedDesc
	out <- deadLetterStreamsDesc
	out <- foreignRecordsDesc
	out <- reactorEventsDesc
	out <- reactorCommandsDesc
	out <- outboundRecordsDesc
}

// Collect implements prometheus.Collector.
func (c *consumerCollector) Collect(out chan<- prometheus.Metric) {
	c.mu.Lock()
	drivers := c.drivers
	watchedReactors := c.reactors
	c.mu.Unlock()

	for _, driver := range drivers {
		for _, running := range driver.Runners() {
			collectRunner(out, running.Status())
		}
	}

	for _, reactor := range watchedReactors {
		collectReactor(out, reactor.Status())
	}
}

// collectReactor reports the progress of a reactor like that of a projection without a version, so that the same alerts
// cover both.
func collectReactor(out chan<- prometheus.Metric, status reactors.Status) {
	const noVersion = ""

	if status.Topic != "" {
		out <- counter(outboundRecordsDesc, float64(status.Published), status.Name, status.Topic)
	} else {
		out <- counter(reactorEventsDesc, float64(status.Events), status.Name)
		out <- counter(reactorCommandsDesc, float64(status.Commands), status.Name)
	}

	out <- gauge(deadLetterStreamsDesc, float64(status.DeadLettered), status.Name, noVersion)
	for _, p := range status.Partitions {
		labels := []string{status.Name, noVersion, p.Aggregate, string(runner.Events), strconv.Itoa(int(p.Partition))}
		out <- gauge(lagDesc, float64(p.Lag), labels...)
		out <- gauge(checkpointDesc, float64(p.Next), labels...)
	}
}

// collectRunner reports the progress of one version of a projection.
func collectRunner(out chan<- prometheus.Metric, status runner.Status) {
	var deadLetterStreams int
	var foreignRecords int64
	version := strconv.Itoa(status.Version)
	for _, state := range status.Partitions {
		partition := state.Partition
		number := strconv.Itoa(int(partition.Number))
		labels := []string{status.Projection, version, partition.Aggregate, string(partition.Source), number}
		if state.Lag >= 0 {
			out <- gauge(lagDesc, float64(state.Lag), labels...)
			out <- gauge(checkpointDesc, float64(state.Checkpoint.Next), labels...)
		}

		if !state.AppliedThrough.IsZero() {
			unixSeconds := float64(state.AppliedThrough.UnixMilli()) / 1000
			out <- gauge(appliedThroughDesc, unixSeconds, labels...)
		}

		deadLetterStreams += state.DeadLetteredStreams
		foreignRecords += state.Foreign
	}

	ordered := 0.0
	if status.Ordered {
		ordered = 1
	}

	out <- gauge(deadLetterStreamsDesc, float64(deadLetterStreams), status.Projection, version)
	out <- gauge(foreignRecordsDesc, float64(foreignRecords), status.Projection, version)
	out <- gauge(orderedDesc, ordered, status.Projection, version)
}

func gauge(desc *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
}

func counter(desc *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, value, labels...)
}
