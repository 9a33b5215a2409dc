package processor

import (
	"context"
	"errors"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// After a Forgotten event, the clear text from before the event leaves
//
//   - the local store, because the stream's new state replaces its snapshot and its events (partition.commit, or
//     eraseLoaded after a restore), and the store then purges its files;
//   - stores that are not in use, because they are deleted (sweep.go);
//   - the snapshots topic, because the next snapshot round writes the new state, and Kafka compacts the topic (see
//     needsTimedRound).

// noteForgotten records the streams that get a Forgotten event from a decision.
func (o *overlay) noteForgotten(result *decision) {
	for i := range result.events {
		if result.events[i].Type != personal.ForgottenType {
			continue
		}

		if o.forgotten == nil {
			o.forgotten = map[event.StreamKey]bool{}
		}

		o.forgotten[result.changes[result.changeIndexes[i]].after.id] = true
	}
}

// eraseBatchStreams is the number of streams that eraseLoaded rewrites in one batch.
const eraseBatchStreams = 100

// eraseLoaded replaces the snapshots and events of the streams for which a restore has loaded a Forgotten event. It
// then purges the store even if there was no such stream, because the store may have been closed before its last purge,
// or may have been built from a topic that still has old snapshots.
func (p *partition) eraseLoaded(ctx context.Context, log *slog.Logger) error {
	var last event.StreamKey
	for ctx.Err() == nil {
		ids, err := p.store.Forgotten(last, eraseBatchStreams)
		if err != nil {
			return err
		}

		if len(ids) == 0 {
			p.storeReads = 0
			p.store.Purge()
			return nil
		}

		if err := p.replaceByStates(ids, log); err != nil {
			return err
		}

		last = ids[len(ids)-1]
	}

	return ctx.Err()
}

// replaceByStates replaces the snapshots and events of streams by their current states, and removes their marks in the
// same batch. A stream that cannot be read keeps its mark, so that the next restore tries again.
func (p *partition) replaceByStates(ids []event.StreamKey, log *slog.Logger) (err error) {
	batch := p.store.NewBatch(p.cp)
	defer func() { err = errors.Join(err, batch.Close()) }()
	err = p.store.WithOrderedReads(func() error {
		for _, id := range ids {
			err := p.replaceByState(batch, id)
			if isUnreadable(err) {
				log.Error("a stream cannot be read, so its erased personal data stays in the local store",
					"stream", id.In(p.typ.Name).String(), "error", err)
			} else if err != nil {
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

// replaceByState implements replaceByStates for one stream.
func (p *partition) replaceByState(batch *store.Batch, id event.StreamKey) error {
	stream, err := p.load(id)
	if err != nil {
		return err
	}

	batch.UnmarkForgotten(id)
	if stream.inlined {
		return nil // a later command has replaced everything already
	}

	if err := p.putSnapshot(batch, stream); err != nil {
		return err
	}

	batch.PutHead(id, &stream.head)
	return nil
}

// redactOutcome removes the values that the errors of an invalid command quote, because the history keeps these
// errors forever.
func redactOutcome(outcome *wire.Outcome) {
	outcome.Message = personal.Redact(outcome.Message)
	for i := range outcome.Fields {
		outcome.Fields[i].Field = personal.Redact(outcome.Fields[i].Field)
	}
}
