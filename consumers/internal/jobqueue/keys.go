package jobqueue

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobs.KeyHealth decides when a retry key begins to fail. The key's jobs are then throttled, so that a system that is
// down gets few calls (ADR 65):
//
//   - Each second, the oldest untried jobs get their first attempts, up to the key's concurrency. So jobs that always
//     fail cannot keep a healthy job from its call.
//   - One failed job gets a retry after each pause, and so do the jobs whose RetryFor has ended.
//   - A success releases the key. So does the removal of its last failed job.

// These are conditions on a job j and a failing key k.
const (
	keyIsFailing = `(j.key <> '' AND
		(SELECT true FROM {meta}.failing_keys k WHERE k.shard = j.shard AND k.key = j.key) IS NOT NULL)`
	ofKey = `j.key = k.key AND j.shard = k.shard AND j.is_next AND j.key <> '' AND j.source = 'events'`

	unthrottleKeys = `UPDATE {meta}.job_queue j SET throttled = false FROM k WHERE ` + ofKey + ` AND j.throttled`
)

func (s Shard) failKey(statements *pgx.Batch, key string, now time.Time) {
	s.queue(statements, `WITH k AS (
			INSERT INTO {meta}.failing_keys (shard, consumer, key, since, opened_at, probed_at)
			VALUES ($1, $2, $3, $4, $4, $4) ON CONFLICT DO NOTHING RETURNING *
		)
		UPDATE {meta}.job_queue j SET throttled = true FROM k WHERE `+ofKey, s.name, s.consumer, key, now)
}

func (s Shard) releaseKeys(statements *pgx.Batch, keys []string) {
	s.queue(statements,
		`WITH k AS (DELETE FROM {meta}.failing_keys WHERE shard = $1 AND key = ANY ($2) RETURNING *) `+unthrottleKeys,
		s.name, keys)
}

// probeKeys ends the throttling of the jobs whose turn has come.
func (s Shard) probeKeys(statements *pgx.Batch, now time.Time, policy Policy) {
	s.queue(statements, `WITH k AS (
			DELETE FROM {meta}.failing_keys k WHERE shard = $1
				AND (SELECT true FROM {meta}.job_queue j WHERE `+ofKey+` AND j.attempts > 0 LIMIT 1) IS NULL
			RETURNING *
		) `+unthrottleKeys, s.name)

	// The jobs of earlier rounds that have not ended come first, so they count towards the limit.
	s.queue(statements, `WITH k AS (
			UPDATE {meta}.failing_keys SET opened_at = $2
			WHERE shard = $1 AND opened_at + interval '1 second' <= $2 RETURNING *
		)
		UPDATE {meta}.job_queue SET throttled = false WHERE throttled AND id = ANY (ARRAY(
			SELECT id FROM k, LATERAL (
				SELECT id FROM {meta}.job_queue j WHERE `+ofKey+` AND j.attempts = 0
				ORDER BY j.throttled, j.due_at, j.position LIMIT $3
			) untried))`, s.name, now, policy.KeyConcurrency)

	var expiresUpTo time.Time
	if policy.RetryFor > 0 {
		expiresUpTo = now.Add(-policy.RetryFor)
	}

	const dueRetries = `SELECT id FROM {meta}.job_queue j WHERE ` + ofKey + ` AND j.attempts > 0 AND j.due_at <= $2`
	s.queue(statements, `WITH k AS (
			UPDATE {meta}.failing_keys SET probed_at = $2, probes = probes + 1
			WHERE shard = $1 AND probed_at + least(2 ^ least(probes, 6), 60) * interval '1 second' <= $2 RETURNING *
		)
		UPDATE {meta}.job_queue SET throttled = false WHERE throttled AND id = ANY (ARRAY(
			SELECT id FROM k, LATERAL (
				(`+dueRetries+` ORDER BY j.throttled, j.due_at, j.position LIMIT 1)
				UNION ALL (`+dueRetries+` AND j.since <= $3)
			) probed))`, s.name, now, expiresUpTo)
}

// FailingKeys returns the failing keys of a subscriber, oldest first, and at most limit. A key is listed once for each
// partition in which it is failing.
func (q *Queue) FailingKeys(ctx context.Context, consumer string, limit int) ([]jobs.FailingKey, error) {
	return q.failingKeys(ctx, "consumer", consumer, limit)
}

// FailingKeysOf is like FailingKeys, for one shard.
func (q *Queue) FailingKeysOf(ctx context.Context, shard Shard, limit int) ([]jobs.FailingKey, error) {
	return q.failingKeys(ctx, "shard", shard.name, limit)
}

// failingKeys names the first failed stream of each key, and not the stream of the last probe. Otherwise, each probe
// would start another time series and another alert.
func (q *Queue) failingKeys(ctx context.Context, column, value string, limit int) ([]jobs.FailingKey, error) {
	rows, _ := q.db.Query(ctx, `SELECT k.key, failed.*, k.since, k.probes
		FROM (SELECT * FROM {meta}.failing_keys WHERE `+column+` = $1 ORDER BY since, key LIMIT $2) k, LATERAL (
			SELECT log, stream_key, error FROM {meta}.job_queue j WHERE `+ofKey+` AND j.attempts > 0
			ORDER BY j.position LIMIT 1
		) failed
		ORDER BY k.since, k.key`, value, limit)
	keys, err := pgx.CollectRows(rows, pgx.RowToStructByPos[jobs.FailingKey])
	return keys, unavailable("list the failing keys", err)
}
