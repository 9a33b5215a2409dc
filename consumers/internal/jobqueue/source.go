package jobqueue

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Source implements admin.JobSource for one consumer.
type Source struct {
	queue    *Queue
	consumer string
}

// Of returns the jobs of a consumer.
func (q *Queue) Of(consumer string) Source { return Source{queue: q, consumer: consumer} }

// EachJob implements admin.JobSource. The jobs reflect all operations that were recorded before the call.
func (s Source) EachJob(ctx context.Context, filter jobs.Filter, visit func(jobs.Job)) error {
	if err := s.queue.Sync(ctx); err != nil {
		return err
	}

	var statements pgx.Batch
	condition, args := s.conditionOf(filter)
	s.selectJobs(&statements, condition, args, visit)
	return unavailable("list the jobs", Send(ctx, s.queue.db, &statements))
}

// chunkSize is the number of jobs that EachJobAfter reads with one statement.
const chunkSize = 200

// EachJobAfter is like EachJob, but visits only the jobs after a place, in their order, and ends soon after isDone has
// become true. Jobs can change between its statements.
func (s Source) EachJobAfter(
	ctx context.Context, filter jobs.Filter, after jobs.Place, visit func(jobs.Job), isDone func() bool,
) error {
	if err := s.queue.Sync(ctx); err != nil {
		return err
	}

	condition, args := s.conditionOf(filter)
	selection := fmt.Sprintf(`%s AND (%s) > (@stream_after, @offset_after, @id_after) ORDER BY %[2]s LIMIT %d`,
		condition, `stream COLLATE "C", "offset", j.id`, chunkSize)
	if after.Consumer != s.consumer {
		after = jobs.Place{Offset: math.MinInt64}
	} else if text := after.Stream + string(after.ID); !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return fmt.Errorf("%w: the cursor is not that of a page of jobs", event.ErrInvalid)
	}

	for count := chunkSize; count == chunkSize && !isDone(); {
		args["stream_after"] = after.Stream
		args["offset_after"] = after.Offset
		args["id_after"] = string(after.ID)

		var statements pgx.Batch
		statements.Queue(`SET LOCAL enable_sort = off`) // with outdated statistics, it seems cheap to sort all jobs
		count = 0
		s.selectJobs(&statements, selection, args, func(job jobs.Job) {
			count++
			after = job.Place()
			visit(job)
		})
		if err := Send(ctx, s.queue.db, &statements); err != nil {
			return unavailable("list the jobs", err)
		}
	}

	return nil
}

// conditionOf returns those parts of a filter that an index can serve.
func (s Source) conditionOf(filter jobs.Filter) (string, pgx.NamedArgs) {
	if len(filter.IDs) > 0 {
		ownIDs := slices.DeleteFunc(slices.Clone(filter.IDs), func(id jobs.ID) bool {
			return id.Consumer() != s.consumer
		})
		return `id = ANY (@ids)`, pgx.NamedArgs{"ids": column(ownIDs, func(id *jobs.ID) string { return string(*id) })}
	}

	args := pgx.NamedArgs{"consumer": s.consumer}
	switch {
	case filter.Stream != "":
		args["stream"] = jobs.Printable(filter.Stream)
		return `consumer = @consumer AND stream COLLATE "C" = @stream`, args
	case len(filter.States) > 0:
		args["states"] = column(filter.States, storedState)
		return `consumer = @consumer AND state = ANY (@states)`, args
	}

	return `consumer = @consumer`, args
}

func storedState(state *jobs.State) string {
	if *state == jobs.Blocked {
		return string(jobs.Waiting)
	}

	return string(*state)
}

// selectJobs queues the query for some jobs. selection is its text after WHERE.
func (s Source) selectJobs(statements *pgx.Batch, selection string, args pgx.NamedArgs, visit func(jobs.Job)) {
	query := statements.Queue(s.queue.db.SQL(`SELECT `+subjectColumns+`, id, revision::text, `+shownState+`, key,
			attempts, error, since, CASE WHEN is_next AND isfinite(due_at) THEN due_at END, needs_review
		FROM {meta}.job_queue j WHERE `+selection), args)
	query.Query(func(rows pgx.Rows) error {
		job := jobs.Job{Consumer: s.consumer}
		fields := append(subjectFields(&job.Subject), &job.ID, &job.Revision, &job.State, &job.Key, &job.Attempts,
			&job.Error, &job.Since, &job.DueAt, &job.NeedsReview)
		_, err := pgx.ForEachRow(rows, fields, func() error {
			job.Since = job.Since.UTC()
			if job.DueAt != nil {
				job.DueAt = new(job.DueAt.UTC())
			}

			visit(job)
			return nil
		})
		return err
	})
}

// CheckJobs implements admin.JobSource.
func (s Source) CheckJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) (map[jobs.ID]string, error) {
	var waiting []string
	for _, job := range selected {
		if verb == jobs.Retry && job.State == jobs.Waiting {
			waiting = append(waiting, string(job.ID))
		}
	}

	followers, err := s.queue.selectSet(ctx, `SELECT id FROM {meta}.job_queue WHERE id = ANY ($1) AND NOT is_next`, waiting)
	refusals := map[jobs.ID]string{}
	for id := range followers {
		refusals[jobs.ID(id)] = "it waits for an earlier job of its stream or key; retry or drop that job"
	}

	return refusals, err
}

// ChangeJobs implements admin.JobSource. The recorded operations say what to change.
func (s Source) ChangeJobs(ctx context.Context, _ jobs.Verb, _ []jobs.Job) error {
	return s.queue.Sync(ctx)
}
