package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor"
)

// reportStores shows the followed stores of the command processor in the metrics, and in the status of the pipeline.
func reportStores(env *process.Env, proc *processor.Processor) error {
	states := consumerstate.New(env.Client, env.Kafka, env.Settings.General.Prefix)
	env.Group.Go(lifecycle.Drain, "reports of local stores", func(ctx context.Context) error {
		states.ReportStores(ctx, env.Self, env.Log, func() []consumerstate.ColdStore {
			return coldStores(proc.FollowedStores())
		})
		return nil
	})
	return env.Register(storeCollector{
		followed:    proc.FollowedStores,
		isWarmingUp: func() bool { return onlyWarmsUp(proc) },
	})
}

// onlyWarmsUp reports whether the processor warms up its stores, and has no other reason not to be ready.
func onlyWarmsUp(proc *processor.Processor) bool {
	partitions, _, joinErr := proc.Status()
	allServe := !slices.ContainsFunc(partitions, func(p processor.Partition) bool { return p.State != "serving" })
	return proc.IsWarmingUp() && joinErr == nil && allServe
}

// coldStores returns the stores that are not warm.
func coldStores(stores []processor.FollowedStore) (cold []consumerstate.ColdStore) {
	for _, store := range stores {
		if !store.Warm {
			cold = append(cold, consumerstate.ColdStore{
				Aggregate: store.Aggregate,
				Partition: store.Partition,
				Lag:       store.Lag,
				Failing:   store.Err != nil,
			})
		}
	}

	return cold
}

// describeWarmUp returns the progress of a warm-up, for /readyz.
func describeWarmUp(stores []processor.FollowedStore) string {
	if len(stores) == 0 {
		return "warming up; looking for the partitions"
	}

	var lag int64
	var failure string
	for _, store := range stores {
		lag += store.Lag
		if store.Err != nil {
			failure = fmt.Sprintf("; %s/%d is failing: %v", store.Aggregate, store.Partition, store.Err)
		}
	}

	warm := len(stores) - len(coldStores(stores))
	return fmt.Sprintf("warming up; %d of %d local stores are warm, %d records left to read%s",
		warm, len(stores), lag, failure)
}

var (
	storeLabels = []string{"aggregate", "partition"}

	storeLagDesc = prometheus.NewDesc("cqrsflow_store_lag_records",
		"Records in the events topic that a followed local store has not read yet.", storeLabels, nil)
	storeWarmDesc = prometheus.NewDesc("cqrsflow_store_warm",
		"1 if a followed local store is current enough for a takeover, otherwise 0.", storeLabels, nil)
	warmingUpDesc = prometheus.NewDesc("cqrsflow_warming_up",
		"1 if the part is not ready only because its local stores are catching up, otherwise 0.", []string{"part"}, nil)
)

// storeCollector is the prometheus.Collector of the local stores that a command processor follows. Its functions are
// called at each scrape, and must not do I/O.
type storeCollector struct {
	followed    func() []processor.FollowedStore
	isWarmingUp func() bool
}

// Describe implements prometheus.Collector.
func (storeCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- storeLagDesc
	descs <- storeWarmDesc
	descs <- warmingUpDesc
}

// Collect implements prometheus.Collector.
func (s storeCollector) Collect(out chan<- prometheus.Metric) {
	out <- metrics.Gauge(warmingUpDesc, metrics.NumberOf(s.isWarmingUp()), config.RoleCommand)
	for _, store := range s.followed() {
		partition := strconv.Itoa(int(store.Partition))
		out <- metrics.Gauge(storeLagDesc, float64(store.Lag), store.Aggregate, partition)
		out <- metrics.Gauge(storeWarmDesc, metrics.NumberOf(store.Warm), store.Aggregate, partition)
	}
}
