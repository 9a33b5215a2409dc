package processor

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// After a Forgotten event, the clear text from before the event leaves
//
//   - the local store, because the stream's new state replaces its snapshot and its events (partition.commit, or
//     eraseLoaded in a restore or a follower), and the store then purges its files;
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

// eraseLoaded replaces the snapshots and events of the streams for which a restore has loaded a Forgotten event, and
// purges the store. A stream that cannot be read keeps its mark, so that the next restore tries again.
//
// A store that has just been opened or rebuilt is purged in any case. It may have been closed before its last purge, or
// may have been built from a topic that still has old snapshots.
func (p *partition) eraseLoaded(ctx context.Context, log *slog.Logger) error {
	needsPurge := !p.prepared
	err := p.rewriteStreams(ctx, p.store.Forgotten, func(batch *store.Batch, id event.StreamKey) error {
		err := p.replaceByState(batch, id)
		if isUnreadable(err) {
			log.Error("a stream cannot be read, so its erased personal data stays in the local store",
				"stream", id.In(p.typ.Name).String(), "error", err)
			return nil
		}

		needsPurge = true
		batch.UnmarkForgotten(id)
		return err
	})
	if err == nil && needsPurge {
		p.store.Purge()
	}

	return err
}

// redactOutcome removes the values that the errors of an invalid command quote, because the history keeps these
// errors forever.
func redactOutcome(outcome *wire.Outcome) {
	outcome.Message = personal.Redact(outcome.Message)
	if outcome.HasApplicationText() { // for example, a transaction has taken a value for the ID of a stream
		outcome.Message = usercode.Redact(outcome.Message)
	}

	for i := range outcome.Fields {
		outcome.Fields[i].Field = personal.Redact(outcome.Fields[i].Field)
	}
}
