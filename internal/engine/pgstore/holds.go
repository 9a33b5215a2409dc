package pgstore

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/cause"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// This file stores what operators decide about the events of a subscriber's replay (docs/adr/0073).

// Verdict is the stored state of a replayed event. The zero value means that nothing is stored.
type Verdict struct {
	// IsDropped is true if an operator has dropped the event before the replay.
	IsDropped bool
	// HasHoldState is true if any of the following fields is stored.
	HasHoldState bool
	// Hold is the reason why the last call was held.
	Hold wire.Hold
	// Released contains the holds that an operator has released for all commands. Applied is cause.Cause.Applied.
	Released wire.Replay
	Applied  []string
	// Dismissed is the hold for which an operator has dropped the event in advance.
	Dismissed wire.Hold
}

// Verdict returns the state of the replayed event at an offset.
func (q Queue) Verdict(ctx context.Context, offset int64) (verdict Verdict, err error) {
	const read = `SELECT EXISTS (SELECT FROM {meta}.dropped WHERE` + inPartition + `AND "offset" = $6),
			hold IS NOT NULL, coalesce(hold, 0), coalesce(released, 0), applied, coalesce(dismissed, 0)
		FROM (SELECT) one LEFT JOIN {meta}.holds ON` + inPartition + `AND "offset" = $6`

	err = q.session.sink.store.pool.QueryRow(ctx, read, append(q.session.key(), offset)...).Scan(
		&verdict.IsDropped, &verdict.HasHoldState, (*uint8)(&verdict.Hold), (*uint8)(&verdict.Released),
		&verdict.Applied,
		(*uint8)(&verdict.Dismissed))
	if err != nil {
		return verdict, q.session.sink.wrapError(ctx, "read the state of a replayed event", err)
	}

	return verdict, nil
}

// SetHold stores the held command of the last call for a replayed event. held is the zero value if there was none.
func (q Queue) SetHold(ctx context.Context, e *event.Envelope, held cause.HeldCommand) error {
	return q.change(ctx, "store a hold", func(statements *pgx.Batch) {
		q.session.queue(statements, `INSERT INTO {meta}.holds (`+eventColumns+`, hold, command)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT (`+eventColumns+`)
			DO UPDATE SET hold = excluded.hold, command = excluded.command`,
			e.Offset, int(held.Hold), held.Name)
	})
}

// ClearVerdict deletes the state of a replayed event. If dropped is not empty, it then records these events as dropped.
func (q Queue) ClearVerdict(ctx context.Context, offset int64, dropped ...runner.DeadLetter) error {
	return q.change(ctx, "delete the state of a replayed event", func(statements *pgx.Batch) {
		for _, table := range []string{"holds", "dropped"} {
			q.session.queue(statements, `DELETE FROM {meta}.`+table+` WHERE`+inPartition+`AND "offset" = $6`, offset)
		}

		q.session.queueDropped(statements, dropped)
	})
}

// The parameters $1 to $4 of these queries are a Selection, and $5 is a hold.
const (
	// heldLetters selects the dead letters with that hold.
	heldLetters = `SELECT ` + eventColumns + `, stream FROM {meta}.dead_letters JOIN {meta}.holds USING (` +
		eventColumns + `)` + whereSelected + ` AND hold = $5`
	// inHeldStreams is a condition on a dead letter: it is one of those, or waits behind one.
	inHeldStreams = ` (consumer, aggregate, stream) IN (SELECT consumer, aggregate, stream FROM (` + heldLetters + `) h)`
	// markHeldStreams marks these dead letters for a retry.
	markHeldStreams = `UPDATE {meta}.dead_letters SET retry = true WHERE` + inHeldStreams
)

// Apply releases a hold of the selected dead letters, and marks their streams for a retry. If the selection has a
// stream, only the held command is released. Otherwise, the release applies to all commands of these events, and of the
// events behind them. Apply returns the number of held dead letters.
func (s *Store) Apply(ctx context.Context, selection Selection, hold wire.Hold) (count int, err error) {
	args := append(selection.args(), int(hold))
	var statements pgx.Batch
	statements.Queue(s.SQL(`SELECT count(*) FROM (`+heldLetters+`) h`), args...).
		QueryRow(func(row pgx.Row) error { return row.Scan(&count) })
	if selection.Stream != "" {
		statements.Queue(s.SQL(`UPDATE {meta}.holds SET applied = applied || command, dismissed = 0
			WHERE (`+eventColumns+`) IN (SELECT `+eventColumns+` FROM (`+heldLetters+`) h)`), args...)
	} else {
		statements.Queue(s.SQL(`INSERT INTO {meta}.holds AS old (`+eventColumns+`, released)
			SELECT `+eventColumns+`, $6 FROM {meta}.dead_letters WHERE`+inHeldStreams+`
			ON CONFLICT (`+eventColumns+`) DO UPDATE SET released = old.released | excluded.released, dismissed = 0`),
			append(slices.Clone(args), int(wire.Replayed.Release(hold)))...)
	}

	statements.Queue(s.SQL(markHeldStreams), args...)

	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &statements).Close() })
	if err != nil {
		return 0, s.wrapError("apply dead letters", err)
	}

	return count, nil
}

// DropHeld drops the dead letters of a subscriber that have a hold, and returns their number. The events behind them
// are retried, and are dropped, too, if they are held for the same reason.
func (s *Store) DropHeld(ctx context.Context, consumer string, hold wire.Hold) (int, error) {
	args := append(Selection{Consumer: consumer}.args(), int(hold))
	return s.dropInTransaction(ctx, func(tx pgx.Tx) (int, error) {
		var statements pgx.Batch
		statements.Queue(s.SQL(`INSERT INTO {meta}.holds (`+eventColumns+`, dismissed)
			SELECT `+eventColumns+`, $5 FROM {meta}.dead_letters WHERE`+inHeldStreams+`
			ON CONFLICT (`+eventColumns+`) DO UPDATE SET dismissed = excluded.dismissed`), args...)
		statements.Queue(s.SQL(markHeldStreams), args...)
		if err := tx.SendBatch(ctx, &statements).Close(); err != nil {
			return 0, err
		}

		return s.dropLetters(ctx, tx, `SELECT `+eventColumns+` FROM (`+heldLetters+`) h`, args)
	})
}
