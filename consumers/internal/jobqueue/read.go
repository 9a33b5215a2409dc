package jobqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Summary describes the unfinished jobs of a consumer or a shard.
type Summary struct {
	jobs.Counts
	// First is their lowest offset, if there are any.
	First int64
	// HasCalls is true if calls have outlasted the beginning of a pause.
	HasCalls bool
}

// Summary describes the jobs of a consumer.
func (q *Queue) Summary(ctx context.Context, consumer string) (Summary, error) {
	return summarize(ctx, q.db, `consumer = $1`, consumer)
}

// Summary describes the jobs of the shard.
func (s Shard) Summary(ctx context.Context, db pg.DB) (Summary, error) {
	return summarize(ctx, WithIndexScans(db), inShard, s.name, s.consumer)
}

// selectSummary reads no more than the first job of each shard and state. A blocked job is never the first one, because
// it follows a dead job. Its placeholder is a condition on the consumer and the shard. OFFSET keeps that condition from
// selecting another index than that of the running jobs.
const selectSummary = `SELECT coalesce(sum(jobs) FILTER (WHERE state = 'waiting'), 0),
		coalesce(sum(jobs) FILTER (WHERE state = 'blocked'), 0), coalesce(sum(jobs) FILTER (WHERE state = 'dead'), 0),
		coalesce(min((SELECT "offset" FROM {meta}.job_queue
			WHERE consumer = j.consumer AND state = j.state AND shard = j.shard ORDER BY "offset" LIMIT 1)), 0),
		EXISTS (SELECT FROM (SELECT consumer, shard, state FROM {meta}.job_queue WHERE running_until > now() OFFSET 0) j
			WHERE %[1]s AND ` + isUnfinished + `)
	FROM {meta}.job_counts j WHERE %[1]s AND ` + countsUnfinished

// countsUnfinished is true for a row j of job_counts that counts unfinished jobs.
const countsUnfinished = `j.state <> 'dropped' AND j.jobs > 0`

func summarize(ctx context.Context, db pg.DB, condition string, args ...any) (s Summary, _ error) {
	var statements pgx.Batch
	query := statements.Queue(db.SQL(fmt.Sprintf(selectSummary, condition)), args...)
	query.QueryRow(func(row pgx.Row) error { return row.Scan(&s.Waiting, &s.Blocked, &s.Dead, &s.First, &s.HasCalls) })
	err := Send(ctx, db, &statements)
	return s, unavailable("count the jobs", err)
}

// EachRow calls visit for all jobs of a consumer, in their order, with jobs.Blocked as a state. visit must not keep the
// row's Record, which is nil unless withRecords is set.
func EachRow(
	ctx context.Context, tx pgx.Tx, names pg.Names, consumer string, withRecords bool, visit func(jobs.Row) error,
) error {
	columns := rowColumns
	if !withRecords {
		columns = strings.Replace(columns, "record,", "NULL::bytea,", 1)
	}

	var row jobs.Row
	var retryAt *time.Time
	rows, _ := tx.Query(ctx, names.SQL(`SELECT `+columns+`, `+shownState+`, nullif(due_at, '-infinity')
		FROM {meta}.job_queue j WHERE consumer = $1 ORDER BY shard, position`), consumer)
	_, err := pgx.ForEachRow(rows, append(rowFields(&row), &row.State, &retryAt), func() error {
		row.RetryAt = *cmp.Or(retryAt, &time.Time{})
		return visit(row)
	})
	return err
}

// EachInput is like EachRow without records, in a transaction of its own.
func EachInput(ctx context.Context, db pg.DB, consumer string, visit func(jobs.Row)) error {
	err := pg.WithoutTimeouts(ctx, WithIndexScans(db), func(tx pgx.Tx) error {
		return EachRow(ctx, tx, db.Names, consumer, false, func(row jobs.Row) error {
			visit(row)
			return nil
		})
	})
	return unavailable("list the jobs of "+consumer, err)
}

// WaitingKeys returns those of some order keys that have waiting jobs.
func (q *Queue) WaitingKeys(ctx context.Context, orderKeys []string) (map[string]bool, error) {
	return q.selectSet(ctx, `SELECT given FROM unnest($1::text[]) AS given
		WHERE (SELECT min(position) FROM {meta}.job_queue WHERE order_key = given AND state = 'waiting') IS NOT NULL`,
		orderKeys)
}

// Existing returns those of some IDs that have jobs in any state.
func (q *Queue) Existing(ctx context.Context, ids []string) (map[string]bool, error) {
	return q.selectSet(ctx, `SELECT id FROM {meta}.job_queue WHERE id = ANY ($1)`, ids)
}

func (q *Queue) selectSet(ctx context.Context, query string, candidates []string) (map[string]bool, error) {
	found := map[string]bool{}
	if len(candidates) == 0 {
		return found, nil
	}

	var statements pgx.Batch
	statements.Queue(q.db.SQL(query), candidates).Query(func(rows pgx.Rows) error {
		var value string
		_, err := pgx.ForEachRow(rows, []any{&value}, func() error {
			found[value] = true
			return nil
		})
		return err
	})
	return found, unavailable("look for jobs", Send(ctx, q.db, &statements))
}

// Record returns the record of a job, or nil if the job is done or dropped.
func (q *Queue) Record(ctx context.Context, id jobs.ID) (record *jobs.Record, _ error) {
	var encoded []byte
	err := q.db.QueryRow(ctx, `SELECT (SELECT record FROM {meta}.job_queue WHERE id = $1)`, string(id)).Scan(&encoded)
	if err == nil && encoded != nil {
		err = json.Unmarshal(encoded, &record)
	}

	return record, unavailable("read the record of a job", err)
}
