package processor

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// A worker commits the offsets of the commands that it has polled. If a sender's last transactions were aborted, the
// group would keep them as its lag until the next command. So checkBacklog reports such gaps, which the worker skips.

// reportGap passes the gap at the start of a span to the partition's worker. It ignores a gap that the next command
// closes anyway, and a single marker, which follows each transaction of a reactor.
func (p *Processor) reportGap(span partitionlog.Span, first partitionlog.Unread) {
	if first.Skipped.Offset-span.From <= 1 || (first.Exists && !first.IsOpen) {
		return
	}

	tp := topicPartition{span.Topic, span.Partition}
	p.mu.Lock()
	gap := txn.Gap{Input: tp.input(), TopicID: p.mu.ids[span.Topic], From: span.From, To: first.Skipped}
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
			return fmt.Errorf("skip aborted commands: %w", err)
		}

		if err := kafka.Skip(ctx, gap); err != nil {
			w.log.Debug("cannot skip aborted commands; the next check reports them again", "error", err)
			break
		}
	}

	return nil
}
