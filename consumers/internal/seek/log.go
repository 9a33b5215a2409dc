package seek

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Position is where a consumer stands in a partition of an events topic.
type Position struct {
	Topic     string
	Partition int32
	// Start and End are the bounds of the partition.
	Start, End int64
	// The consumer has read the events before Earliest, and has not read those from Latest on. The two offsets are
	// equal, unless the consumer waits for an operator.
	Earliest, Latest int64
	// Doubt is the reason why the consumer waits for an operator, or "".
	Doubt string
	// Waiting contains the offsets of the events that have been read, and that would be handled without an operator.
	// Dead contains those of the other dead letters, and Dropped those of the dropped events. All are sorted.
	Waiting, Dead, Dropped []int64
	// Wants reports whether the consumer handles a record.
	Wants func(*kgo.Record) bool
}

// Log plans the seeks of consumers of events.
type Log struct {
	Client *kgo.Client
}

// maxCountedOffsets limits the records of a partition that are read to count the wanted events.
const maxCountedOffsets = 200_000

// Plan returns the plan for a request, without changing anything. Errors wrap event.ErrInvalid or
// event.ErrUnavailable.
func (l Log) Plan(ctx context.Context, request Request, positions []Position) (operator.SeekPlan, error) {
	if request.To.Name == Committed || request.To.Offsets != nil {
		return operator.SeekPlan{}, fmt.Errorf(
			"%w: only an inbound topic accepts committed or offsets; use --to start, end or a "+
				"time", event.ErrInvalid)
	}

	var doubt string
	for _, position := range positions {
		if position.Doubt != "" {
			doubt = position.Doubt
		}
	}

	var plan operator.SeekPlan
	onlyDoubtful := doubt != "" && !request.All
	if onlyDoubtful {
		plan.Note("The consumer waits, because %s. This seek decides only about the events in doubt; --all moves all "+
			"partitions, but takes a subscriber or a reactor back only where its position was lost.", doubt)
	}

	for _, position := range positions {
		if onlyDoubtful && position.Doubt == "" {
			continue
		}

		to, err := l.offsetOf(ctx, request.To, position)
		if err != nil {
			return operator.SeekPlan{}, err
		}

		to = request.Limits.Apply(Partition{position.Topic, position.Partition}, position.Start, to)
		if onlyDoubtful {
			to = min(max(to, position.Earliest), position.Latest)
		}

		if err := l.addMove(ctx, &plan, request, position, to); err != nil {
			return operator.SeekPlan{}, err
		}
	}

	if doubt != "" {
		plan.Note("Warning: the loss may include dead letters of any age. A skipped event may have been a dead " +
			"letter, whose work is then not done. Drops survive a loss of PostgreSQL. But if Kafka has lost a drop, " +
			"or a backup or a copy of the log lacks it, the dropped event is handled.")
	}

	return plan, nil
}

// SkipsWaiting reports whether a seek skips the waiting events before the new position. It does not if it decides only
// about the events in doubt.
func (p Position) SkipsWaiting(request Request) bool { return p.Doubt == "" || request.All }

func (l Log) offsetOf(ctx context.Context, target Target, position Position) (int64, error) {
	switch target.Name {
	case Start:
		return position.Start, nil
	case End:
		return position.End, nil
	}

	return OffsetAt(ctx, l.Client, position.span(position.Start, position.End), target.Time)
}

func (p Position) span(from, to int64) partitionlog.Span {
	return partitionlog.Span{Topic: p.Topic, Partition: p.Partition, From: from, To: to}
}

// addMove adds the move of a partition to an offset, with the numbers of the events that it repeats and skips.
func (l Log) addMove(
	ctx context.Context, plan *operator.SeekPlan, request Request, position Position, to int64,
) (err error) {
	move := operator.Move{Topic: position.Topic, Partition: position.Partition, To: to}
	if position.Doubt == "" {
		move.From = &position.Latest
	}

	if move.Repeats, err = l.countEvents(ctx, plan, position, to, position.Latest); err != nil {
		return err
	}

	if position.Doubt == "" { // These events have not been handled yet.
		move.Repeats = max(0, move.Repeats-countBetween(position.Waiting, to, position.Latest))
	}

	if move.Skips, err = l.countEvents(ctx, plan, position, position.Earliest, to); err != nil {
		return err
	}

	if position.SkipsWaiting(request) {
		waiting, err := l.countWaiting(ctx, plan, position, min(to, position.Earliest))
		if err != nil {
			return err
		}

		move.Skips += waiting
		plan.SkipsWaiting += waiting
	}

	plan.Dropped += countBetween(position.Dropped, to, math.MaxInt64)
	plan.Add(move)
	return nil
}

// countEvents counts the wanted events in a range of offsets, except for dead and dropped events. For a long range, it
// returns an upper bound, and sets the plan's UpperBound.
func (l Log) countEvents(
	ctx context.Context, plan *operator.SeekPlan, position Position, from, end int64,
) (int64, error) {
	if end-from > maxCountedOffsets {
		plan.UpperBound = true
		return end - from - countBetween(position.Dead, from, end) - countBetween(position.Dropped, from, end), nil
	}

	return l.countWanted(ctx, position, from, end, func(offset int64) bool {
		return !contains(position.Dead, offset) && !contains(position.Dropped, offset)
	})
}

// countWaiting is like countEvents for the waiting events before an offset.
func (l Log) countWaiting(ctx context.Context, plan *operator.SeekPlan, position Position, end int64) (int64, error) {
	if len(position.Waiting) == 0 {
		return 0, nil
	}

	from := position.Waiting[0]
	if end-from > maxCountedOffsets {
		plan.UpperBound = true
		return countBetween(position.Waiting, from, end), nil
	}

	return l.countWanted(ctx, position, from, end, func(offset int64) bool {
		return contains(position.Waiting, offset)
	})
}

func (l Log) countWanted(
	ctx context.Context, position Position, from, end int64, isCounted func(offset int64) bool,
) (count int64, err error) {
	err = partitionlog.Read(ctx, l.Client, position.span(from, end), nil, func(record *kgo.Record) error {
		if position.Wants(record) && isCounted(record.Offset) {
			count++
		}

		return nil
	})
	return count, err
}

// countBetween counts the offsets from first up to, but not including, end.
func countBetween(sorted []int64, first, end int64) int64 {
	beforeFirst, _ := slices.BinarySearch(sorted, first)
	beforeEnd, _ := slices.BinarySearch(sorted, end)
	return int64(beforeEnd - beforeFirst)
}

func contains(sorted []int64, offset int64) bool {
	_, found := slices.BinarySearch(sorted, offset)
	return found
}

// Commit sets the offsets of a consumer group. Kafka accepts that only while the group has no members, so no former
// owner can commit afterwards. The error wraps event.ErrInvalid if the group has members.
func (l Log) Commit(ctx context.Context, group string, offsets kadm.Offsets) error {
	err := kadm.NewClient(l.Client).CommitAllOffsets(ctx, group, offsets)
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress) {
		return ErrStillRunning
	}
	if err != nil {
		return fmt.Errorf("%w: set the offsets of the consumer group %s: %w", event.ErrUnavailable, group, err)
	}

	return nil
}

// ErrStillRunning means that a consumer was paused, but a process has not stopped it yet.
var ErrStillRunning = fmt.Errorf("%w: a process still runs the consumer, so nothing was changed; try again when "+
	"`cqrsflow consumer list` shows it as paused", event.ErrInvalid)

// IndexOf returns the index of the position of a partition, or -1 if there is none.
func IndexOf(positions []Position, topic string, partition int32) int {
	return slices.IndexFunc(positions, func(p Position) bool { return p.Topic == topic && p.Partition == partition })
}
