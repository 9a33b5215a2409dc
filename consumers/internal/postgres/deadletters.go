package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// The dead letters of read models are shown to operators as jobs. Each belongs to one version of its read model.

// eventColumns identify an event in the tables dead_letters and dropped.
const eventColumns = `consumer, version, aggregate, source, partition, "offset"`

const (
	// inLiveVersion leaves out retired versions, whose dead letters nothing would retry.
	inLiveVersion = ` (consumer, version) IN (SELECT consumer, version FROM {meta}.versions WHERE state <> 'retired') `

	// lettersWithStates selects the dead letters with the states of their jobs. The runner retries all events of a
	// stream with a mark, and otherwise those before the first failed one. Outcomes do not block each other.
	lettersWithStates = `SELECT *, CASE
			WHEN "offset" >= min("offset") FILTER (WHERE retry) OVER stream THEN 'waiting'
			WHEN source = 'outcomes' THEN 'dead'
			WHEN bool_or(retry) OVER stream THEN 'waiting'
			WHEN "offset" = min("offset") FILTER (WHERE attempts > 0) OVER stream THEN 'dead'
			WHEN "offset" > min("offset") FILTER (WHERE attempts > 0) OVER stream THEN 'blocked'
			ELSE 'waiting' END AS state
		FROM {meta}.dead_letters WHERE` + inLiveVersion + `
		WINDOW stream AS (PARTITION BY stream COLLATE "C", consumer, version, aggregate, source, partition)`

	// letterRevision changes with each failure, which also sets the time, and with a mark.
	letterRevision = `to_hex((extract(epoch FROM dead_lettered_at) * 1000000)::bigint) || '.' || attempts ||
		CASE WHEN retry THEN '.due' ELSE '' END`

	// letterInput identifies the record of the row l. An offset alone is used again after a loss or a restore, but the
	// checkpoint then has another topic_id.
	letterInput = `concat('v', version, '/', (SELECT topic_id FROM {meta}.checkpoints c
			WHERE (c.consumer, c.version, c.aggregate, c.source, c.partition) =
				(l.consumer, l.version, l.aggregate, l.source, l.partition)),
		'/', aggregate, '/', source, '/', partition, '@', "offset", '/', stream)`
)

// EachJob calls visit for the dead letters and the dropped events of a read model, in any order.
func (s *Store) EachJob(ctx context.Context, consumer string, visit func(jobs.Job)) error {
	const shared = letterInput + `, version, aggregate, source, partition, "offset", stream, reason, attempts`
	const query = `
		SELECT ` + shared + `, state, dead_lettered_at, ` + letterRevision + `
		FROM (` + lettersWithStates + `) l WHERE consumer = $1
		UNION ALL
		SELECT ` + shared + `, 'dropped', dropped_at, '' FROM {meta}.dropped l WHERE consumer = $1 AND` + inLiveVersion

	job := jobs.Job{Consumer: consumer}
	columns := []any{
		&job.Input, &job.Version, &job.Log, &job.Source, &job.Partition, &job.Offset, &job.Stream, &job.Error,
		&job.Attempts, &job.State, &job.Since, &job.Revision,
	}
	err := pg.WithoutTimeouts(ctx, s.pool, func(tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, s.SQL(query), consumer)
		_, err := pgx.ForEachRow(rows, columns, func() error {
			job.ID = jobs.NewID(consumer, job.Input)
			job.Since = job.Since.UTC()
			visit(job)
			return nil
		})
		return err
	})
	return s.wrapError("list dead letters", err)
}

// CountJobs returns the numbers of the unfinished jobs of all read models, by name.
func (s *Store) CountJobs(ctx context.Context) (map[string]jobs.Counts, error) {
	rows, _ := s.pool.Query(ctx, `SELECT consumer, count(*) FILTER (WHERE state = 'waiting'),
			count(*) FILTER (WHERE state = 'blocked'), count(*) FILTER (WHERE state = 'dead')
		FROM (`+lettersWithStates+`) l GROUP BY consumer`)

	all := map[string]jobs.Counts{}
	var consumer string
	var counts jobs.Counts
	_, err := pgx.ForEachRow(rows, []any{&consumer, &counts.Waiting, &counts.Blocked, &counts.Dead}, func() error {
		all[consumer] = counts
		return nil
	})
	return all, s.wrapError("count dead letters", err)
}

const (
	isLetter = `(` + eventColumns + `, stream) = ($1, $2, $3, $4, $5, $6, $7) AND ` + letterInput + ` = $8`

	markLetter = `UPDATE {meta}.dead_letters l SET retry = true WHERE ` + isLetter + ` AND ` + letterRevision + ` = $9`

	// dropLetter moves a dead letter to the table "dropped", where it permits a gap in the versions of its stream.
	dropLetter = `WITH gone AS (DELETE FROM {meta}.dead_letters l WHERE ` + isLetter + ` RETURNING *)
		INSERT INTO {meta}.dropped (` + eventColumns + `, stream, reason, attempts)
		SELECT ` + eventColumns + `, stream, reason, attempts FROM gone
		ON CONFLICT (` + eventColumns + `)
		DO UPDATE SET stream = excluded.stream, reason = excluded.reason, passed = false`
)

// ChangeJobs marks the jobs that still have their revisions for a retry, or drops the jobs. A drop also applies to a
// job that has failed again meanwhile, because the drop has been recorded as final. It uses one transaction, because
// the events behind a dropped one are retried at once.
func (s *Store) ChangeJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) error {
	const isDurable = true
	var statements pgx.Batch
	statements.Queue(setTransactionOptions, s.synchronousCommit(isDurable))

	// Concurrent requests lock their rows in the same order.
	byInput := func(a, b jobs.Job) int { return strings.Compare(a.Input, b.Input) }
	for _, job := range slices.SortedFunc(slices.Values(selected), byInput) {
		key := []any{job.Consumer, job.Version, job.Log, job.Source, job.Partition, job.Offset, job.Stream, job.Input}
		if verb == jobs.Drop {
			statements.Queue(s.SQL(dropLetter), key...)
		} else {
			statements.Queue(s.SQL(markLetter), append(key, job.Revision)...)
		}
	}

	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &statements).Close() })
	return s.wrapError("change dead letters", err)
}

// wrapError adds the operation to an error. Temporary failures wrap event.ErrUnavailable. A missing
// table is temporary, too, because the role "project" creates the tables again after the database was lost. The result
// is nil if err is nil.
func (s *Store) wrapError(operation string, err error) error {
	if err == nil {
		return nil
	}

	if c := classify(err); c == classUnavailable || c == classConflict || pg.IsMissing(pg.SQLState(err)) {
		return fmt.Errorf("%w: PostgreSQL: %s: %w", event.ErrUnavailable, operation, err)
	}

	return fmt.Errorf("PostgreSQL: %s: %w", operation, err)
}
