package pgstore

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// This file stores the waiting events of subscribers with RetryFor (docs/adr/0065). Every transaction that changes the
// waiting events of a partition first locks the row of its checkpoint, and keeps these invariants:
//
//   - Only the first waiting event of a stream has a due_at.
//   - While a key is failing (keys.go), its events without attempts are due at infinity, so that the search for due
//     events need not read them. An event that is due at -infinity is called even if its key is failing.
//   - No waiting event follows a dead letter of its stream.

// The parameters $1 to $5 of these statements are the primary key of the partition's checkpoint.
const (
	inPartition = ` consumer = $1 AND version = $2 AND aggregate = $3 AND source = $4 AND partition = $5 `

	// wasCalled is true for a waiting event whose call has failed or has continued. ownReason is NULL for any other.
	wasCalled = `(reason <> '' OR continuations > 0)`
	ownReason = `CASE WHEN reason <> '' THEN reason
		WHEN continuations > 0 THEN 'its handler has more work after call ' || continuations END`

	// selectedStreams are the streams in $6, or all streams if $6 is NULL.
	selectedStreams = `coalesce($6::text[], ARRAY(SELECT DISTINCT stream FROM {meta}.waiting WHERE` + inPartition + `))`

	// streamsOfEvents are the streams of the waiting events with the offsets in $6. An event that an operator has
	// dropped during its call no longer waits, so its failure does not affect the later events of its stream.
	streamsOfEvents = `ARRAY(SELECT stream FROM {meta}.waiting WHERE` + inPartition + `AND "offset" = ANY ($6))`

	// promoteStreams gives a due_at to the first event of the selected streams.
	promoteStreams = `UPDATE {meta}.waiting w
		SET due_at = (CASE WHEN ` + keyIsFailing + ` THEN 'infinity' ELSE '-infinity' END)::timestamptz
		WHERE` + inPartition + `AND due_at IS NULL AND "offset" = ANY (ARRAY(
			SELECT (SELECT min("offset") FROM {meta}.waiting WHERE consumer = $1 AND aggregate = $3 AND stream = name)
			FROM unnest(` + selectedStreams + `) AS name))`
)

// deadLetterStreams returns the statement that turns the events of some streams into dead letters. streams is
// selectedStreams or streamsOfEvents. $7 marks the dead letters for a retry.
func deadLetterStreams(streams string) string {
	return `WITH moved AS (
			DELETE FROM {meta}.waiting WHERE` + inPartition + `AND stream = ANY (` + streams + `) RETURNING *
		)
		INSERT INTO {meta}.dead_letters
			(consumer, version, aggregate, source, partition, "offset", stream, reason, attempts, retry, dead_lettered_at)
		SELECT consumer, version, aggregate, source, partition, "offset", stream,
			coalesce(` + ownReason + `, 'behind an earlier event of its stream'),
			greatest(attempts, ` + wasCalled + `::integer), $7, now()
		FROM moved ON CONFLICT DO NOTHING`
}

// queueWaiting queues the statements that store the waiting events of a batch. They fail with wire.ErrFenced if one of
// the streams has been dead-lettered since the runner read the dead letters.
func (s *session) queueWaiting(statements *pgx.Batch, events []runner.WaitingEvent) {
	var (
		offsets       []int64
		streams, keys []string
		records       [][]byte
		since         []time.Time
	)
	for _, e := range events {
		offsets = append(offsets, e.Offset)
		streams = append(streams, string(e.Stream))
		keys = append(keys, projection.CleanText(e.Key))
		records = append(records, e.Record)
		since = append(since, e.Since)
	}

	insert := s.queue(statements, `INSERT INTO {meta}.waiting
			(consumer, version, aggregate, source, partition, "offset", stream, key, record, waiting_since)
		SELECT $1::text, $2::integer, $3::text, $4::text, $5::integer, e.*
		FROM unnest($6::bigint[], $7::text[], $8::text[], $9::bytea[], $10::timestamptz[]) AS e ("offset", stream)
		WHERE NOT EXISTS (SELECT FROM {meta}.dead_letters d
			WHERE d.consumer = $1 AND d.aggregate = $3 AND d.stream = e.stream AND d."offset" < e."offset")`,
		offsets, streams, keys, records, since)
	insert.Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(len(events)) {
			return fmt.Errorf("%w: a stream of %s has been dead-lettered meanwhile", wire.ErrFenced, s.partition)
		}

		return nil
	})
	s.queue(statements, promoteStreams, streams)
}

// queue queues a statement whose first parameters are the primary key of the partition's checkpoint.
func (s *session) queue(statements *pgx.Batch, sql string, args ...any) *pgx.QueuedQuery {
	return statements.Queue(s.sink.store.SQL(sql), append(s.key(), args...)...)
}

// Queue contains the waiting events of a partition. Unlike a runner.Session, it is safe for concurrent use.
type Queue struct {
	session *session
	// seek is the number of the last seek when the queue was opened. After another seek, changes fail with
	// wire.ErrFenced.
	seek int64
}

// QueueOf returns the queue of a session that a Sink has opened.
func QueueOf(opened runner.Session) Queue {
	own := opened.(*session)
	return Queue{
		session: &session{sink: own.sink, partition: own.partition},
		seek:    own.checkpoint.Seek.Number,
	}
}

// change runs the statements that fill adds, in a transaction that has locked the partition's checkpoint. The commit
// does not wait for the disk: if a crash undoes it, events are handled again.
func (q Queue) change(ctx context.Context, operation string, fill func(*pgx.Batch)) error {
	store := q.session.sink.store
	var statements pgx.Batch
	statements.Queue(setTransactionOptions, store.synchronousCommit(false))
	lock := q.session.queue(&statements,
		`SELECT FROM {meta}.checkpoints WHERE`+inPartition+`AND seek[1] = $6 FOR UPDATE`, q.seek)
	lock.Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() == 0 {
			return fmt.Errorf("%w: the checkpoint of %s has been moved", wire.ErrFenced, q.session.partition)
		}

		return nil
	})
	fill(&statements)

	err := pgx.BeginFunc(ctx, store.pool, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &statements).Close() })
	return q.session.sink.wrapError(ctx, operation, err)
}

// Dissolve turns all waiting events into dead letters that are marked for a retry. A release whose subscriber has no
// RetryFor then handles them in order.
func (q Queue) Dissolve(ctx context.Context) error {
	return q.change(ctx, "take over the waiting events", func(statements *pgx.Batch) {
		q.session.queue(statements, deadLetterStreams(selectedStreams), nil, true)
		q.queueReview(statements, nil)
	})
}

// CheckProgress returns an error that wraps wire.ErrFenced if the stored checkpoint is before an offset.
func (q Queue) CheckProgress(ctx context.Context, next int64) error {
	const read = `SELECT coalesce(max(next_offset), 0) FROM {meta}.checkpoints WHERE` + inPartition
	var stored int64
	if err := q.session.sink.store.pool.QueryRow(ctx, read, q.session.key()...).Scan(&stored); err != nil {
		return q.session.sink.wrapError(ctx, "read the checkpoint", err)
	}
	if stored < next {
		return fmt.Errorf("%w: PostgreSQL has lost progress of %s", wire.ErrFenced, q.session.partition)
	}

	return nil
}

// Now reads PostgreSQL's clock.
func (q Queue) Now(ctx context.Context) (now time.Time, err error) {
	err = q.session.sink.store.pool.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&now)
	return now, q.session.sink.wrapError(ctx, "read the time", err)
}

// Backlog counts the waiting events.
func (q Queue) Backlog(ctx context.Context) (backlog runner.Backlog, err error) {
	const count = `SELECT count(*), coalesce(min("offset"), 0) FROM {meta}.waiting WHERE` + inPartition
	err = q.session.sink.store.pool.QueryRow(ctx, count, q.session.key()...).Scan(&backlog.Events, &backlog.First)
	return backlog, q.session.sink.wrapError(ctx, "count the waiting events", err)
}

// isDueLetter is a condition on a row of dead_letters, in a query with the window ofStream. It is true if the event is
// retried without an operator.
const (
	isDueLetter = `bool_or(retry) OVER of_stream OR max(attempts) OVER (PARTITION BY aggregate, stream ORDER BY "offset") = 0`
	ofStream    = ` WINDOW of_stream AS (PARTITION BY aggregate, stream ORDER BY "offset"
		ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING)`
	// lettersWithDue selects the offsets of a partition's dead letters, and isDueLetter.
	lettersWithDue = `SELECT "offset", ` + isDueLetter + ` AS due FROM {meta}.dead_letters WHERE` + inPartition + ofStream
)

// Unhandled returns the partition's waiting events, dead letters and dropped events.
func (q Queue) Unhandled(ctx context.Context) (unhandled runner.Unhandled, err error) {
	const read = `WITH letters AS (` + lettersWithDue + `)
		SELECT ARRAY(SELECT "offset" FROM {meta}.waiting WHERE` + inPartition + `
				UNION SELECT "offset" FROM letters WHERE due ORDER BY 1),
			ARRAY(SELECT "offset" FROM letters WHERE NOT due ORDER BY 1),
			ARRAY(SELECT "offset" FROM {meta}.dropped WHERE` + inPartition + `ORDER BY 1)`

	err = q.session.sink.store.pool.QueryRow(ctx, read, q.session.key()...).
		Scan(&unhandled.Waiting, &unhandled.DeadLetters, &unhandled.Dropped)
	return unhandled, q.session.sink.wrapError(ctx, "list the unhandled events", err)
}

// Call is a waiting event that is due.
type Call struct {
	runner.WaitingEvent
	// HasFailed is false for an untried event.
	HasFailed bool
	// IsProbe is true if the call tests a failing key.
	IsProbe bool
}

// KeyResult is what a call has shown about its key. The zero value means nothing, as for an event that is invalid.
type KeyResult int

// The values of KeyResult.
const (
	KeyWorked KeyResult = iota + 1
	KeyFailed
)

// Attempt is the result of a Call.
type Attempt struct {
	Call
	EndedAt time.Time
	// Reason is the error of the call, or "" if it has succeeded.
	Reason string
	// RetryAt is when the event is due again, after a failure or to continue its work. If it is zero, the event has
	// been handled or, if there is a Reason, its stream is dead-lettered.
	RetryAt   time.Time
	KeyResult KeyResult
	// After a failed probe, the key's events that began to wait up to ExpiresUpTo get their last attempt. The zero
	// time selects none.
	ExpiresUpTo time.Time
}

// Demand selects the events that may be called next.
type Demand struct {
	Now   time.Time
	Limit int
	// The events with the Running offsets and those of the BusyKeys are left out, and so are the failed events of the
	// RetryingKeys. SkipRetries leaves out all failed events and all probes.
	Running      []int64
	BusyKeys     []string
	RetryingKeys []string
	SkipRetries  bool
	// ReviewsKeys releases all keys that have no failed event. Attempts usually do that, but not after a seek, or if a
	// former owner of the partition has stored a failure of the same event.
	ReviewsKeys bool
}

// selectCalls selects the calls for a Demand, whose fields are the parameters from $6 on. Its four parts are the
// ordinary calls, the continued work, the probes of untried events, and the probes of keys that have no untried event.
// Continued work and probes do not wait behind a backlog of new events. The newest untried event is probed, because it
// has the least in common with the events that have failed.
const (
	selectCalls = `SELECT "offset", stream, key, record, waiting_since, attempts, failed_at IS NOT NULL, is_probe FROM (
			(SELECT w.*, false AS is_probe, due_at AS call_at FROM {meta}.waiting w
				WHERE` + inPartition + `AND due_at <= $6 AND ` + isIdle + ` AND ` + keyHasRoom + `
					AND (failed_at IS NULL OR (NOT $11 AND ` + keyMayRetry + `)) AND NOT ` + isContinued + `
					AND (due_at = '-infinity' OR NOT ` + keyIsFailing + `)
				ORDER BY due_at, "offset" LIMIT $7)
			UNION ALL
			(SELECT w.*, false, '-infinity' FROM {meta}.waiting w
				WHERE` + inPartition + `AND due_at <= $6 AND ` + isIdle + ` AND ` + keyHasRoom + `
					AND ` + isContinued + ` AND NOT ` + keyIsFailing + `
				ORDER BY due_at, "offset" LIMIT $7)
			UNION ALL
			SELECT probe.*, true, ` + untriedProbeAt + `
				FROM (` + keysToProbe + ` AND ` + untriedProbeAt + ` <= $6) k,
					LATERAL (SELECT *` + untriedOfKey + nextProbe + `) probe
			UNION ALL
			SELECT probe.*, true, ` + failedProbeAt + `
				FROM (` + keysToProbe + ` AND ` + failedProbeAt + ` <= $6 AND ` + keyMayRetry + `
						AND NOT EXISTS (SELECT` + untriedOfKey + `AND ` + isIdle + `)) k,
					LATERAL (SELECT *` + failedOfKey + nextProbe + `) probe
		) calls ORDER BY is_probe DESC, call_at, "offset" LIMIT $7`

	isContinued = `(due_at > '-infinity' AND failed_at IS NULL)`
	isIdle      = `"offset" <> ALL (coalesce($8::bigint[], '{}'))`
	keyHasRoom  = `key <> ALL (coalesce($9::text[], '{}'))`
	keyMayRetry = `key <> ALL (coalesce($10::text[], '{}'))`
	keysToProbe = `SELECT * FROM {meta}.key_failures k WHERE` + inPartition + `AND failing AND NOT $11 AND ` + keyHasRoom
	nextProbe   = `AND w.due_at <> '-infinity' AND ` + isIdle + ` ORDER BY w.failed_at, "offset" DESC LIMIT 1`
)

// Exchange stores the results of attempts, and returns the next calls. isEmpty is true if no event waits.
func (q Queue) Exchange(ctx context.Context, attempts []Attempt, demand Demand) (due []Call, isEmpty bool, err error) {
	err = q.change(ctx, "update the waiting events", func(statements *pgx.Batch) {
		q.queueKeyResults(statements, attempts)
		q.queueAttempts(statements, attempts)
		if demand.ReviewsKeys {
			q.queueReview(statements, nil)
		}

		q.session.queue(statements, selectCalls,
			demand.Now, demand.Limit, demand.Running, demand.BusyKeys, demand.RetryingKeys, demand.SkipRetries,
		).Query(func(rows pgx.Rows) (err error) {
			due, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Call])
			return err
		})
		q.session.queue(statements, `SELECT NOT EXISTS (SELECT FROM {meta}.waiting WHERE`+inPartition+`)`).
			QueryRow(func(row pgx.Row) error { return row.Scan(&isEmpty) })
	})
	return due, isEmpty, err
}

// queueAttempts queues the statements that store what becomes of the events of attempts.
func (q Queue) queueAttempts(statements *pgx.Batch, attempts []Attempt) {
	var handled, dead []int64
	var handledStreams []string
	var reviewedKeys []string // may have lost their last failed event without a success
	for _, attempt := range attempts {
		switch {
		case attempt.Reason == "" && attempt.RetryAt.IsZero():
			handled = append(handled, attempt.Offset)
			handledStreams = append(handledStreams, string(attempt.Stream))
			if attempt.HasFailed && attempt.KeyResult != KeyWorked {
				reviewedKeys = append(reviewedKeys, attempt.Key)
			}
		case attempt.Reason == "":
			q.queueContinuation(statements, attempt)
		case attempt.RetryAt.IsZero():
			q.queueFailure(statements, attempt)
			dead = append(dead, attempt.Offset)
			reviewedKeys = append(reviewedKeys, attempt.Key)
		default:
			q.queueFailure(statements, attempt)
		}
	}

	if len(handled) > 0 {
		// If a crash of PostgreSQL has brought back an earlier event of the stream, the event must follow it again.
		q.session.queue(statements,
			`DELETE FROM {meta}.waiting WHERE`+inPartition+`AND "offset" = ANY ($6) AND due_at IS NOT NULL`, handled)
		q.session.queue(statements, promoteStreams, handledStreams)
	}
	if len(dead) > 0 {
		// The rest of an operator's retry must not go on, or the stream would be retried for ever. This statement
		// finds the streams by their waiting events, so it must precede the next one, which removes those events.
		q.session.queue(statements,
			`UPDATE {meta}.dead_letters SET retry = false WHERE`+inPartition+`AND stream = ANY (`+streamsOfEvents+`)`, dead)
		q.session.queue(statements, deadLetterStreams(streamsOfEvents), dead, false)
	}
	if len(reviewedKeys) > 0 {
		q.queueReview(statements, reviewedKeys)
	}
}

// queueFailure stores a failed call. A probe is no attempt, so an outage does not lengthen the event's own pauses.
func (q Queue) queueFailure(statements *pgx.Batch, failure Attempt) {
	attempts := failure.Attempts
	if !failure.IsProbe {
		attempts++
	}

	q.session.queue(statements, `UPDATE {meta}.waiting w SET attempts = $7, reason = $8, failed_at = $9,
			due_at = CASE WHEN $7::integer = 0 AND `+keyIsFailing+` THEN 'infinity' ELSE $10::timestamptz END
		WHERE`+inPartition+`AND "offset" = $6 AND due_at IS NOT NULL`,
		failure.Offset, attempts, projection.CleanText(failure.Reason), failure.EndedAt, failure.RetryAt)
}

// queueContinuation makes an event untried again. RetryFor also begins anew for the later events of its stream, which
// would otherwise have no time left for a retry after long work.
func (q Queue) queueContinuation(statements *pgx.Batch, attempt Attempt) {
	q.session.queue(statements, `UPDATE {meta}.waiting
		SET attempts = 0, reason = '', failed_at = NULL, continuations = continuations + 1, due_at = $7
		WHERE`+inPartition+`AND "offset" = $6 AND due_at IS NOT NULL`, attempt.Offset, attempt.RetryAt)
	q.session.queue(statements, `UPDATE {meta}.waiting SET waiting_since = $7 WHERE`+inPartition+`AND stream = $6`,
		string(attempt.Stream), attempt.EndedAt)
}

// dropWaiting turns the selected streams into dead letters if their first waiting event was called, so that an operator
// can drop that event. If the selection has no stream, it turns all waiting events into dead letters.
func (s *Store) dropWaiting(ctx context.Context, tx pgx.Tx, selection Selection) error {
	var streams []string
	if selection.Stream != "" {
		streams = []string{string(selection.Stream)}
	}

	rows, _ := tx.Query(ctx, s.SQL(`SELECT consumer, version, aggregate, source, partition FROM {meta}.checkpoints
		WHERE (consumer, version, aggregate, source, partition) IN (
			SELECT consumer, version, aggregate, source, partition FROM {meta}.waiting`+whereSelected+`
				AND (`+wasCalled+` OR $4 = ''))
		ORDER BY aggregate, partition FOR UPDATE`), selection.args()...)
	keys, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
	if err != nil {
		return err
	}

	for _, key := range keys {
		var statements pgx.Batch
		key = key[:len(key):len(key)]
		statements.Queue(s.SQL(deadLetterStreams(selectedStreams)), append(key, streams, false)...)
		statements.Queue(s.SQL(deleteStaleFailures), append(key, nil)...)
		statements.Queue(s.SQL(unblockEvents), append(key, nil)...)
		if err := tx.SendBatch(ctx, &statements).Close(); err != nil {
			return err
		}
	}

	return nil
}

// WaitingStream is a stream whose events wait for a subscriber.
type WaitingStream struct {
	Consumer, Aggregate string
	Stream              event.StreamKey
	Key                 string
	Events, Attempts    int
	Reason              string
	Since               time.Time
	// RetryAt is nil if the stream's first event is due at once, or if its key is failing.
	RetryAt *time.Time
}

// WaitingStreams returns the selected streams whose first waiting event was called, oldest first, and at most limit for
// each subscriber. If the selection has a stream, that stream is also returned if it waits for another reason.
func (s *Store) WaitingStreams(ctx context.Context, selection Selection, limit int) ([]WaitingStream, error) {
	rows, _ := s.pool.Query(ctx, `SELECT consumer, aggregate, stream, key,
			(SELECT count(*) FROM {meta}.waiting o
				WHERE (o.consumer, o.aggregate, o.stream) = (w.consumer, w.aggregate, w.stream)),
			attempts,
			coalesce(`+ownReason+`,
				(SELECT 'its key is failing; the call for ' || failed.stream || ' has failed: ' || failed.reason
					FROM {meta}.key_failures k,
						LATERAL (SELECT stream, reason`+failedOfKey+`ORDER BY w.failed_at DESC LIMIT 1) failed
					WHERE k.failing AND`+isSameKey+`),
				'its call is due or in progress'),
			waiting_since, CASE WHEN isfinite(due_at) AND NOT `+keyIsFailing+` THEN due_at END
		FROM (
			SELECT *, row_number() OVER (PARTITION BY consumer ORDER BY waiting_since, stream) AS place
			FROM {meta}.waiting`+whereSelected+` AND due_at IS NOT NULL AND (`+wasCalled+` OR $4 <> '')
		) w WHERE place <= $5 ORDER BY consumer, place`, append(selection.args(), limit)...)
	streams, err := pgx.CollectRows(rows, pgx.RowToStructByPos[WaitingStream])
	return streams, s.wrapError("list the waiting streams", err)
}

// CountWaiting returns the number of waiting events, by subscriber.
func (s *Store) CountWaiting(ctx context.Context) (map[string]int, error) {
	counts := map[string]int{}
	var consumer string
	var count int
	rows, _ := s.pool.Query(ctx, `SELECT consumer, count(*) FROM {meta}.waiting GROUP BY consumer`)
	_, err := pgx.ForEachRow(rows, []any{&consumer, &count}, func() error {
		counts[consumer] = count
		return nil
	})
	if err != nil {
		return nil, s.wrapError("count the waiting events", err)
	}

	return counts, nil
}

// Unfinished returns the waiting events and the dead letters of a subscriber. It reads both at the same moment, because
// events move between them in both directions.
func (s *Store) Unfinished(ctx context.Context, consumer string) ([]contract.PendingEvent, error) {
	rows, _ := s.pool.Query(ctx, `SELECT aggregate, partition, "offset", true FROM {meta}.waiting WHERE consumer = $1
		UNION ALL SELECT aggregate, partition, "offset", `+isDueLetter+`
		FROM {meta}.dead_letters WHERE consumer = $1`+ofStream+`
		ORDER BY 1, 2, 3`, consumer)
	events, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (pending contract.PendingEvent, err error) {
		err = row.Scan(&pending.Event.Aggregate, &pending.Event.Partition, &pending.Event.Offset, &pending.IsDue)
		return pending, err
	})
	return events, s.wrapError("list the unfinished events of "+consumer, err)
}

// Dropped returns the events that an operator has dropped for a subscriber.
func (s *Store) Dropped(ctx context.Context, consumer string) ([]event.Position, error) {
	rows, _ := s.pool.Query(ctx,
		`SELECT aggregate, partition, "offset" FROM {meta}.dropped WHERE consumer = $1 ORDER BY 1, 2, 3`, consumer)
	positions, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (at event.Position, err error) {
		err = row.Scan(&at.Aggregate, &at.Partition, &at.Offset)
		return at, err
	})
	return positions, s.wrapError("list the dropped events of "+consumer, err)
}
