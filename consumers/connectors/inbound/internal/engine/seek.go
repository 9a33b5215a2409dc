package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/merge"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Seek implements admin.Consumer. Besides the targets of other consumers, it accepts seek.Committed for the
// first record that has not been read, and offsets. A partition without an offset then continues as with
// seek.Committed.
func (e *Engine) Seek(ctx context.Context, request seek.Request) (operator.SeekPlan, error) {
	found, err := e.inspect(ctx)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	targets, err := e.targets(ctx, found, request)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	plan := planOf(found, targets)
	for _, reason := range found.reasons() {
		plan.Note("This seek accepts that %s.", reason)
	}

	reread := found.rereadFrom(targets)
	if found.stored.Positions != nil {
		var counts store.SeekCounts
		counts, err = e.cfg.Store.CountForSeek(ctx, found.extent.TopicID, reread)
		plan.Dropped = counts.Dropped
		plan.SkipsWaiting = counts.Skipped
		plan.Skips += counts.Skipped
	}
	if err != nil || !request.Execute {
		return plan, err
	}

	// After a rollback, the former name must not read the same records again.
	if found.predecessor != "" {
		reason := fmt.Sprintf("the inbound %s has taken over this topic, and may have read further", e.cfg.Name)
		if err := e.cfg.Store.Of(found.predecessor).SetDoubt(ctx, reason); err != nil {
			return plan, err
		}
	}

	move := func(current store.Progress) store.Progress { return found.moved(current, targets) }
	seekCount, err := e.cfg.Store.Seek(ctx, move, reread)
	if err != nil {
		return plan, err
	}

	plan.Executed = true
	if err := e.copySeek(ctx, seekCount); err != nil {
		plan.Note("Kafka has no copy of the new position until the inbound is resumed: %v.", err)
	}

	return plan, nil
}

// copySeek writes an executed seek to Kafka. Otherwise, a failover of PostgreSQL could undo the seek unnoticed.
func (e *Engine) copySeek(ctx context.Context, seekCount int64) error {
	if err := e.writeSeekCount(ctx, seekCount); err != nil {
		return err
	}

	return e.CopyProgress(ctx)
}

// planOf returns the moves to the target offsets. Their numbers are differences of offsets, which include the markers
// of transactions and compacted records.
func planOf(found *inspection, targets map[int]int64) operator.SeekPlan {
	plan := operator.SeekPlan{UpperBound: true}
	for _, partition := range slices.Sorted(maps.Keys(targets)) {
		to := targets[partition]
		move := operator.Move{Topic: found.extent.Topic, Partition: int32(partition), To: to}
		if found.committed.TopicID == found.extent.TopicID {
			move.From = new(found.committed.In(partition).Offset)
		}

		if unread, err := found.firstUnread(partition); err == nil {
			move.Repeats = max(0, unread-to)
			move.Skips = max(0, to-unread)
		} else {
			move.Repeats = found.extent.Ends[partition] - to
			move.Skips = to - found.extent.Starts[partition]
		}

		plan.Add(move)
	}

	return plan
}

// isIntact reports whether the stored state of a partition can be trusted.
func (i *inspection) isIntact(partition int) bool {
	_, hasGap := i.gaps[partition]
	return !hasGap && len(i.doubts) == 0 && i.stored.Positions != nil
}

// rereadFrom returns, for each intact partition that moves back, the offset from which its records are read again.
// The copies of its waiting records are then needless. In any other partition, a copy may be all that is left of its
// record.
func (i *inspection) rereadFrom(targets map[int]int64) map[int]int64 {
	reread := maps.Clone(targets)
	maps.DeleteFunc(reread, func(partition int, _ int64) bool { return !i.isIntact(partition) })
	return reread
}

// moved returns the progress after a seek.
func (i *inspection) moved(current store.Progress, targets map[int]int64) store.Progress {
	moved := store.Progress{TopicID: i.extent.TopicID}
	moved.Revision = max(current.Revision, i.group.Revision) + 1
	moved.LastLoss = i.lastLoss
	for partition := range i.extent.Starts {
		position := current.In(partition)
		replayEnd := i.replayEnd(current, partition)
		if target, moves := targets[partition]; moves {
			position = i.extent.positionAt(partition, target)
		}

		moved.Positions = append(moved.Positions, position)
		moved.ReplayEnds = append(moved.ReplayEnds, replayEnd)
	}

	return moved
}

// replayEnd returns the offset before which the records of a partition may have been read, also before an earlier seek.
func (i *inspection) replayEnd(current store.Progress, partition int) int64 {
	if i.isIntact(partition) {
		return max(current.In(partition).Offset, current.ReplayEndIn(partition))
	}

	hasNeverRun := i.committed.Positions == nil && len(i.reasons()) == 0
	if hasNeverRun {
		return 0
	}

	end := i.extent.Ends[partition]
	unread, err := i.firstUnread(partition)
	if err != nil {
		return end
	}

	if _, hasGap := i.gaps[partition]; hasGap { // The later records are new, or have not been read.
		return unread
	}

	return min(max(unread, i.committed.ReplayEndIn(partition)), end)
}

// targets returns the new offset of each partition that a seek moves.
func (e *Engine) targets(ctx context.Context, found *inspection, request seek.Request) (map[int]int64, error) {
	if err := checkOffsets(request.To.Offsets, found.extent); err != nil {
		return nil, err
	}

	movesIntact := request.All || len(found.reasons()) == 0
	targets := map[int]int64{}
	for partition := range found.extent.Starts {
		var err error
		isIntact := found.isIntact(partition)
		offset, isNamed := request.To.Offsets[int32(partition)]
		switch {
		case isNamed && isIntact && !movesIntact:
			err = fmt.Errorf("%w: %s can continue in partition %d; to move it anyway, add --all",
				event.ErrInvalid, e.cfg.Name, partition)
		case isIntact && !movesIntact:
		case isNamed:
			targets[partition] = offset
		case request.To.Name == seek.Start:
			targets[partition] = found.extent.Starts[partition]
		case request.To.Name == seek.End:
			targets[partition] = found.extent.Ends[partition]
		case !request.To.Time.IsZero():
			targets[partition], err = e.offsetAtTime(ctx, found.extent, partition, request.To.Time)
		case !isIntact:
			targets[partition], err = found.firstUnread(partition)
		}

		if err != nil {
			return nil, err
		}
	}

	if len(targets) == 0 {
		return nil, fmt.Errorf("%w: %s can continue in all partitions, so --to committed moves nothing",
			event.ErrInvalid, e.cfg.Name)
	}

	for partition, target := range targets {
		limited := seek.Partition{Topic: found.extent.Topic, Number: int32(partition)}
		targets[partition] = request.Limits.Apply(limited, found.extent.Starts[partition], target)
	}

	return targets, nil
}

// firstUnread returns the offset of the first record of a partition that has not been read.
func (i *inspection) firstUnread(partition int) (int64, error) {
	next := i.committed.In(partition).Offset
	if gap, hasGap := i.gaps[partition]; hasGap {
		next = gap.next
	}

	if next == unknownOffset || i.committed.Positions == nil {
		return 0, fmt.Errorf("%w: it is not known which records of %s/%d have been read; use --to start, end, a "+
			"time, or offsets such as %[3]d=17", event.ErrInvalid, i.extent.Topic, partition)
	}

	return next, nil
}

// checkOffsets returns an error unless the topic can be read from all given offsets.
func checkOffsets(offsets map[int32]int64, extent Extent) error {
	for partition, offset := range offsets {
		if partition < 0 || int(partition) >= len(extent.Starts) {
			return fmt.Errorf("%w: %s has no partition %d", event.ErrInvalid, extent.Topic, partition)
		}

		if start, end := extent.Starts[partition], extent.Ends[partition]; offset < start || offset > end {
			return fmt.Errorf("%w: --to contains %d=%d, but %s/%[2]d can only continue at the offsets %[5]d to %d",
				event.ErrInvalid, partition, offset, extent.Topic, start, end)
		}
	}

	return nil
}

// maxClockSkew is how far a record's timestamp may be in the future before it counts as wrong.
const maxClockSkew = 5 * time.Minute

// offsetAtTime returns the first offset of a partition whose record is not older than a time. The error wraps
// event.ErrInvalid if the records at that offset have no usable timestamps.
func (e *Engine) offsetAtTime(ctx context.Context, extent Extent, partition int, at time.Time) (int64, error) {
	listed, err := kadm.NewClient(e.cfg.Client).ListOffsetsAfterMilli(ctx, at.UnixMilli(), extent.Topic)
	offsets, err := byPartition(listed, err, extent.Topic, len(extent.Starts))
	if err != nil {
		return 0, err
	}

	ambiguous := func(offset int64, fault string) error {
		return fmt.Errorf("%w: the record %s/%d@%d has %s, so it is not known which records are newer than %s; use "+
			"--to committed, start, end, or offsets such as %[3]d=%[4]d",
			event.ErrInvalid, extent.Topic, partition, offset, fault, at.UTC().Format(time.RFC3339))
	}
	first := offsets[partition]
	if time.UnixMilli(first.Timestamp).After(e.cfg.Now().Add(maxClockSkew)) {
		return 0, ambiguous(first.Offset, "a timestamp in the future")
	}

	// Kafka also searches behind open transactions, whose records would then be skipped.
	offset := min(first.Offset, extent.Ends[partition])

	// Kafka passes over records without a usable timestamp. They are known to be old only if an old record
	// follows them.
	start := extent.Starts[partition]
	previous, err := merge.LastRecord(ctx, e.cfg.Client, extent.Topic, int32(partition), start, offset)
	if err != nil {
		return 0, err
	}
	switch {
	case previous == nil:
	case previous.Timestamp.UnixMilli() <= 0:
		return 0, ambiguous(previous.Offset, "no timestamp")
	case previous.Timestamp.UTC().Year() == 1970:
		return 0, ambiguous(previous.Offset, "a timestamp in 1970, which is probably in seconds")
	}

	return offset, nil
}
