package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
)

// Selection selects dead letters. Fields with the zero value match everything.
type Selection struct {
	Consumer  string
	Version   int
	Aggregate string
	Stream    event.StreamKey
}

// DeadLetter is an event that a projection has dead-lettered.
type DeadLetter struct {
	Consumer  string
	Version   int
	Aggregate string
	Source    runner.Source
	Partition int32
	runner.DeadLetter
}

// eventColumns identify an event in the tables dead_letters and dropped.
const eventColumns = `consumer, version, aggregate, source, partition, "offset"`

// whereSelected is the WHERE clause for a Selection.
const whereSelected = ` WHERE ($1 = '' OR consumer = $1) AND ($2 = 0 OR version = $2)
	AND ($3 = '' OR aggregate = $3) AND ($4 = '' OR stream = $4)`

// markSelected marks the selected dead letters for a retry.
const markSelected = `UPDATE {meta}.dead_letters SET retry = true` + whereSelected

// args returns the parameters of whereSelected.
func (s Selection) args() []any {
	return []any{s.Consumer, s.Version, s.Aggregate, string(s.Stream)}
}

// DeadLetters returns the selected dead letters, ordered by stream and offset. They include the events that wait behind
// a rejected event.
func (s *Store) DeadLetters(ctx context.Context, selection Selection) ([]DeadLetter, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT consumer, version, aggregate, source, partition, stream, "offset", reason, attempts, retry, dead_lettered_at
		FROM {meta}.dead_letters`+whereSelected+
			` ORDER BY consumer, version, aggregate, source, partition, stream, "offset"`,
		selection.args()...)
	letters, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (DeadLetter, error) {
		var letter DeadLetter
		err := row.Scan(&letter.Consumer, &letter.Version, &letter.Aggregate, &letter.Source, &letter.Partition,
			&letter.Stream, &letter.Offset,
			&letter.Reason, &letter.Attempts, &letter.Retry, &letter.DeadLetteredAt)
		return letter, err
	})
	if err != nil {
		return nil, s.wrapError("list dead letters", err)
	}

	return letters, nil
}

// Retry marks dead letters, so that the workers of their partitions retry them in order. It also makes the waiting
// events that have failed due, and the event of a selected stream whose key is failing. It returns the number of
// these events.
func (s *Store) Retry(ctx context.Context, selection Selection) (int, error) {
	marked, err := s.pool.Exec(ctx, markSelected, selection.args()...)
	if err != nil {
		return 0, s.wrapError("mark dead letters", err)
	}

	due, err := s.pool.Exec(ctx, `UPDATE {meta}.waiting SET due_at = '-infinity'`+whereSelected+`
		AND (reason <> '' OR (due_at = 'infinity' AND $4 <> ''))`,
		selection.args()...)
	if err != nil {
		return 0, s.wrapError("mark waiting events", err)
	}

	return int(marked.RowsAffected() + due.RowsAffected()), nil
}

// Drop drops the first dead letter of each selected stream, which is the rejected event, and marks the events behind it
// to be retried. A waiting event that has failed counts as a dead letter. The selection must have a consumer and a
// stream. Drop returns the number of dropped events.
func (s *Store) Drop(ctx context.Context, selection Selection) (int, error) {
	if selection.Consumer == "" || selection.Stream == "" {
		return 0, fmt.Errorf("%w: dropping dead letters needs a consumer and a stream", event.ErrInvalid)
	}

	const firstLetters = `SELECT DISTINCT ON (consumer, version, aggregate, source, partition, stream) ` + eventColumns +
		` FROM {meta}.dead_letters` + whereSelected +
		` ORDER BY consumer, version, aggregate, source, partition, stream, "offset"`

	return s.dropInTransaction(ctx, func(tx pgx.Tx) (int, error) {
		if err := s.dropWaiting(ctx, tx, selection); err != nil {
			return 0, err
		}

		if _, err := tx.Exec(ctx, s.SQL(markSelected), selection.args()...); err != nil {
			return 0, err
		}

		return s.dropLetters(ctx, tx, firstLetters, selection.args())
	})
}

// DropAll drops all dead letters of a subscriber, including the events behind the rejected ones. If withWaiting is set,
// it also drops all waiting events. It returns the number of dropped events.
func (s *Store) DropAll(ctx context.Context, consumer string, withWaiting bool) (int, error) {
	selection := Selection{Consumer: consumer}
	return s.dropInTransaction(ctx, func(tx pgx.Tx) (int, error) {
		if withWaiting {
			if err := s.dropWaiting(ctx, tx, selection); err != nil {
				return 0, err
			}
		}

		return s.dropLetters(ctx, tx, `SELECT `+eventColumns+` FROM {meta}.dead_letters`+whereSelected, selection.args())
	})
}

func (s *Store) dropInTransaction(ctx context.Context, drop func(pgx.Tx) (int, error)) (dropped int, err error) {
	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
		dropped, err = drop(tx)
		return err
	})
	if err != nil {
		return 0, s.wrapError("drop dead letters", err)
	}

	return dropped, nil
}

// dropLetters moves the dead letters whose eventColumns a query selects to the table "dropped", where they permit a gap
// in the versions of their streams.
func (s *Store) dropLetters(ctx context.Context, tx pgx.Tx, query string, args []any) (dropped int, err error) {
	err = tx.QueryRow(ctx, s.SQL(`WITH gone AS (
			DELETE FROM {meta}.dead_letters WHERE (`+eventColumns+`) IN (`+query+`) RETURNING *
		), recorded AS (
			INSERT INTO {meta}.dropped (`+eventColumns+`, stream, reason, attempts)
			SELECT `+eventColumns+`, stream, reason, attempts FROM gone
			ON CONFLICT (`+eventColumns+`) DO UPDATE SET stream = excluded.stream, reason = excluded.reason, passed = false
		)
		SELECT count(*) FROM gone`), args...).Scan(&dropped)
	return dropped, err
}

// wrapError adds the operation to an error. Temporary failures wrap event.ErrUnavailable. A missing
// table is temporary, too, because the role "project" creates the tables again after the database was lost. The result
// is nil if err is nil.
func (s *Store) wrapError(operation string, err error) error {
	if err == nil {
		return nil
	}

	if c := classify(err); c == classUnavailable || c == classConflict || pgerror.Missing(pgerror.Code(err)) {
		return fmt.Errorf("%w: PostgreSQL: %s: %w", event.ErrUnavailable, operation, err)
	}

	return fmt.Errorf("PostgreSQL: %s: %w", operation, err)
}
