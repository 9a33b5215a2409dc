package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire"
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

// consumerProgress is a consumer's progress in the source system, indexed for looking up events.
type consumerProgress struct {
	name string
	// offsets contains the next offset to read, by partition.
	offsets map[event.Position]int64
	// defaultOffset applies to the partitions that the consumer had never read.
	defaultOffset int64
	// deadLetters contains the events that were read but not completely handled, with their pending commands.
	deadLetters map[event.Position][]runner.PendingCommand
	// due contains the events that were read, but count as unread, because they needed no operator.
	due map[event.Position]bool
	// dropped, deadCommands and replays are those of runner.Pending. replayedLetters contains the deadLetters that
	// belong to a replay, even if they are outside these ranges.
	dropped         map[event.Position]bool
	deadCommands    map[event.Position][]runner.DeadCommand
	replays         []runner.ReplayRange
	replayedLetters map[event.Position]bool
	// wants contains the event types that the consumer needs, by log.
	wants map[string][]string
}

// hasNeverRun reports whether a backup has no progress for a consumer.
func hasNeverRun(pending runner.Pending) bool {
	return len(pending.Offsets) == 0 && len(pending.Events) == 0
}

// newConsumerProgress indexes the recorded progress of a consumer. In a partition without a recorded offset, all events
// count as unread if fromStart is true, and as handled otherwise.
func newConsumerProgress(
	name string,
	pending runner.Pending,
	fromStart bool,
	wants map[string][]string,
) *consumerProgress {
	progress := &consumerProgress{
		name:            name,
		offsets:         map[event.Position]int64{},
		deadLetters:     map[event.Position][]runner.PendingCommand{},
		due:             map[event.Position]bool{},
		dropped:         map[event.Position]bool{},
		deadCommands:    map[event.Position][]runner.DeadCommand{},
		replays:         pending.Replays,
		replayedLetters: map[event.Position]bool{},
		wants:           wants,
	}
	if !fromStart {
		progress.defaultOffset = math.MaxInt64
	}

	for _, at := range pending.Offsets {
		progress.offsets[event.Position{Aggregate: at.Aggregate, Partition: at.Partition}] = at.Offset
	}

	for _, at := range pending.Dropped {
		progress.dropped[at] = true
	}

	for _, command := range pending.DeadCommands {
		progress.deadCommands[command.Event] = append(progress.deadCommands[command.Event], command)
	}

	for _, e := range pending.Events {
		progress.replayedLetters[e.Event] = e.IsReplay
		if e.IsDue {
			progress.due[e.Event] = true
		} else {
			progress.deadLetters[e.Event] = e.Commands
		}
	}

	return progress
}

// isReplayed reports whether the commands for an event of the source system are marked as a replay.
func (p *consumerProgress) isReplayed(at event.Position) bool {
	isInRange := func(r runner.ReplayRange) bool { return r.Contains(at) }
	return p.replayedLetters[at] || slices.ContainsFunc(p.replays, isInRange)
}

// positionOf returns the position of an event in its former log.
func positionOf(log string, original *event.Envelope) event.Position {
	return event.Position{Aggregate: log, Partition: original.Partition, Offset: original.Offset}
}

// wantsEvent reports whether the consumer needs events of this type.
func (p *consumerProgress) wantsEvent(placed *event.Envelope) bool {
	return slices.Contains(p.wants[placed.Address().Log()], placed.Type)
}

// statusOf reports whether the consumer had not read an event yet, or had dead-lettered it. log and original describe
// the event in the source system, and placed is its restored form. For a dead-lettered event, it also returns the
// pending commands.
func (p *consumerProgress) statusOf(
	log string,
	original, placed *event.Envelope,
) (unread, deadLettered bool, commands []runner.PendingCommand) {
	if !p.wantsEvent(placed) {
		return false, false, nil
	}

	at := event.Position{Aggregate: log, Partition: original.Partition}
	next, known := p.offsets[at]
	if !known {
		next = p.defaultOffset
	}

	at.Offset = original.Offset
	if p.dropped[at] {
		// A dropped erasure becomes a dead letter again. If it counted as handled, its receipt would be complete.
		return false, placed.Type == personal.ForgottenType, nil
	}

	if original.Offset >= next || p.due[at] {
		return true, false, nil
	}

	commands, deadLettered = p.deadLetters[at]
	return false, deadLettered, commands
}

// consumerProgresses returns the progress of the reactors and subscribers whose offsets the restore sets. For a backup,
// these are the consumers that had run in the source system. For an import from another event store, these are all
// consumers, and they treat every imported event as handled.
func (r *Restorer) consumerProgresses() (ofReactors, ofSubscribers []*consumerProgress) {
	recorded := cmp.Or(r.lastManifest, &manifest{})
	add := func(
		list []*consumerProgress,
		name string,
		pending runner.Pending,
		fromStart bool,
		wants map[string][]string,
	) []*consumerProgress {
		if hasNeverRun(pending) { // The consumer may have been unknown to the release that took the backup.
			pending = recorded.Others[name]
		}

		// A consumer that had never run gets no offsets, so it starts as it does in a new system.
		if r.lastManifest != nil && hasNeverRun(pending) {
			return list
		}

		return append(list, newConsumerProgress(name, pending, fromStart && r.lastManifest != nil, wants))
	}
	for _, consumer := range r.Program.Reactors {
		if r.hasLostPosition(consumer.Name) { // It gets no offsets, so an operator has to set where it continues.
			continue
		}

		pending := recorded.Reactors[consumer.Name]
		ofReactors = add(ofReactors, consumer.Name, pending, consumer.BeginAt == consumers.Start, consumer.Wants)
	}

	for _, consumer := range r.Program.Subscribers {
		pending := recorded.Subscribers[consumer.Name]
		fromStart := consumer.BeginAt == consumers.Start
		ofSubscribers = add(ofSubscribers, consumer.Name, pending, fromStart, consumer.Projection.Wants)
	}

	return ofReactors, ofSubscribers
}

// writer writes the restored commands to Kafka, in Kafka transactions.
type writer struct {
	*Restorer
	producer *kgo.Client
	enc      record.Encoder
	reactors []*consumerProgress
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

// batchEvent is an event of the next transaction, in its original and restored forms. log is its former log.
type batchEvent struct {
	log              string
	original, placed *event.Envelope
	record           *kgo.Record
}

// writeAll creates the topics, writes the commands that have not been written yet, and finishes the restore.
func (r *Restorer) writeAll(ctx context.Context) error {
	if _, err := deployment.ApplyTopology(ctx, r.Settings, r.topology, r.Program.Logs); err != nil {
		return err
	}

	if err := r.topology.CheckIdle(ctx); err != nil {
		return err
	}

	if _, err := deployment.SchemaHistory(r.client, r.Settings).Record(ctx, r.Program.Described(true)); err != nil {
		return err
	}

	w := &writer{Restorer: r}
	w.reactors, _ = r.consumerProgresses()
	var err error
	if w.enc.Format, err = deployment.RecordFormat(ctx, r.Settings, r.Program.Logs); err != nil {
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

	if r.keys != nil {
		notes, err := r.keys.Import(ctx)
		if err != nil {
			return incompleteError(err)
		}

		r.Notes = append(r.Notes, notes...)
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
		for _, b := range w.backlogs {
			b.mark(c, placed)
		}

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
	subject := last.Target()
	outcome := wire.Outcome{
		Tenant:        subject.Tenant,
		Boundary:      subject.Boundary,
		Aggregate:     subject.Aggregate,
		Stream:        subject.Stream,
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
			log:      cmd.log,
			original: &cmd.events[i],
			placed:   envelope,
			record:   rec,
		})
		outcome.Events = append(outcome.Events, envelope.Ref())
		outcome.Position = event.Position{
			Aggregate: envelope.Address().Log(),
			Partition: envelope.Partition,
			Offset:    envelope.CommandOffset,
		}
	}

	if (cmd.digest != nil || cmd.isEventless()) && cmd.recorded().After(windowStart) {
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

	records := w.pendingReactionRecords() // this also updates w.state
	records = append(records, topology.RestoreRecord(w.prefix, w.state.marshal()))
	return w.producer.ProduceSync(ctx, records...).FirstErr()
}

// pendingReactionRecords returns the dead letters for the written events that reactors had not handled.
func (w *writer) pendingReactionRecords() (records []*kgo.Record) {
	for _, e := range w.batchEvents {
		e.placed.Offset = e.record.Offset
		for _, progress := range w.reactors {
			records = append(records, w.reactionRecords(progress, e)...)
		}
	}

	return records
}

// reactionRecords returns the records that restore what a reactor had not finished for an event, or had dropped.
func (w *writer) reactionRecords(progress *consumerProgress, e batchEvent) (records []*kgo.Record) {
	at := positionOf(e.log, e.original)
	restored := reactors.RestoredEvent{
		Prefix: w.prefix, Reactor: progress.name, Original: e.original, Restored: e.placed,
	}
	if progress.dropped[at] {
		return []*kgo.Record{reactors.DroppedRecord(w.prefix, progress.name, e.placed)}
	}

	unread, deadLettered, commands := progress.statusOf(e.log, e.original, e.placed)
	if unread || deadLettered {
		records = append(records, restored.PendingRecord(commands, progress.isReplayed(at)))
		w.state.PendingReactions[progress.name]++
	}

	for _, command := range progress.deadCommands[at] {
		former := event.Address{Tenant: command.Tenant, Aggregate: command.Aggregate, Stream: command.Stream}
		to, err := w.address(former)
		if err != nil { // The application has no such stream, but the operator must still see the dead letter.
			to = e.placed.Address()
		}

		partition := topology.PartitionOf(to.RecordKey(), w.partitions[to.Log()])
		records = append(records, restored.DeadCommandRecord(command, to, partition))
	}

	return records
}
