package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// Extent describes the records that a topic has.
type Extent struct {
	TopicID [16]byte
	// Starts and Ends contain each partition's first offset and its last stable offset.
	Starts, Ends []int64
}

// ExtentOf returns the current extent of a topic. Errors wrap event.ErrConfig or event.ErrUnavailable.
func ExtentOf(ctx context.Context, client *kgo.Client, name string) (Extent, error) {
	topic, err := foreigntopic.Describe(ctx, client, name, foreigntopic.Read)
	if err != nil {
		return Extent{}, err
	}

	admin := kadm.NewClient(client)
	extent := Extent{TopicID: topic.ID}
	listed, err := admin.ListStartOffsets(ctx, name)
	if extent.Starts, err = byPartition(listed, err, name, topic.Partitions); err != nil {
		return Extent{}, err
	}

	listed, err = admin.ListCommittedOffsets(ctx, name)
	extent.Ends, err = byPartition(listed, err, name, topic.Partitions)
	return extent, err
}

// byPartition converts the result of listing offsets.
func byPartition(listed kadm.ListedOffsets, err error, topic string, partitions int32) ([]int64, error) {
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	offsets := make([]int64, partitions)
	for partition := range partitions {
		offset, found := listed.Lookup(topic, partition)
		if !found {
			return nil, fmt.Errorf("%w: %s/%d has no offsets yet", event.ErrUnavailable, topic, partition)
		}

		offsets[partition] = offset.Offset
	}

	return offsets, nil
}

// offsetIn returns the next offset in a partition. A new partition begins at 0.
func offsetIn(progress store.Progress, partition int) int64 {
	if partition < len(progress.Offsets) {
		return progress.Offsets[partition]
	}

	return 0
}

// Continues reports whether reading can continue at the progress in all partitions.
func (x Extent) Continues(progress store.Progress) bool {
	for partition := range x.Starts {
		if !x.continuesIn(progress, partition) {
			return false
		}
	}

	return true
}

func (x Extent) continuesIn(progress store.Progress, partition int) bool {
	next := offsetIn(progress, partition)
	return progress.TopicID == x.TopicID && x.Starts[partition] <= next && next <= x.Ends[partition]
}

// Lag returns the number of offsets that remain to be read in a partition.
func (x Extent) Lag(progress store.Progress, partition int) int64 {
	next := x.Starts[partition]
	if progress.TopicID == x.TopicID {
		next = max(next, offsetIn(progress, partition))
	}

	return max(0, x.Ends[partition]-next)
}

// Begin returns the progress. If the inbound has none, Begin first stores the start or the end of the topic. It
// fails instead if a removed inbound has read the topic, because this inbound may be the same one with a new name.
func (e *Engine) Begin(ctx context.Context) (store.Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	state, err := e.cfg.Store.State(ctx)
	if err != nil || state.Offsets != nil {
		return state.Progress, err
	}

	extent, err := ExtentOf(ctx, e.cfg.Client, e.cfg.Topic)
	if err != nil {
		return store.Progress{}, err
	}

	removed, err := e.cfg.Store.Removed(ctx, e.cfg.Declared)
	if err != nil {
		return store.Progress{}, err
	}

	for _, former := range removed {
		if former.TopicID == extent.TopicID {
			return store.Progress{}, fmt.Errorf("%w: the removed inbound %[2]s has read %[3]s, and a new name would "+
				"repeat or miss records; restore the Name %[2]q, or say where to begin with `inbound resume %[4]s "+
				"--from start|end|TIME`", event.ErrConfig, former.Name, e.cfg.Topic, e.cfg.Name)
		}
	}

	first := store.Progress{TopicID: extent.TopicID, Offsets: extent.Starts}
	if e.cfg.FromEnd {
		first.Offsets = extent.Ends
	}

	if err := e.cfg.Store.Begin(ctx, first); err != nil {
		return store.Progress{}, err
	}

	state, err = e.cfg.Store.State(ctx) // Another process may have been faster.
	return state.Progress, err
}

// Move is a change of a partition's offset.
type Move struct {
	Partition int32 `json:"partition"`
	// From is nil if the inbound had no offset in this topic.
	From *int64 `json:"from,omitempty"`
	To   int64  `json:"to"`
}

// Resume moves the partitions that cannot be continued, or all partitions. from is "start", "end" or a past time in the
// format of RFC 3339. The error wraps event.ErrInvalid if from is invalid, or if no partition needs to move.
func (e *Engine) Resume(ctx context.Context, from string, all bool) ([]Move, error) {
	extent, err := ExtentOf(ctx, e.cfg.Client, e.cfg.Topic)
	if err != nil {
		return nil, err
	}

	targets, err := e.offsetsAt(ctx, extent, from)
	if err != nil {
		return nil, err
	}

	var moves []Move
	err = e.cfg.Store.Seek(ctx, func(current store.Progress) *store.Progress {
		for partition, target := range targets {
			if !all && extent.continuesIn(current, partition) {
				targets[partition] = offsetIn(current, partition)
				continue
			}

			move := Move{Partition: int32(partition), To: target}
			if current.TopicID == extent.TopicID {
				move.From = new(offsetIn(current, partition))
			}

			moves = append(moves, move)
		}

		if len(moves) == 0 {
			return nil
		}

		return &store.Progress{TopicID: extent.TopicID, Offsets: targets}
	})
	if err != nil {
		return nil, err
	}
	if len(moves) == 0 {
		return nil, fmt.Errorf("%w: %s can continue in all partitions; to move it anyway, add --all",
			event.ErrInvalid, e.cfg.Name)
	}

	e.cfg.Log.Warn("an operator has moved an inbound topic", "from", from, "partitions", len(moves))
	return moves, nil
}

// offsetsAt returns the offsets that the argument of Resume stands for.
func (e *Engine) offsetsAt(ctx context.Context, extent Extent, from string) ([]int64, error) {
	switch from {
	case "start":
		return append([]int64{}, extent.Starts...), nil
	case "end":
		return append([]int64{}, extent.Ends...), nil
	}

	at, err := time.Parse(time.RFC3339, from)
	if err != nil || at.UnixMilli() < 0 {
		return nil, fmt.Errorf("%w: --from is %q; it must be start, end, or a time such as 2026-01-31T09:00:00Z",
			event.ErrInvalid, from)
	}

	// Kafka would return the end, so a mistyped date or time zone would skip all records.
	if now := e.cfg.Now(); at.After(now) {
		return nil, fmt.Errorf("%w: --from %s is in the future (it is now %s); to skip all records, use --from end",
			event.ErrInvalid, from, now.UTC().Format(time.RFC3339))
	}

	listed, err := kadm.NewClient(e.cfg.Client).ListOffsetsAfterMilli(ctx, at.UnixMilli(), e.cfg.Topic)
	return byPartition(listed, err, e.cfg.Topic, int32(len(extent.Starts)))
}
