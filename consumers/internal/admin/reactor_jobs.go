package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// The dead letter of a command does not change when the command is sent again, but only when it has been decided. So
// the recorded retry tells the state of such a job.

const (
	// retryLifetime is the time after which a recorded retry is no longer being applied.
	retryLifetime = 2 * applyTimeout
	// retrySeparator follows the reactor's part of a revision.
	retrySeparator = "~"
)

// EachJob implements JobSource. It also applies the recorded drops that the dead-letter topics lack, because a process
// has died after recording them, or because they are newer than a restored backup.
func (t *Transactional) EachJob(ctx context.Context, _ jobs.Filter, visit func(jobs.Job)) error {
	ledger, err := t.admin.ledger(ctx)
	if err != nil {
		return err
	}

	now := time.Now()
	var lost []jobs.Job
	err = t.reactor.EachJob(ctx, func(job jobs.Job) {
		switch {
		case job.State != jobs.Dropped && ledger.DropOf(job.ID) != nil:
			lost = append(lost, job)
			job.State = jobs.Dropped
		case job.Source == jobs.SourceCommands:
			job = afterRetries(job, ledger, now)
		}

		visit(job)
	})
	if err != nil || len(lost) == 0 {
		return err
	}

	return t.reactor.ChangeJobs(ctx, jobs.Drop, lost)
}

// applyDrops completes the drops of a reactor or an outbound topic before it is resumed. It ignores other consumers.
func (a *Admin) applyDrops(ctx context.Context, name string) error {
	for _, consumer := range a.Consumers {
		if t, ok := consumer.(*Transactional); ok && t.Name() == name {
			return t.EachJob(ctx, jobs.Filter{}, func(jobs.Job) {})
		}
	}

	return nil
}

// afterRetries returns the job of a command as its recorded retries have left it. If a retry has had no result, for
// example because its process died, the job gets a new revision. Otherwise it could never be dropped.
func afterRetries(job jobs.Job, ledger *jobs.Ledger, now time.Time) jobs.Job {
	stored := job.Revision
	for {
		winner := ledger.Winner(jobs.Operation{}, jobs.Target{Ref: job.Ref})
		if winner == nil || winner.Verb != jobs.Retry {
			return job
		}
		if now.Sub(winner.Time) < retryLifetime {
			job.State = jobs.Waiting
			job.Since = winner.Time
			return job
		}

		job.Revision = stored + retrySeparator + winner.ID
	}
}

// withStoredRevisions reverses the effect of afterRetries on revisions.
func withStoredRevisions(selected []jobs.Job) []jobs.Job {
	selected = slices.Clone(selected)
	for i := range selected {
		selected[i].Revision, _, _ = strings.Cut(selected[i].Revision, retrySeparator)
	}

	return selected
}

// CheckJobs implements JobSource.
func (t *Transactional) CheckJobs(
	ctx context.Context, verb jobs.Verb, selected []jobs.Job,
) (map[jobs.ID]string, error) {
	return t.reactor.CheckJobs(ctx, verb, withStoredRevisions(selected))
}

// ChangeJobs implements JobSource.
func (t *Transactional) ChangeJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) error {
	defer t.expire()
	return t.reactor.ChangeJobs(ctx, verb, withStoredRevisions(selected))
}
