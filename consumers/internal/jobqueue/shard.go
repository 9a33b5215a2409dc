package jobqueue

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Shard contains the jobs that one dispatcher attempts. Its methods queue statements, so that the owner can run them in
// the transaction of its progress.
type Shard struct {
	names          pg.Names
	consumer, name string
}

// PartitionShard returns the shard of a subscriber for a partition of a log.
func PartitionShard(names pg.Names, consumer, log string, partition int32) Shard {
	return Shard{names: names, consumer: consumer, name: fmt.Sprintf("%s/%s/%d", consumer, log, partition)}
}

// TopicShard returns the only shard of an inbound topic.
func TopicShard(names pg.Names, consumer string) Shard {
	return Shard{names: names, consumer: consumer, name: consumer}
}

// These are conditions on a job j. inShard needs the shard's name in $1, and its consumer in $2.
const (
	inShard      = `j.shard = $1 AND j.consumer = $2`
	isUnfinished = `j.state IN ('waiting', 'dead')`

	// IsWaiting is true for a job that is attempted without an operator.
	IsWaiting = `(j.state = 'waiting' AND NOT j.is_blocked)`

	shownState = `CASE WHEN j.is_blocked THEN 'blocked' ELSE j.state END`
)

func (s Shard) queue(statements *pgx.Batch, sql string, args ...any) *pgx.QueuedQuery {
	return statements.Queue(s.names.SQL(sql), args...)
}

func (s Shard) lock(statements *pgx.Batch) {
	statements.Queue(`SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, s.names.Meta()+"/"+s.name)
}

// insertRows sets is_next for most rows that need it, which saves an update of each. promote finds the others.
const insertRows = `INSERT INTO {meta}.job_queue (shard, consumer, position, is_next, throttled, ` + givenColumns + `)
	SELECT shard, $2, CASE source WHEN 'events' THEN "offset" ELSE nextval('{meta}.job_positions') END,
		is_next, is_next AND ` + keyIsFailing + `, ` + givenColumns + `
	FROM (
		SELECT *, $1::text AS shard, state = 'waiting' AND number = min(number) OVER (PARTITION BY order_key)
			AND (SELECT min(o.position) FROM {meta}.job_queue o
				WHERE o.order_key = given.order_key AND o.state = 'waiting') IS NULL
			AND (SELECT min(o.position) FROM {meta}.job_queue o
				WHERE o.order_key = given.order_key AND o.state = 'dead') IS NULL AS is_next
		FROM ` + givenRows + ` ORDER BY number OFFSET 0
	) j
	ON CONFLICT (id) DO NOTHING`

// maxInsertBytes is the size at which a statement takes no further rows. Each connection of the pool can keep the
// arguments of an earlier statement in memory.
const maxInsertBytes = 256 << 10

// Add stores jobs in their order, except for the inputs that have a job already.
func (s Shard) Add(statements *pgx.Batch, rows []jobs.Row) {
	s.lock(statements)
	s.insert(statements, rows)

	// Only an input that is read again can precede a job that exists.
	orderKeys := column(rows, orderKeyOf)
	if slices.ContainsFunc(rows, func(r jobs.Row) bool { return r.ReadAgain }) {
		s.queue(statements, demote(givenOrderKeys), orderKeys)
	}

	s.queue(statements, promote(givenOrderKeys), orderKeys)
}

func (s Shard) insert(statements *pgx.Batch, rows []jobs.Row) {
	const otherBytes = 300 // the approximate size of the other columns
	first, size := 0, 0
	for i := range rows {
		size += otherBytes + len(rows[i].Record) + len(rows[i].Error)
		if size >= maxInsertBytes || i == len(rows)-1 {
			s.queue(statements, insertRows, s.argumentsOf(rows[first:i+1])...)
			first, size = i+1, 0
		}
	}
}

// givenOrderKeys is the simplest argument for the following functions, which take an SQL array of order keys.
const givenOrderKeys = `$1::text[]`

// promote returns the statement that sets is_next where it is missing.
func promote(orderKeys string) string {
	return `UPDATE {meta}.job_queue j SET is_next = true, throttled = ` + keyIsFailing + `
		WHERE id = ANY (ARRAY(
			SELECT first.id FROM unnest(` + orderKeys + `) AS given (order_key), LATERAL (
				SELECT id, is_next FROM {meta}.job_queue o WHERE o.order_key = given.order_key AND o.state = 'waiting'
				ORDER BY o.position LIMIT 1
			) first WHERE NOT first.is_next
		)) AND NOT is_blocked`
}

// demote returns the statement that clears is_next for the jobs that now follow another waiting job.
func demote(orderKeys string) string {
	return `UPDATE {meta}.job_queue j SET is_next = false, throttled = false
		WHERE order_key = ANY (` + orderKeys + `) AND state = 'waiting' AND is_next AND position >
			(SELECT min(o.position) FROM {meta}.job_queue o WHERE o.order_key = j.order_key AND o.state = 'waiting')`
}

// restartRetryFor returns the statement that lets RetryFor count from the time $2. The jobs behind long work, or behind
// a dead job, would otherwise have no time left.
func restartRetryFor(orderKeys string) string {
	return `UPDATE {meta}.job_queue SET since = $2 WHERE order_key = ANY (` + orderKeys + `) AND state = 'waiting'`
}

// Discard deletes the unfinished jobs j that match a condition, whose arguments begin with $3.
func (s Shard) Discard(statements *pgx.Batch, condition string, args ...any) {
	s.lock(statements)
	s.queue(statements, `DELETE FROM {meta}.job_queue j WHERE `+inShard+` AND `+isUnfinished+` AND (`+condition+`)`,
		append([]any{s.name, s.consumer}, args...)...)
	s.queue(statements, promote(`ARRAY(SELECT DISTINCT order_key FROM {meta}.job_queue j
		WHERE `+inShard+` AND state = 'waiting' AND NOT is_next)`), s.name, s.consumer)
}

// DiscardAll deletes the unfinished jobs of a consumer whose progress is deleted in the same transaction.
func DiscardAll(ctx context.Context, tx pgx.Tx, names pg.Names, consumer string) error {
	_, err := tx.Exec(ctx, names.SQL(`WITH keys AS (DELETE FROM {meta}.failing_keys WHERE consumer = $1)
		DELETE FROM {meta}.job_queue j WHERE consumer = $1 AND `+isUnfinished), consumer)
	return err
}
