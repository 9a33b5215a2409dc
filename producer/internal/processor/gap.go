package processor

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// A worker commits the offsets of the commands that it has polled. Markers, aborted commands and expired commands at
// the end of a partition would stay in the group's lag until the next command. Once retention has deleted them, nobody
// could tell them apart. So the worker skips such gaps, which checkBacklog and the polls report.

// reportGap passes the gap at the start of a span to the partition's worker. It ignores a gap that the next command
// closes anyway.
func (p *Processor) reportGap(span partitionlog.Span, first partitionlog.Unread) {
	if first.Skipped.Offset > span.From && (!first.Exists || first.IsOpen) {
		p.passGap(topicPartition{span.Topic, span.Partition}, span.From, first.Skipped)
	}
}

// startAtZero makes the partitions without an offset begin at 0, not at the start of their log. A poll then reports the
// commands that have expired before the group's first commit.
func startAtZero(_ context.Context, offsets map[string]map[int32]kgo.Offset) error {
	for _, partitions := range offsets {
		for number, offset := range partitions {
			if offset.EpochOffset().Offset < 0 {
				partitions[number] = kgo.NewOffset().At(0)
			}
		}
	}

	return nil
}

// skipExpired reports the commands that Kafka has deleted before they were polled, and skips their offsets.
func (w *worker) skipExpired(span partitionlog.Span) {
	tp := topicPartition{span.Topic, span.Partition}
	owned := w.servingPartition(tp)
	if owned == nil {
		return // the group's offset stays, so the partition's next owner reports them
	}

	// If the group's offset has expired, too, the span begins with commands that were decided long ago.
	if from := max(span.From, owned.next); from < span.To {
		w.log.Error("commands have expired before they were decided; they have no outcome, and must be sent again",
			"topic", span.Topic, "partition", span.Partition, "firstOffset", from, "lastOffset", span.To-1)
		if hook := w.p.cfg.Hooks.Expired; hook != nil {
			hook(owned.part.typ.Name, span.To-from)
		}
	}

	const unknownEpoch = -1
	w.p.passGap(tp, 0, kgo.EpochOffset{Epoch: unknownEpoch, Offset: span.To})
}

// passGap asks the worker that serves a partition to skip the offsets [from, to).
func (p *Processor) passGap(tp topicPartition, from int64, to kgo.EpochOffset) {
	p.mu.Lock()
	gap := txn.Gap{Input: tp.input(), TopicID: p.mu.ids[tp.topic], From: from, To: to}
	p.mu.Unlock()
	for _, w := range p.workers {
		w.mu.Lock()
		if owned := w.mu.owned[tp]; owned != nil && owned.state == serving {
			w.mu.gaps = append(w.mu.gaps, gap)
			w.wakeLocked()
		}
		w.mu.Unlock()
	}
}

// skipGaps moves the group's offsets past the reported gaps. There must be no open transaction, and no polled command.
// After an error, the session must end.
func (w *worker) skipGaps(ctx, sessionCtx context.Context, sess *txn.Session) error {
	w.mu.Lock()
	gaps := w.mu.gaps
	w.mu.gaps = nil
	w.mu.Unlock()
	for _, gap := range gaps {
		// A partition whose last transaction is not confirmed stops serving here.
		if err := w.endReadBack(ctx, sessionCtx, sess.Consumer()); err != nil {
			return err
		}
		if w.servingPartition(topicPartition{gap.Input.Topic, gap.Input.Partition}) == nil {
			continue
		}

		kafka, err := sess.Begin(ctx)
		if err != nil {
			return fmt.Errorf("skip offsets without commands: %w", err)
		}

		if err := kafka.Skip(ctx, gap); err != nil {
			w.log.Debug("cannot skip offsets without commands", "error", err)
			break
		}
	}

	return nil
}
