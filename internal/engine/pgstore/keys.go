package pgstore

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

// This file decides which keys of a subscriber are failing, and which of their events are probed (docs/adr/0081).
//
//  1. An event is untried until a call for it fails. That first failure adds its stream to the key's failures. If
//     that call was a probe, so does the failure of the event's first attempt.
//  2. With three streams, the key is failing. Its events then wait, except for one probe after each pause.
//  3. A success deletes the key's failures. So does the removal of the key's last failed event.

// The parameters $1 to $5 of these statements are the primary key of the partition's checkpoint. w is a waiting event,
// and k a row of key_failures.
const (
	isSameKey = ` (w.consumer, w.aggregate, w.partition, w.key) = (k.consumer, k.aggregate, k.partition, k.key) `

	keyIsFailing = `EXISTS (SELECT FROM {meta}.key_failures k WHERE k.failing AND` + isSameKey + `)`

	// untriedOfKey and failedOfKey select among the first events of the streams of k.
	untriedOfKey = ` FROM {meta}.waiting w WHERE` + isSameKey + `AND w.due_at IS NOT NULL AND w.failed_at IS NULL `
	failedOfKey  = ` FROM {meta}.waiting w WHERE` + isSameKey + `AND w.due_at IS NOT NULL AND w.failed_at IS NOT NULL `

	// The pause before a probe doubles from a second. An untried event does not wait for the pauses of events that fail
	// again, because these events may be the only ones that the other system refuses.
	untriedProbeAt = `k.untried_failed_at + least(2 ^ least(k.probes, 6), 10) * interval '1 second'`
	failedProbeAt  = `k.failed_at + least(2 ^ least(k.probes, 6), 60) * interval '1 second'`

	// addFailedStream adds the stream $7 to the failures of the key $6 at the time $8.
	addFailedStream = `INSERT INTO {meta}.key_failures AS k
			(consumer, version, aggregate, source, partition, key, streams, since, failed_at, untried_failed_at)
		VALUES ($1, $2, $3, $4, $5, $6, ARRAY[$7::text], $8, $8, $8)
		ON CONFLICT (consumer, aggregate, partition, key) DO UPDATE SET failed_at = $8, untried_failed_at = $8,
			streams = CASE WHEN k.failing THEN k.streams ELSE array_remove(k.streams, $7::text) || $7::text END,
			since = CASE WHEN k.failing THEN k.since ELSE $8 END`

	// blockKey makes the events of the key $6 wait without a call if the key has just begun to fail. Later events are
	// blocked by promoteStreams.
	blockKey = `UPDATE {meta}.waiting SET due_at = 'infinity'
		WHERE` + inPartition + `AND key = $6 AND due_at = '-infinity' AND attempts = 0
			AND EXISTS (SELECT FROM {meta}.key_failures WHERE` + inPartition + `AND key = $6 AND failing AND probes = 0)`

	// releaseKeys deletes the failures of the keys in $6, and makes their blocked events due, untried ones first.
	releaseKeys = `WITH released AS (
			DELETE FROM {meta}.key_failures WHERE` + inPartition + `AND key = ANY ($6::text[]) RETURNING key, failing
		)
		UPDATE {meta}.waiting SET due_at = coalesce(failed_at, '-infinity')
		WHERE` + inPartition + `AND due_at = 'infinity' AND key IN (SELECT key FROM released)
			AND EXISTS (SELECT FROM released WHERE failing)`

	// deleteStaleFailures and unblockEvents together release the keys in $6 that no longer have a failed event. NULL
	// selects all keys.
	deleteStaleFailures = `DELETE FROM {meta}.key_failures k
		WHERE` + inPartition + `AND ($6::text[] IS NULL OR key = ANY ($6)) AND NOT EXISTS (SELECT` + failedOfKey + `)`
	unblockEvents = `UPDATE {meta}.waiting w SET due_at = coalesce(failed_at, '-infinity')
		WHERE` + inPartition + `AND due_at = 'infinity' AND ($6::text[] IS NULL OR key = ANY ($6))
			AND NOT ` + keyIsFailing
)

// queueKeyResults queues the statements that store what attempts have shown about their keys. The attempts are in the
// order in which they have ended.
func (q Queue) queueKeyResults(statements *pgx.Batch, attempts []Attempt) {
	var workingKeys []string
	var failures []Attempt
	for _, attempt := range attempts {
		switch attempt.KeyResult {
		case KeyWorked:
			workingKeys = append(workingKeys, attempt.Key)
			failures = slices.DeleteFunc(failures, func(earlier Attempt) bool { return earlier.Key == attempt.Key })
		case KeyFailed:
			failures = append(failures, attempt)
		}
	}

	if len(workingKeys) > 0 {
		q.session.queue(statements, releaseKeys, workingKeys)
	}

	for _, failure := range failures {
		isFirstAttempt := !failure.IsProbe && failure.Attempts == 0
		if !failure.HasFailed || isFirstAttempt {
			q.session.queue(statements, addFailedStream, failure.Key, string(failure.Stream), failure.EndedAt)
			q.session.queue(statements, blockKey, failure.Key)
		}

		if failure.IsProbe {
			q.session.queue(statements, `UPDATE {meta}.key_failures SET probes = probes + 1, failed_at = $7
				WHERE`+inPartition+`AND key = $6 AND failing`, failure.Key, failure.EndedAt)
			q.session.queue(statements, `UPDATE {meta}.waiting SET due_at = '-infinity'
				WHERE`+inPartition+`AND key = $6 AND due_at > '-infinity' AND waiting_since <= $7`,
				failure.Key, failure.ExpiresUpTo)
		}
	}
}

// queueReview queues the statements that release those of the keys that have no failed event. nil selects all keys.
func (q Queue) queueReview(statements *pgx.Batch, keys []string) {
	q.session.queue(statements, deleteStaleFailures, keys)
	q.session.queue(statements, unblockEvents, keys)
}

// FailingKeys returns the failing keys of a subscriber, oldest first, and at most limit. A key is listed once for each
// partition in which it is failing.
func (s *Store) FailingKeys(ctx context.Context, consumer string, limit int) ([]runner.FailingKey, error) {
	return s.failingKeys(ctx, `consumer = $1 ORDER BY since, key LIMIT $2`, consumer, limit)
}

// FailingKeys returns the failing keys of the partition, oldest first, and at most limit.
func (q Queue) FailingKeys(ctx context.Context, limit int) ([]runner.FailingKey, error) {
	args := append(q.session.key(), limit)
	return q.session.sink.store.failingKeys(ctx, inPartition+`ORDER BY since, key LIMIT $6`, args...)
}

// failingKeys names a stream that has made each key fail, and not the stream of the last probe. Otherwise, each probe
// would start another time series and another alert.
func (s *Store) failingKeys(ctx context.Context, selection string, args ...any) ([]runner.FailingKey, error) {
	rows, _ := s.pool.Query(ctx, `SELECT k.key, k.aggregate, failed.stream, failed.reason, k.since, k.probes
		FROM (SELECT * FROM {meta}.key_failures WHERE failing AND `+selection+`) k,
			LATERAL (SELECT stream, reason`+failedOfKey+`ORDER BY stream <> ALL (k.streams), "offset" LIMIT 1) failed
		ORDER BY k.since, k.key`, args...)
	keys, err := pgx.CollectRows(rows, pgx.RowToStructByPos[runner.FailingKey])
	return keys, s.wrapError("list the failing keys", err)
}
