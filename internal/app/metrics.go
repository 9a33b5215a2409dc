package app

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
	"github.com/cqrsflow/cqrsflow/topology"
)

// processMetrics contains the Prometheus metrics that belong to no stage.
type processMetrics struct {
	repairs        *prometheus.CounterVec
	policyReloads  *prometheus.CounterVec
	expiringTopics *prometheus.GaugeVec
}

func newProcessMetrics() *processMetrics {
	return &processMetrics{
		repairs: metrics.NewCounter("cqrsflow_torn_transactions_total",
			"Transactions that Kafka has committed only in part, and that were finished. The process logs their "+
				"commands. The writer is an aggregate type, a boundary, a reactor or an outbound topic.", "writer"),
		policyReloads: metrics.NewCounter("cqrsflow_policy_reloads_total",
			"Reloads of policies after their files changed, by whether the new policies are used.", "used"),
		expiringTopics: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cqrsflow_topic_expiring",
			Help: "1 for each topic setting that would make Kafka delete events or other records that must be kept.",
		}, []string{"topic", "setting"}),
	}
}

// collectors returns the metrics for a registry.
func (m *processMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.repairs, m.policyReloads, m.expiringTopics,
	}
}

// observePolicyReload records that the policy files have changed, and whether the new policies are used.
func (m *processMetrics) observePolicyReload(used bool) {
	m.policyReloads.WithLabelValues(strconv.FormatBool(used)).Inc()
}

// setExpiringTopics replaces the list of topic settings that would make Kafka delete the log.
func (m *processMetrics) setExpiringTopics(findings []topology.Finding) {
	m.expiringTopics.Reset()
	for _, finding := range findings {
		m.expiringTopics.WithLabelValues(finding.Topic, finding.Setting).Set(1)
	}
}
