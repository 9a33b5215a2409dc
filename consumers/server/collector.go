package server

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
)

var (
	consumerLabels  = []string{"consumer", "kind"}
	partitionLabels = []string{"consumer", "kind", "version", "aggregate", "source", "partition"}

	pausedDesc = prometheus.NewDesc("cqrsflow_consumer_paused",
		"1 if an operator or a loss has paused the consumer, otherwise 0.", consumerLabels, nil)
	failingDesc = prometheus.NewDesc("cqrsflow_consumer_failing",
		"1 if a problem stops the consumer, one of its partitions or its rebuild, otherwise 0.", consumerLabels, nil)
	deadLettersDesc = prometheus.NewDesc("cqrsflow_consumer_dead_letters",
		"Streams, commands and foreign records that are dead letters.", consumerLabels, nil)
	waitingDesc = prometheus.NewDesc("cqrsflow_consumer_waiting",
		"Events, foreign records and due streams that have been read, but wait for a call or a retry.",
		consumerLabels, nil)
	failingKeyDesc = prometheus.NewDesc("cqrsflow_consumer_key_failing_since_seconds",
		"Unix time since which a retry key gets only probes, with a stream whose call has failed. "+
			"Each partition reports at most ten keys.",
		[]string{"consumer", "kind", "key", "stream"}, nil)
	foreignRecordsDesc = prometheus.NewDesc("cqrsflow_consumer_foreign_records",
		"Skipped records in the log that cqrsflow did not write.", consumerLabels, nil)
	orderedDesc = prometheus.NewDesc("cqrsflow_consumer_ordered",
		"1 if the consumer applies the events of all partitions in recorded order, otherwise 0.", consumerLabels, nil)
	lagDesc = prometheus.NewDesc("cqrsflow_consumer_lag_records",
		"Records between the consumer's position and the end of the topic. It is absent while it is unknown.",
		partitionLabels, nil)
	appliedThroughDesc = prometheus.NewDesc("cqrsflow_consumer_applied_through_seconds",
		"Unix time at which the last applied event was recorded.", partitionLabels, nil)
	checkpointDesc = prometheus.NewDesc("cqrsflow_consumer_checkpoint_offset",
		"Offset of the next record to process.", partitionLabels, nil)
)

// consumerCollector reports the state of the consumers that this process runs, at each scrape.
type consumerCollector struct {
	supervisor *supervisor
}

// Describe implements prometheus.Collector.
func (c consumerCollector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		pausedDesc, failingDesc, deadLettersDesc, waitingDesc, failingKeyDesc, foreignRecordsDesc, orderedDesc,
		lagDesc, appliedThroughDesc, checkpointDesc,
	} {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (c consumerCollector) Collect(out chan<- prometheus.Metric) {
	gates, _ := c.supervisor.snapshot()
	for _, gate := range gates {
		labels := []string{gate.consumer.Name(), string(gate.consumer.Kind())}
		isPaused := gate.IsPaused()
		out <- metrics.Gauge(pausedDesc, metrics.NumberOf(isPaused), labels...)
		if !isPaused { // A paused consumer measures nothing, so its last values would be outdated.
			collectReport(out, gate.report(), labels)
		} else if gate.awaitsConfirmation.Load() { // A pause after a loss counts as a failure, so that an alert fires.
			out <- metrics.Gauge(failingDesc, 1, labels...)
		}
	}
}

func collectReport(out chan<- prometheus.Metric, report admin.Report, labels []string) {
	isFailing := report.AnyProblem() != "" || report.HasAbandonedVersion
	out <- metrics.Gauge(failingDesc, metrics.NumberOf(isFailing), labels...)
	out <- metrics.Gauge(deadLettersDesc, float64(report.DeadLetters), labels...)
	out <- metrics.Gauge(waitingDesc, float64(report.Waiting), labels...)
	out <- metrics.Gauge(foreignRecordsDesc, float64(report.Foreign), labels...)
	out <- metrics.Gauge(orderedDesc, metrics.NumberOf(report.Ordered), labels...)

	for _, key := range report.FailingKeys {
		ofKey := slices.Concat(labels, []string{key.Key, key.Stream.In(key.Aggregate).String()})
		out <- metrics.Gauge(failingKeyDesc, float64(key.Since.UnixMilli())/1000, ofKey...)
	}

	for _, partition := range report.Partitions {
		version := ""
		if partition.Version > 0 {
			version = strconv.Itoa(partition.Version)
		}

		number := strconv.Itoa(int(partition.Partition))
		ofPartition := slices.Concat(labels, []string{version, partition.Aggregate, string(partition.Source), number})
		out <- metrics.Gauge(lagDesc, float64(partition.Lag), ofPartition...)
		out <- metrics.Gauge(checkpointDesc, float64(partition.Next), ofPartition...)
		if !partition.AppliedThrough.IsZero() {
			out <- metrics.Gauge(appliedThroughDesc, float64(partition.AppliedThrough.UnixMilli())/1000, ofPartition...)
		}
	}
}
