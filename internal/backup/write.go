package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// batchBytes is the approximate size of a transaction in memory, in bytes.
var batchBytes = 24 << 20

const (
	// eventRecordBytes and outcomeRecordBytes estimate the memory of a record, without the event's data.
	eventRecordBytes   = 2000
	outcomeRecordBytes = 1000

	// writeTimeout limits a transaction, the delivery of a record, and the request that ends a transaction.
	writeTimeout   = 30 * time.Second
	producerLinger = 5 * time.Millisecond
	// A Kafka batch may be as large as the largest event plus kafkaBatchHeadroom, and at least minKafkaBatchBytes.
	minKafkaBatchBytes = 1 << 20
	kafkaBatchHeadroom = 64 << 10
)

// writer writes the restored commands to Kafka, in Kafka transactions.
type writer struct {
	*Restorer
	producer *kgo.Client
	enc      record.Encoder
	// batch contains the commands of the next transaction.
	batch []placedCommand
	// records contains the records of the next transaction, and batchEvents contains its events.
	records     []*kgo.Record
	batchEvents []batchEvent
	// bytes is the approximate memory that the records of the batch use.
	bytes int
}

// placedCommand is a command with the restored form of its events.
type placedCommand struct {
	*command
	placed []event.Envelope
}

// batchEvent is an event of the next transaction, with its record.
type batchEvent struct {
	consumerinfo.RestoredEvent
	record *kgo.Record
}

// writeAll creates the topics, writes the commands that have not been written yet, and finishes the restore.
func (r *Restorer) writeAll(ctx context.Context) error {
	if _, err := process.ApplyTopology(ctx, r.Settings, r.topology, r.Program.Logs); err != nil {
		return err
	}

	if err := r.topology.CheckIdle(ctx); err != nil {
		return err
	}

	if _, err := process.SchemaHistory(r.client, r.Settings).Record(ctx, r.Program.Described(true)); err != nil {
		return err
	}

	w := &writer{Restorer: r}
	w.enc.KeyedLogs = aggregates.KeyedLogs(r.Program.Logs)
	var err error
	if w.enc.Format, err = process.RecordFormat(ctx, r.Settings, r.Program.Logs); err != nil {
		return err
	}

	opts := append(r.producerOptions(), kgo.TransactionalID(r.prefix+".restore"), kgo.TransactionTimeout(writeTimeout))
	if w.producer, err = kafkaclient.New(opts...); err != nil {
		return err
	}
	defer w.producer.Close()
	// Taking over the transactional ID fences an earlier restore, even if it is still running. The earlier restore can
	// commit progress until then, so the state is loaded again afterwards.
	if _, _, err := w.producer.ProducerID(ctx); err != nil {
		return fmt.Errorf("%w: take over the transactional ID %s.restore: %w", event.ErrUnavailable, r.prefix, err)
	}

	if _, err := r.loadState(ctx); err != nil {
		return err
	}
	if r.state.Done {
		return nil
	}

	return w.writeRest(ctx)
}

// writeRest writes all that earlier attempts have not written.
func (w *writer) writeRest(ctx context.Context) error {
	if err := w.writeOperations(ctx); err != nil {
		return incompleteError(err)
	}

	if w.keys != nil {
		notes, err := w.keys.Import(ctx)
		if err != nil {
			return incompleteError(err)
		}

		w.Notes = append(w.Notes, notes...)
	}

	if err := w.writeCommands(ctx); err != nil {
		return incompleteError(err)
	}

	if err := w.finish(ctx); err != nil {
		return incompleteError(err)
	}

	return nil
}

// incompleteError adds to an error that the restore has to be repeated.
func incompleteError(cause error) error {
	return fmt.Errorf("%w\nThe restore is incomplete, and no role starts. Repeat the command to continue", cause)
}

// writeCommands is the second pass over the source. It skips the commands that an earlier attempt has written.
func (w *writer) writeCommands(ctx context.Context) error {
	var count int64
	windowStart := w.dedupWindowStart()
	return w.eachRestoredCommand(ctx, newExcluder(w.Options), func(c *command, placed []event.Envelope) error {
		count++
		if count <= w.state.Commands {
			return nil
		}

		w.collect(c, placed)
		if w.bytes < batchBytes && count < w.total {
			return nil
		}

		if err := w.prepareKeys(ctx); err != nil {
			return err
		}

		for _, cmd := range w.batch {
			w.add(cmd.command, cmd.placed, windowStart)
		}

		w.state.Commands = count
		defer w.Progress("writing", count, w.total)
		return w.commit(ctx)
	})
}

// collect adds a command to the batch.
func (w *writer) collect(cmd *command, placed []event.Envelope) {
	w.batch = append(w.batch, placedCommand{command: cmd, placed: placed})
	w.bytes += outcomeRecordBytes
	for i := range placed {
		w.bytes += len(placed[i].Data) + eventRecordBytes
	}
}

// producerOptions returns the options of a client that writes.
func (r *Restorer) producerOptions() []kgo.Opt {
	maxBatchBytes := max(minKafkaBatchBytes, r.eventBytes+kafkaBatchHeadroom)
	return append(slices.Clip(r.kafka),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(producerLinger),
		kgo.RecordDeliveryTimeout(writeTimeout),
		kgo.ProducerBatchMaxBytes(int32(maxBatchBytes)),
	)
}

// add adds the records of a command. A command within the deduplication window also gets an outcome if it has a digest
// or no events, so that processors recognize a repeat.
func (w *writer) add(cmd *command, placed []event.Envelope, windowStart time.Time) {
	last := &placed[len(placed)-1]
	if w.hasPersonalData(last.Aggregate) { // The backup may be older than the personal fields.
		cmd.digest = nil
	}

	topics := w.topics(last.Address().Log())
	target := last.Target()
	outcome := wire.Outcome{
		Tenant:        target.Tenant,
		Boundary:      target.Boundary,
		Aggregate:     target.Aggregate,
		Stream:        target.Stream,
		CommandID:     last.CausationID,
		Kind:          event.Accepted,
		Version:       last.Version,
		Digest:        cmd.digest,
		CorrelationID: last.CorrelationID,
		Principal:     last.Principal,
		RecordedTime:  last.RecordedTime,
		Partition:     last.Partition,
		CommandOffset: last.CommandOffset,
		Origin:        last.Origin,
	}
	events := placed
	if cmd.isEventless() {
		events = nil
	}

	for i := range events {
		envelope := &events[i]
		if envelope.Data == nil {
			envelope.Data = []byte{}
		}

		rec := w.enc.Event(envelope, topics.Events)
		w.records = append(w.records, rec)
		w.batchEvents = append(w.batchEvents, batchEvent{
			RestoredEvent: consumerinfo.RestoredEvent{Log: cmd.log, Original: &cmd.events[i], Restored: envelope},
			record:        rec,
		})
		outcome.Events = append(outcome.Events, envelope.Ref())
		outcome.Position = event.Position{
			Aggregate: envelope.Address().Log(),
			Partition: envelope.Partition,
			Offset:    envelope.CommandOffset,
		}
	}

	isNeededForRepeats := (cmd.digest != nil || cmd.isEventless()) && cmd.recorded().After(windowStart)
	if isNeededForRepeats {
		w.records = append(w.records, w.enc.Outcome(&outcome, topics.Outcomes))
	}
}

// commit writes the collected records and the progress of the restore in one transaction.
func (w *writer) commit(ctx context.Context) error {
	produceErr := w.produce(ctx)
	commitOrAbort := kgo.TransactionEndTry(produceErr == nil)

	// End the transaction even if ctx is canceled.
	endCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	endErr := w.producer.EndTransaction(endCtx, commitOrAbort)
	if err := errors.Join(produceErr, endErr); err != nil {
		return fmt.Errorf("write events: %w", err)
	}

	w.enc.Reset()
	w.batch = w.batch[:0]
	w.records = w.records[:0]
	w.batchEvents = w.batchEvents[:0]
	w.bytes = 0
	return nil
}

// produce begins a transaction and writes its records. The dead letters are written after the events, because they
// refer to the events' offsets, which are known only then.
func (w *writer) produce(ctx context.Context) error {
	if err := w.producer.BeginTransaction(); err != nil {
		return err
	}

	if err := w.producer.ProduceSync(ctx, w.records...).FirstErr(); err != nil {
		return err
	}

	records := w.consumerRecords()
	records = append(records, topology.RestoreRecord(w.prefix, w.state.marshal()))
	return w.producer.ProduceSync(ctx, records...).FirstErr()
}

// consumerRecords returns the records, such as dead letters, that consumers need for the written events.
func (w *writer) consumerRecords() (records []*kgo.Record) {
	log := w.restoredLog()
	for _, e := range w.batchEvents {
		e.Restored.Offset = e.record.Offset
		for _, consumer := range w.consumers {
			records = append(records, consumer.Records(log, e.RestoredEvent)...)
		}
	}

	return records
}
