package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// SetFirstUnread sets the field FirstUnread in results of Statuses, for the partition of a stream. An event that a
// paused consumer has not read is no job yet, so it would otherwise look like finished work.
func (m *Measurement) SetFirstUnread(
	ctx context.Context,
	statuses []operator.ConsumerStatus,
	log string,
	stream event.StreamKey,
) error {
	topic := m.topicsOf(log).Events
	ends := m.Ends[topic]
	typ := m.admin.Types[log]
	if len(ends) == 0 || typ == nil {
		return nil
	}

	partition := topology.PartitionOf(typ.RecordKey(stream.In(log)), int32(len(ends)))
	for _, consumer := range m.Consumers {
		i := slices.IndexFunc(statuses, func(s operator.ConsumerStatus) bool { return s.Name == consumer.Name() })
		if i < 0 || !m.IsPaused(consumer.Name()) || !readsEvents(statuses[i], log) {
			continue
		}

		next := m.nextEventOffset(consumer, log, partition)
		span := partitionlog.Span{Topic: topic, Partition: partition, From: next, To: ends[partition].Offset}
		var first event.Envelope
		var names record.Names
		isFound, err := partitionlog.Find(ctx, m.admin.Client, span, func(rec *kgo.Record) bool {
			return record.ParseEvent(rec, log, &names, &first) == nil
		})
		if err != nil {
			return err
		}
		if isFound {
			statuses[i].FirstUnread = first.Position().String()
		}
	}

	return nil
}

// readsEvents is false for a deadline, which has a log but no partitions.
func readsEvents(status operator.ConsumerStatus, log string) bool {
	return slices.ContainsFunc(status.Reads, func(input operator.ConsumerOf) bool {
		return input.Aggregate == log && len(input.Partitions) > 0
	})
}

// nextEventOffset returns the offset at which a consumer continues in a partition of events, or 0 if it has none.
func (m *Measurement) nextEventOffset(consumer Consumer, log string, partition int32) int64 {
	if consumer.Kind() == consumerinfo.Reactor || consumer.Kind() == consumerinfo.Outbound {
		committed, _ := m.offsets[consumer.RetainedGroups()[0].ID].Fetched.Lookup(m.topicsOf(log).Events, partition)
		return max(0, committed.At)
	}

	for _, progress := range m.progress {
		isOfTopic := progress.Aggregate == log && progress.Source == readmodel.Events
		isOfActiveVersion := progress.Consumer == consumer.Name() && progress.State != operator.VersionBuilding
		if isOfTopic && isOfActiveVersion && progress.Partition == partition {
			return progress.Next
		}
	}

	return 0
}
