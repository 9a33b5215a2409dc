package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// open opens the sink's session for the partition and returns the offset to read from. It retries until it succeeds
// or ctx ends, but not after event.ErrCorrupt.
func (w *worker) open(ctx context.Context) (int64, error) {
	for attempt := 0; ; attempt++ {
		offset, err := w.openOnce(ctx)
		switch {
		case err == nil:
			return offset, nil
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case errors.Is(err, event.ErrCorrupt):
			return 0, err
		}

		w.closeSession()
		failingFor := w.recordFailure(err)
		w.becomeOpening(err.Error())
		w.logFailure(err, attempt, failingFor)
		if err := w.runner.waitBeforeRetry(ctx, attempt); err != nil {
			return 0, err
		}
	}
}

// logRange describes a partition of the log at the time when it is opened.
type logRange struct {
	start, end int64
	// recoveredAt is when the partition was last recovered after a loss of records, in Unix milliseconds, or 0 if it
	// never was. This number is also called the generation of the recovery.
	recoveredAt int64
}

// openOnce is one attempt of open. It reads the checkpoint and the dead letters, and verifies that the log still
// matches the checkpoint.
func (w *worker) openOnce(ctx context.Context) (int64, error) {
	owner := w.runner
	topicID, err := owner.kafka.topicID(ctx, w.partition)
	if err != nil {
		return 0, err
	}

	recoveries, err := topology.ReadRecoveries(ctx, owner.client, owner.cfg.Prefix)
	if err != nil {
		return 0, err
	}

	partition := w.partition
	recovery := recoveries.Of(partition.Aggregate, partition.Number)
	partition.TopicID = recovery.LogID(partition.Topic, topicID)
	session, err := owner.cfg.Sink.Open(ctx, partition)
	if err != nil {
		return 0, fmt.Errorf("open %s: %w", partition, err)
	}

	w.session = session
	checkpoint, found := session.Checkpoint()

	// The range must be read after the checkpoint, which the previous owner may have moved up to the log's end.
	bounds, err := owner.readRange(ctx, partition, recovery.LostAt(partition.Topic))
	if err != nil {
		return 0, err
	}

	switch {
	case owner.cfg.Once:
		checkpoint, err = w.resumeOnce(ctx, partition, bounds)
		found = true
	case !found && partition.Source == readmodel.Events && bounds.start > recovery.FirstEvent():
		// A stream whose events were all deleted leaves no gap in its versions, so its rows would be missing silently.
		err = fmt.Errorf("%w of %s: the log starts at %d, so its first events were deleted; restore the missing "+
			"records, or accept their loss with `cqrsflow recover --lost %s/%d`",
			errLost, partition, bounds.start, partition.Topic, partition.Number)
	case !found:
		checkpoint = readmodel.Checkpoint{TopicID: partition.TopicID, Next: bounds.start, CommandOffset: noCommand}
	}

	if err != nil {
		return 0, err
	}

	if err := w.checkForDataLoss(partition, checkpoint, bounds); err != nil {
		return 0, err
	}

	if err := owner.checkTruncation(ctx, partition, checkpoint); err != nil {
		return 0, err
	}

	readFrom := checkpoint.Next
	if readFrom < bounds.start {
		w.log.Warn("outcomes expired before they were read", "from", readFrom, "to", bounds.start)
		readFrom = bounds.start
	}

	if once, ok := session.(OnceSession); ok {
		if err := once.Start(ctx); err != nil {
			return 0, fmt.Errorf("start %s: %w", partition, err)
		}
	}

	letters, err := session.DeadLetters(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the dead letters of %s: %w", partition, err)
	}

	w.topicID = partition.TopicID
	w.checkpoint = checkpoint
	w.position = checkpoint
	w.deadLetters.load(letters)
	w.deadLettersRead = time.Now()
	w.onSessionOpened(found)
	if found {
		// A killed process may have applied batches without committing their offsets, and no further event may come.
		w.markProgress(readFrom)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	status := &w.mu.status
	status.Partition = partition
	status.Checkpoint = checkpoint
	status.Checkpoint.Next = readFrom
	status.DeadLetteredStreams = w.deadLetters.blockedStreams
	status.End = bounds.end
	return readFrom, nil
}

// checkForDataLoss returns an error that wraps errLost if the log cannot be continued from the checkpoint.
func (w *worker) checkForDataLoss(
	partition readmodel.Partition, checkpoint readmodel.Checkpoint, bounds logRange,
) error {
	w.mu.Lock()
	outOfRange := w.mu.outOfRange
	w.mu.outOfRange = 0
	w.mu.Unlock()

	isOtherTopic := checkpoint.TopicID != partition.TopicID
	switch {
	case outOfRange > bounds.start: // the offset was beyond the end, even if the log has grown past it since
		reason := fmt.Sprintf("it ended before offset %d, up to which it had been read", outOfRange)
		return w.runner.dataLossError(partition, reason)
	case isOtherTopic && bounds.recoveredAt > 0:
		return w.runner.outdatedRowsError(partition, bounds.recoveredAt)
	case isOtherTopic:
		return w.runner.dataLossError(partition, "the topic is not the one that the checkpoint is for: "+
			"it was deleted and recreated, or another installation writes to the same tables "+
			"(each installation needs its own database, whatever its prefix)")
	case checkpoint.Next > bounds.end:
		reason := fmt.Sprintf("the checkpoint, %d, is beyond the log's end, %d", checkpoint.Next, bounds.end)
		return w.runner.dataLossError(partition, reason)
	case checkpoint.Next < bounds.start && partition.Source == readmodel.Events:
		return fmt.Errorf("%w of %s: the log starts at %d, after the checkpoint, %d; correct its retention with "+
			"`cqrsflow topology apply`, and restore the missing records",
			errLost, partition, bounds.start, checkpoint.Next)
	}

	return nil
}
