package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/processor"
)

var (
	storeLabels = []string{"aggregate", "partition"}

	storeLagDesc = prometheus.NewDesc("cqrsflow_store_lag_records",
		"Records in the events topic that a followed local store has not read yet.", storeLabels, nil)
	storeWarmDesc = prometheus.NewDesc("cqrsflow_store_warm",
		"1 if a followed local store is current enough for a takeover, otherwise 0.", storeLabels, nil)
	warmingUpDesc = prometheus.NewDesc("cqrsflow_warming_up",
		"1 if the part is not ready only because its local stores are catching up, otherwise 0.", []string{"part"}, nil)
)

// Stores is the prometheus.Collector of the local stores that a command processor follows. Its functions are called at
// each scrape, and must not do I/O.
type Stores struct {
	Followed    func() []processor.FollowedStore
	IsWarmingUp func() bool
}

// Describe implements prometheus.Collector.
func (Stores) Describe(descs chan<- *prometheus.Desc) {
	descs <- storeLagDesc
	descs <- storeWarmDesc
	descs <- warmingUpDesc
}

// Collect implements prometheus.Collector.
func (s Stores) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(warmingUpDesc, numberOf(s.IsWarmingUp()), config.RoleCommand)
	for _, store := range s.Followed() {
		partition := strconv.Itoa(int(store.Partition))
		gauge(storeLagDesc, float64(store.Lag), store.Aggregate, partition)
		gauge(storeWarmDesc, numberOf(store.Warm), store.Aggregate, partition)
	}
}
