package jobqueue

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// deleteDone has two exceptions for jobs that are no longer next. A call can succeed after its timeout has made the job
// dead. And a redo of an earlier event does not repeat the call, unless the call has removed data (the types in $2).
const deleteDone = `DELETE FROM {meta}.job_queue j WHERE id = ANY ($1) AND CASE
	WHEN is_next OR state = 'dead' THEN true
	WHEN state = 'waiting' AND NOT read_again AND type <> ALL ($2) THEN (SELECT bool_and(o.read_again)
		FROM {meta}.job_queue o WHERE o.order_key = j.order_key AND o.state = 'waiting' AND o.position < j.position) END`

// finishJobs deletes the jobs that are done, and adds a row to finished_jobs for each deleted job of a subscriber. So a
// transaction that is repeated after an unclear commit adds no second row. The slots wrap around, which limits the size
// of the table without a background task.
const finishJobs = `WITH done AS (` + deleteDone + ` RETURNING j.*)
	INSERT INTO {meta}.finished_jobs (` + finishedColumns + `)
	SELECT nextval('{meta}.finished_job_slots'), id, consumer, input, log, stream_key, tenant, stream, type, partition,
		"offset", read_again, given.skipped, given.attempts, given.error, given.finished_at
	FROM done JOIN unnest($1::text[], $3::boolean[], $4::integer[], $5::text[], $6::timestamptz[])
		AS given (id, skipped, attempts, error, finished_at) USING (id)
	WHERE source = 'events'
	ON CONFLICT (slot) DO UPDATE SET (` + finishedColumns + `) = ROW(excluded.*)`

// finishedColumns are all columns of finished_jobs, in their order.
const finishedColumns = `slot, id, consumer, input, log, stream_key, tenant, stream, type, partition, "offset",
	read_again, skipped, attempts, error, finished_at`

// finish stores attempts whose verdicts end their jobs. The attempts and the error are those from before the call,
// because the table counts a call as failed if it has succeeded after its timeout.
func (s Shard) finish(statements *pgx.Batch, done []attempt) {
	s.queue(statements, finishJobs,
		column(done, func(a *attempt) string { return s.idOf(&a.job) }),
		[]string{personal.ForgottenType, aggregates.DeletedType},
		column(done, func(a *attempt) bool { return a.verdict == jobs.Needless }),
		column(done, func(a *attempt) int32 { return int32(a.job.Attempts) + 1 }),
		column(done, lastFailureOf),
		column(done, func(a *attempt) time.Time { return a.endedAt }))
}

// lastFailureOf omits the text with which a job says that its handler has more work.
func lastFailureOf(a *attempt) string {
	if a.job.Attempts == 0 {
		return ""
	}

	return a.job.Error
}

// Finished returns a page of finished jobs. The error wraps event.ErrInvalid if the limit or the cursor is wrong.
func (q *Queue) Finished(ctx context.Context, request jobs.FinishedRequest) (page jobs.FinishedPage, _ error) {
	if request.Limit < 0 || request.Limit > jobs.MaxLimit {
		return page, fmt.Errorf("%w: the limit must be from 1 to %d", event.ErrInvalid, jobs.MaxLimit)
	}

	where, err := finishedConditions(request, q.Now())
	if err != nil {
		return page, err
	}

	limit := cmp.Or(request.Limit, jobs.DefaultLimit)
	sql := fmt.Sprintf(`SELECT id, consumer, input, log, stream_key, type, partition, "offset", read_again, skipped,
			attempts, error, finished_at
		FROM {meta}.finished_jobs WHERE %s ORDER BY finished_at DESC, id DESC LIMIT $%d`,
		strings.Join(where.clauses, " AND "), len(where.args)+1)

	var statements pgx.Batch
	statements.Queue(q.db.SQL(sql), append(where.args, limit+1)...).Query(func(rows pgx.Rows) (err error) {
		page.Items, err = pgx.CollectRows(rows, scanFinished)
		return err
	})
	if err := Send(ctx, q.db, &statements); err != nil {
		return jobs.FinishedPage{}, unavailable("list the finished jobs", err)
	}

	if len(page.Items) > limit {
		page.Items = page.Items[:limit]
		page.Cursor = page.Items[limit-1].Cursor()
	}

	return page, nil
}

func scanFinished(row pgx.CollectableRow) (f jobs.Finished, err error) {
	err = row.Scan(&f.ID, &f.Consumer, &f.Input, &f.Log, &f.Stream, &f.Type, &f.Partition, &f.Offset, &f.ReadAgain,
		&f.Skipped, &f.Attempts, &f.Error, &f.Time)
	f.Source = jobs.SourceEvents
	f.Time = f.Time.UTC()
	return f, err
}

// conditions is a WHERE clause with its arguments.
type conditions struct {
	clauses []string
	args    []any
}

// add adds a clause in which each ? stands for an argument.
func (c *conditions) add(clause string, args ...any) {
	for _, arg := range args {
		c.args = append(c.args, arg)
		clause = strings.Replace(clause, "?", fmt.Sprint("$", len(c.args)), 1)
	}

	c.clauses = append(c.clauses, clause)
}

// finishedConditions has only the filters that are set, so that each prepared statement uses the right index.
func finishedConditions(request jobs.FinishedRequest, now time.Time) (where conditions, _ error) {
	where.add(`finished_at >= greatest(?::timestamptz, ?::timestamptz)`, request.From, now.Add(-jobs.FinishedRetention))
	if !request.Before.IsZero() {
		where.add(`finished_at < ?`, request.Before)
	}

	for _, filter := range []struct{ clause, value string }{
		{`id = ?`, string(request.ID)},
		{`consumer = ?`, request.Consumer},
		{`tenant = ?`, request.Tenant},
		{`stream = ?`, request.Stream},
	} {
		if filter.value != "" {
			where.add(filter.clause, jobs.Printable(filter.value))
		}
	}

	if !request.Visible.AllTenants {
		where.add(`tenant = ANY (?)`, request.Visible.Tenants)
	}
	if !request.Visible.AllAggregates {
		where.add(`split_part(stream, '/', CASE tenant WHEN '' THEN 1 ELSE 2 END) = ANY (?)`, request.Visible.Aggregates)
	}

	if request.Cursor != "" {
		finishedAt, id, err := jobs.ParseFinishedCursor(request.Cursor)
		if err != nil {
			return where, err
		}

		where.add(`finished_at <= ? AND (finished_at < ? OR id < ?)`, finishedAt, finishedAt, string(id))
	}

	return where, nil
}

// ExpireFinished deletes the finished jobs that are older than jobs.FinishedRetention. Any process may call it at any
// time. Its transactions are short and wait for no row, so they cannot deadlock with a dispatcher that reuses slots.
func (q *Queue) ExpireFinished(ctx context.Context) error {
	const batchRows = 5000
	var databaseTime time.Time
	if err := q.db.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&databaseTime); err != nil {
		return unavailable("read the clock", err)
	}

	oldest := q.timeAt(databaseTime).Add(-jobs.FinishedRetention)
	for {
		tag, err := q.db.Exec(ctx, `DELETE FROM {meta}.finished_jobs WHERE slot = ANY (ARRAY(
			SELECT slot FROM {meta}.finished_jobs WHERE finished_at < $1
			ORDER BY finished_at LIMIT $2 FOR UPDATE SKIP LOCKED))`, oldest, batchRows)
		if err != nil || tag.RowsAffected() < batchRows {
			return unavailable("delete the expired finished jobs", err)
		}
	}
}
