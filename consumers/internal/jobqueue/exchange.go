package jobqueue

import (
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// call is a job that is due.
type call struct {
	jobs.Row
	// isRetry is true for an automatic retry, and isProbe if the job's retry key is failing.
	isRetry, isProbe bool
}

// attempt is the result of a call.
type attempt struct {
	// job is the job after the attempt.
	job       jobs.Row
	verdict   jobs.Verdict
	keyChange jobs.KeyChange
	endedAt   time.Time
}

// demand selects the jobs that may be called next.
type demand struct {
	// calls and bytes limit the jobs and their records. The last job may exceed bytes.
	calls, bytes int
	// The jobs with the runningOrderKeys and those of the busyKeys are left out, and so are the failed jobs of the
	// retryingKeys. skipsRetries leaves out all failed jobs, and all jobs of failing keys.
	runningOrderKeys, busyKeys, retryingKeys []string
	skipsRetries                             bool
}

// selectCalls prefers continued work and retries, so that they do not wait behind a backlog of new jobs.
const (
	selectCalls = `SELECT ` + rowColumns + `, attempts > 0 AND isfinite(due_at), ` + keyIsFailing + ` FROM (
			SELECT *, sum(octet_length(record)) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier_bytes
			FROM (
				(` + selectFitting + isDueByTime + ` AND attempts = 0 ORDER BY due_at LIMIT $3)
				UNION ALL
				(` + selectFitting + isDueByTime + ` AND attempts > 0 AND NOT $8
					AND key <> ALL (coalesce($7::text[], '{}')) ORDER BY due_at, position LIMIT $3)
				UNION ALL
				(` + selectFitting + ` AND due_at = '-infinity' ORDER BY due_at, position LIMIT $3)
				LIMIT $3
			) due
		) j WHERE coalesce(earlier_bytes, 0) < $4`

	selectFitting = `SELECT * FROM {meta}.job_queue j WHERE shard = $1 AND is_next AND NOT throttled
		AND (running_until IS NULL OR running_until < now())
		AND order_key <> ALL (coalesce($5::text[], '{}')) AND key <> ALL (coalesce($6::text[], '{}'))
		AND NOT ($8 AND ` + keyIsFailing + `)`
	isDueByTime = ` AND due_at > '-infinity' AND due_at <= $2`
)

func (s Shard) selectDue(statements *pgx.Batch, now time.Time, d demand, due *[]call) {
	query := s.queue(statements, selectCalls,
		s.name, now, d.calls, d.bytes, d.runningOrderKeys, d.busyKeys, d.retryingKeys, d.skipsRetries)
	query.Query(func(rows pgx.Rows) (err error) {
		*due, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (c call, err error) {
			err = row.Scan(append(rowFields(&c.Row), &c.isRetry, &c.isProbe)...)
			return c, err
		})
		return err
	})
}

// store stores what has become of jobs. It ignores the result for a job that is no longer the next one of its order
// key. If a crash of PostgreSQL has brought back an earlier event, the job thus follows that event again.
func (s Shard) store(statements *pgx.Batch, attempts []attempt, now time.Time) {
	var endedKeys, continuedKeys []string
	var done []attempt
	var changed []jobs.Row
	for _, a := range attempts {
		if a.verdict.IsDone() {
			done = append(done, a)
		} else {
			changed = append(changed, a.job)
		}

		if a.verdict.IsDone() || a.job.State == jobs.Dead {
			endedKeys = append(endedKeys, a.job.OrderKey)
		}
		if a.verdict == jobs.Continued {
			continuedKeys = append(continuedKeys, a.job.OrderKey)
		}
	}

	if len(changed) > 0 {
		s.queue(statements, updateRows, s.argumentsOf(changed)...)
	}
	if len(done) > 0 {
		s.finish(statements, done)
	}
	if len(endedKeys) > 0 {
		s.queue(statements, promote(givenOrderKeys), endedKeys)
	}
	if len(continuedKeys) > 0 {
		s.queue(statements, restartRetryFor(givenOrderKeys), continuedKeys, now)
	}
}

// updateRows compares the shard with IS NOT DISTINCT FROM, so that every plan uses the primary key.
const updateRows = `UPDATE {meta}.job_queue j SET
		state = given.state, attempts = given.attempts, error = given.error, since = greatest(j.since, given.since),
		due_at = given.due_at, needs_review = given.needs_review, key = given.key,
		record = coalesce(given.record, j.record), log = given.log, stream_key = given.stream_key,
		tenant = given.tenant, stream = given.stream, type = given.type, command_id = given.command_id,
		revision = CASE given.state WHEN 'dead' THEN gen_random_uuid() ELSE j.revision END,
		is_next = given.state = 'waiting', running_until = NULL,
		throttled = given.state = 'waiting'
			AND (SELECT true FROM {meta}.failing_keys k WHERE k.shard = j.shard AND k.key = given.key) IS NOT NULL
	FROM ` + givenRows + `
	WHERE j.id = ANY ($21) AND j.id = given.id AND j.is_next
		AND (j.shard, j.consumer) IS NOT DISTINCT FROM ($1::text, $2::text)`

// storeKeyChanges stores what attempts have shown about their keys. The attempts are in the order of their ends.
func (s Shard) storeKeyChanges(statements *pgx.Batch, attempts []attempt, now time.Time, hasFailingKeys bool) {
	var working []string
	failing := map[string]bool{}
	for _, a := range attempts {
		switch a.keyChange {
		case jobs.KeyWorks:
			working = append(working, a.job.Key)
			delete(failing, a.job.Key)
		case jobs.KeyFails:
			failing[a.job.Key] = true
		}
	}

	if hasFailingKeys && len(working) > 0 {
		s.releaseKeys(statements, working)
	}

	for key := range failing {
		s.failKey(statements, key, now)
	}
}
