package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/topology"
)

// measure reads the current state from PostgreSQL and Kafka, and builds the status. The caller must hold mu.
func (m *Monitor) measure(ctx context.Context) (*operator.PipelineStatus, error) {
	scope := admin.Scope{
		Consumers:   m.consumers.Consumers,
		Groups:      []string{m.commandGroup()},
		StepTimeout: admin.ListingStepTimeout,
	}
	measurement, err := m.consumers.Measure(ctx, scope)
	if err != nil {
		return nil, err
	}

	status := &operator.PipelineStatus{Time: time.Now().UTC()}
	for _, log := range m.consumers.Logs {
		status.Aggregates = append(status.Aggregates, m.aggregateStatus(ctx, measurement, log))
	}

	status.Consumers = measurement.Statuses(ctx)
	m.addRates(status)
	return status, nil
}

func (m *Monitor) commandGroup() string { return topology.ProcessorGroup(m.consumers.Prefix) }

func (m *Monitor) topicsOf(aggregate string) topology.Topics {
	return topology.TopicsOf(m.consumers.Prefix, aggregate)
}

// aggregateStatus returns the statistics of an aggregate type's commands, and the lag of the command processor.
func (m *Monitor) aggregateStatus(
	ctx context.Context, measurement *admin.Measurement, aggregate string,
) operator.AggregateFlow {
	stats := m.commands.Of(aggregate)
	partitions, err := measurement.Lag(ctx, m.commandGroup(), m.topicsOf(aggregate).Commands)
	status := operator.AggregateFlow{
		Aggregate:     aggregate,
		BuiltIn:       slices.Contains(m.builtInLogs, aggregate),
		Commands:      stats.Commands,
		Events:        stats.Events,
		Minute:        stats.Minute,
		P50:           stats.P50.Seconds(),
		P99:           stats.P99.Seconds(),
		Refused:       stats.Refused,
		LatestRefused: []operator.RefusedCommand{},
		Partitions:    partitions,
		Followers:     followedStores(aggregate, partitions, measurement.Followers(m.commandGroup())),
		Waiting:       admin.TotalLag(partitions),
	}
	if err != nil {
		status.Unknown = err.Error()
	}

	for i := range stats.LatestRefused {
		outcome := &stats.LatestRefused[i]
		refused := operator.RefusedCommandOf(outcome)
		refused.Stream = string(outcome.Address().Key()) // The status names a stream by its key in this log.
		status.LatestRefused = append(status.LatestRefused, refused)
	}

	return status
}

// followedStores returns a store for each partition of a log and each following process that does not own it.
func followedStores(
	aggregate string, partitions []operator.FlowPartition, followers map[string][]consumerstate.ColdStore,
) (stores []operator.FollowedStore) {
	for _, partition := range partitions {
		for _, process := range slices.Sorted(maps.Keys(followers)) {
			if process == partition.Owner {
				continue
			}

			store := operator.FollowedStore{Partition: partition.Partition, Process: process, Warm: true}
			for _, cold := range followers[process] {
				if cold.Aggregate == aggregate && cold.Partition == partition.Partition {
					store.Warm = false
					store.Lag = cold.Lag
					store.Failing = cold.Failing
				}
			}

			stores = append(stores, store)
		}
	}

	return stores
}

// addRates sets each consumer's rate since the last measurement, and the delay until its data can be read.
func (m *Monitor) addRates(status *operator.PipelineStatus) {
	processed := map[string]int64{}
	for i := range status.Consumers {
		consumer := &status.Consumers[i]
		if consumer.Lag != operator.Unknown {
			processed[consumer.Name] = processedBy(consumer)
		}

		now, isKnown := processed[consumer.Name]
		before, wasKnown := m.processed[consumer.Name]
		if isKnown && wasKnown && m.last != nil {
			if elapsed := status.Time.Sub(m.last.Time); elapsed < maxRateInterval {
				consumer.Rate = max(0, float64(now-before)/elapsed.Seconds())
			}
		}

		delay := m.visibility.Of(consumer.Name)
		consumer.P50 = delay.P50.Seconds()
		consumer.P99 = delay.P99.Seconds()
	}

	m.processed = processed
}

// processedBy returns how many offsets a consumer has passed.
func processedBy(consumer *operator.ConsumerStatus) int64 {
	if consumer.Inbound != nil {
		return consumer.Inbound.Read
	}

	// A consumer without partitions, such as a deadline, processes no records.
	var processed int64
	for _, input := range consumer.Reads {
		for _, partition := range input.Partitions {
			processed += partition.End - partition.Lag
		}
	}

	return processed
}
