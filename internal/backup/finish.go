package backup

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// noLeaderEpoch is Kafka's value for an offset whose leader epoch is unknown.
const noLeaderEpoch = -1

// finish completes a restore after the last event has been written. Each of its steps can be repeated safely.
func (w *writer) finish(ctx context.Context) error {
	if err := w.skipCommands(ctx); err != nil {
		return err
	}

	ends, err := w.verifyWritten(ctx)
	if err != nil {
		return err
	}

	if err := w.topology.RecordRestoredEnds(ctx, ends.ListedOffsets); err != nil {
		return err
	}

	if err := w.finishConsumers(ctx, ends); err != nil {
		return err
	}

	if err := w.restoreFeatures(ctx); err != nil {
		return err
	}

	if err := w.restoreAccounts(ctx); err != nil {
		return err
	}

	w.state.Done = true
	return w.commit(ctx)
}

// fillerBatchSize is the number of empty records that skipCommands writes at a time.
const fillerBatchSize = 50_000

// skipCommands advances each commands topic past the offsets that were assigned to the restored commands. New commands
// must get higher offsets, because read-your-writes needs positions that only grow. Kafka advances offsets only when
// records are written, so skipCommands writes empty records ("fillers") of a few bytes each.
func (w *writer) skipCommands(ctx context.Context) error {
	if err := w.writeFillers(ctx); err != nil {
		return err
	}

	ends, err := w.listOffsets(ctx, w.admin.ListEndOffsets)
	if err != nil {
		return err
	}

	published, err := w.countPublishedCommands(ctx, ends)
	if err != nil {
		return err
	}

	if published > 0 {
		w.Logger.Warn(
			"commands that were published during the restore are never decided; their senders must repeat them",
			"commands", published)
	}

	next := kadm.Offsets{}
	for _, log := range w.Program.Names() {
		topic := w.topics(log).Commands
		next[topic] = ends.Offsets()[topic]
	}

	// Delete the fillers to free their space. Keep the last record, because the embedded Kafka loses the offsets of an
	// empty partition when it stops.
	var deleteBefore kadm.Offsets
	next.Each(func(o kadm.Offset) { deleteBefore.AddOffset(o.Topic, o.Partition, max(0, o.At-1), noLeaderEpoch) })
	_, _ = w.admin.DeleteRecords(ctx, deleteBefore) // without the permission to delete them, the records expire later
	return w.forConsumers().CommitOffsets(ctx, w.processorGroup(), next)
}

// writeFillers writes empty records until each commands partition is as long as its number of restored commands.
func (w *writer) writeFillers(ctx context.Context) error {
	ends, err := w.listOffsets(ctx, w.admin.ListEndOffsets)
	if err != nil {
		return err
	}

	client, err := kafkaclient.New(w.producerOptions()...)
	if err != nil {
		return err
	}
	defer client.Close()

	for at, count := range w.commandCounts {
		topic := w.topics(at.Aggregate).Commands
		missing := count - ends.of(topic, at.Partition)
		for missing > 0 {
			fillers := make([]*kgo.Record, min(missing, fillerBatchSize))
			for i := range fillers {
				fillers[i] = &kgo.Record{Topic: topic, Partition: at.Partition}
			}

			if err := client.ProduceSync(ctx, fillers...).FirstErr(); err != nil {
				return fmt.Errorf("write to %s: %w", topic, err)
			}

			missing -= int64(len(fillers))
		}
	}

	return nil
}

// countPublishedCommands counts the real commands in the commands topics. Unlike the empty records, they have headers.
func (w *writer) countPublishedCommands(ctx context.Context, ends offsets) (int, error) {
	published := 0
	count := func(r *kgo.Record) error {
		if len(r.Headers) > 0 {
			published++
		}

		return nil
	}
	for _, log := range w.Program.Names() {
		topic := w.topics(log).Commands
		for partition := range w.partitions[log] {
			span := partitionlog.Span{Topic: topic, Partition: partition, To: ends.of(topic, partition)}
			if err := partitionlog.Read(ctx, w.client, span, nil, count); err != nil {
				return 0, err
			}
		}
	}

	return published, nil
}

// verifyWritten reads all events back and compares them with the checksums of the first pass (Restorer.plan). It
// returns the end offsets up to which it read.
func (w *writer) verifyWritten(ctx context.Context) (offsets, error) {
	ends, err := w.listOffsets(ctx, w.admin.ListEndOffsets)
	if err != nil {
		return ends, err
	}

	var done atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelPartitions)
	for _, log := range w.Program.Names() {
		for partition := range w.partitions[log] {
			group.Go(func() error {
				events, err := w.verifyPartition(ctx, log, partition, ends)
				w.Progress("comparing", done.Add(events), w.Events)
				return err
			})
		}
	}

	return ends, group.Wait()
}

// verifyPartition compares one partition with the plan. It returns the number of events read, also with an error.
func (w *writer) verifyPartition(ctx context.Context, log string, partition int32, ends offsets) (int64, error) {
	var got tally
	var names record.Names
	var envelope event.Envelope
	var buf []byte
	topic := w.topics(log).Events
	span := partitionlog.Span{Topic: topic, Partition: partition, To: ends.of(topic, partition)}
	err := partitionlog.Read(ctx, w.client, span, nil, func(r *kgo.Record) error {
		err := record.ParseEvent(r, log, &names, &envelope)
		for _, consumer := range w.consumers {
			consumer.Locate(&envelope)
		}

		buf = got.add(&envelope, buf)
		return err
	})
	if err != nil {
		return got.Events, err
	}

	at := event.Position{Aggregate: log, Partition: partition}
	want := w.want[at]
	if w.Encrypted > 0 {
		want.Sum = w.state.Written[at].Sum
	}

	if got != want {
		return got.Events, fmt.Errorf("%w: %s/%d has %d events, the backup %d, and they differ: something else has "+
			"written to it; delete the topics %s.*",
			event.ErrCorrupt, topic, partition, got.Events, want.Events, w.prefix)
	}

	return got.Events, nil
}
