package processor

import (
	"context"
	"errors"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// A loader stores events without computing states, which is several times as fast. It marks the streams whose events
// must be replaced by a state afterwards: because of an erasure (erasure.go), or because there are too many.

// rewriteBatchStreams is the number of streams that are rewritten in one batch.
const rewriteBatchStreams = 100

// rewriteFunc adds the changes of one stream to a batch. After an error, the batch is discarded.
type rewriteFunc func(*store.Batch, event.StreamKey) error

// snapshotLongStreams writes the snapshots of the streams that a loader has marked as long. Without them, the first
// command after a takeover would replay all events that its stream has got while the partition was followed.
func (p *partition) snapshotLongStreams(ctx context.Context) error {
	return p.rewriteStreams(ctx, p.store.Long, func(batch *store.Batch, id event.StreamKey) error {
		batch.UnmarkLong(id)
		err := p.replaceByState(batch, id)
		if isUnreadable(err) {
			return nil // its commands report that, and its next event marks the stream again
		}

		return err
	})
}

// rewriteStreams calls rewrite for each stream that list returns, and commits the changes in batches.
func (p *partition) rewriteStreams(
	ctx context.Context,
	list func(after event.StreamKey, limit int) ([]event.StreamKey, error),
	rewrite rewriteFunc,
) error {
	var last event.StreamKey
	for ctx.Err() == nil {
		ids, err := list(last, rewriteBatchStreams)
		if err != nil || len(ids) == 0 {
			return err
		}

		if err := p.rewriteBatch(ids, rewrite); err != nil {
			return err
		}

		last = ids[len(ids)-1]
	}

	return ctx.Err()
}

// rewriteBatch implements rewriteStreams for one batch.
func (p *partition) rewriteBatch(ids []event.StreamKey, rewrite rewriteFunc) (err error) {
	batch := p.store.NewBatch(p.cp)
	defer func() { err = errors.Join(err, batch.Close()) }()
	err = p.store.WithOrderedReads(func() error {
		for _, id := range ids {
			if err := rewrite(batch, id); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	return batch.Commit()
}

// replaceByState replaces the snapshot and the events of a stream by its current state.
func (p *partition) replaceByState(batch *store.Batch, id event.StreamKey) error {
	stream, err := p.load(id)
	if err != nil {
		return err
	}
	if stream.inlined {
		return nil // a later command has replaced everything already
	}

	if err := p.putSnapshot(batch, stream); err != nil {
		return err
	}

	batch.PutHead(id, &stream.head)
	return nil
}
