package edits

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// deleteLog deletes the topics of a pending log, and the data that refers to them, except for the data of projections
// and subscribers, which refold deletes. Kafka deletes the offsets of consumer groups together with the topics.
func (d *editor) deleteLog(ctx context.Context, log string) error {
	deleted, err := d.admin.DeleteTopics(ctx, topology.TopicsOf(d.prefix, log).All()...)
	if err != nil {
		return fmt.Errorf("delete the topics: %w", err)
	}

	for topic, response := range deleted {
		if response.Err != nil && !errors.Is(response.Err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("delete the topic %s: %w", topic, response.Err)
		}
	}

	if err := d.history.ForgetAggregates(ctx, d.pending[log]); err != nil {
		return err
	}

	if err := d.dropCausedCommands(ctx, log); err != nil {
		return fmt.Errorf("drop the dead letters that its events have caused: %w", err)
	}

	if err := topology.ClearRecoveredOffsets(ctx, d.client, d.prefix, log); err != nil {
		return err
	}

	for _, feature := range d.Program.Features {
		if feature.Embedded.ResetAggregates == nil {
			continue
		}

		if err := feature.Embedded.ResetAggregates(ctx, d.Settings, d.pending[log]); err != nil {
			return err
		}
	}

	return nil
}

// dropCausedCommands drops the dead-lettered commands to other logs that the events of a log have caused. A retry would
// derive such a command from whichever new event has the same offset.
func (d *editor) dropCausedCommands(ctx context.Context, log string) error {
	var tombstones []*kgo.Record
	for _, target := range d.Program.Names() {
		topic := topology.TopicsOf(d.prefix, target).DeadLetters
		err := d.readTopic(ctx, topic, func(r *kgo.Record) {
			letter, err := record.ParseDeadLetter(r, target) // The topic also has other kinds of records.
			if err == nil && letter.Cause.Event.Aggregate == log {
				tombstones = append(tombstones, letter.Tombstone(topic))
			}
		})
		if err != nil {
			return err
		}
	}

	return d.client.ProduceSync(ctx, tombstones...).FirstErr()
}

// readTopic calls visit with the committed records of a topic. A missing topic has no records.
func (d *editor) readTopic(ctx context.Context, topic string, visit func(*kgo.Record)) error {
	exists, err := topology.Exists(ctx, d.client, topic)
	if err != nil || !exists {
		return err
	}

	ends, err := d.admin.ListCommittedOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list the offsets of %s: %w", topic, err)
	}

	for partition, end := range ends[topic] {
		span := partitionlog.Span{Topic: topic, Partition: partition, To: end.Offset}
		err := partitionlog.Read(ctx, d.client, span, nil, func(r *kgo.Record) error {
			visit(r)
			return nil
		})
		if err != nil {
			return fmt.Errorf("read %s: %w", topic, err)
		}
	}

	return nil
}

// FinishResets runs step 4.
func FinishResets(ctx context.Context, prog *program.Program, env *process.Env) (notes []string, err error) {
	d, err := newDev(prog, env.Host)
	if err != nil {
		return nil, err
	}

	for _, log := range d.pending.logs() {
		if err := d.positionAtStart(ctx, env.Client, log); err != nil {
			return nil, fmt.Errorf("reset %s: position its consumers: %w", log, err)
		}
	}

	for _, log := range d.pending.logs() {
		notes = append(notes, d.describeReset(log))
	}

	return notes, d.removeFile(pendingFile)
}

// positionAtStart commits the start of a log for the consumers that could otherwise begin at its end. Such a consumer
// would miss the events that are appended before it runs, for example while it is paused.
func (d *dev) positionAtStart(ctx context.Context, client *kgo.Client, log string) error {
	names := d.consumersToPosition(log)
	if len(names) == 0 {
		return nil
	}

	admin := kadm.NewClient(client)
	starts, err := admin.ListStartOffsets(ctx, topology.TopicsOf(d.prefix, log).Events)
	if err := errors.Join(err, starts.Error()); err != nil {
		return err
	}

	var offsets kadm.Offsets
	const unknownEpoch = -1
	starts.Each(func(s kadm.ListedOffset) { offsets.AddOffset(s.Topic, s.Partition, s.Offset, unknownEpoch) })
	for _, name := range names {
		group := consumerinfo.GroupID(d.prefix, name, consumerinfo.EffectVersion)
		if err := admin.CommitAllOffsets(ctx, group, offsets); err != nil {
			return fmt.Errorf("commit the offsets of %s: %w", group, err)
		}
	}

	return nil
}

// consumersToPosition returns the readers of a log that would otherwise wait for an operator, or skip its first events.
func (d *dev) consumersToPosition(log string) (names []string) {
	for _, consumer := range d.Program.Descriptions() {
		if consumer.ReadsAny(log) && (consumer.IsTransactional || !consumer.BeginsAtStart) {
			names = append(names, consumer.Name)
		}
	}

	return names
}

// describeReset returns the lines about a reset for the first screen of dev.
func (d *dev) describeReset(log string) string {
	text := fmt.Sprintf("Reset %s: its events were deleted.\n", log)

	targets := map[string]bool{}
	for _, consumer := range d.Program.Descriptions() {
		for _, target := range consumer.Targets {
			if _, isReset := d.pending[target]; !isReset && consumer.ReadsAny(log) {
				targets[target] = true
			}
		}
	}

	if len(targets) > 0 {
		text += fmt.Sprintf("  The commands that its reactors have sent to %s remain, and new events add to their\n"+
			"  effects. To undo them, reset those aggregates, too.\n",
			strings.Join(slices.Sorted(maps.Keys(targets)), ", "))
	}

	return text + "\n"
}
