package jobqueue

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/jobs"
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

	condition := `consumer = $1 AND ($2 = '' OR stream = $2)`
	args := []any{s.consumer, jobs.Printable(filter.Stream)}
	if len(filter.IDs) > 0 {
		condition = `id = ANY ($1)`
		ownIDs := slices.DeleteFunc(slices.Clone(filter.IDs), func(id jobs.ID) bool {
			return id.Consumer() != s.consumer
		})
		args = []any{column(ownIDs, func(id *jobs.ID) string { return string(*id) })}
	}

	var statements pgx.Batch
	query := statements.Queue(s.queue.db.SQL(`SELECT `+subjectColumns+`, id, revision::text, `+shownState+`, key,
			attempts, error, since, CASE WHEN is_next AND isfinite(due_at) THEN due_at END, needs_review
		FROM {meta}.job_queue j WHERE `+condition), args...)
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
	return unavailable("list the jobs", Send(ctx, s.queue.db, &statements))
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
