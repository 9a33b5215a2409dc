package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// JobSource has the jobs of one consumer. It is safe for concurrent use.
type JobSource interface {
	// EachJob calls visit for at least the jobs that a filter selects, in any order. Admin sets Job.Paused and
	// Job.Drop.
	EachJob(ctx context.Context, filter jobs.Filter, visit func(jobs.Job)) error
	// CheckJobs returns the reasons why a retry or a drop cannot apply to some of the jobs, besides those of
	// jobs.Intent. It changes nothing.
	CheckJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) (map[jobs.ID]string, error)
	// ChangeJobs applies a recorded retry or drop to the jobs that still have their revisions. It can be repeated.
	ChangeJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) error
}

// isQueued reports whether the jobs of a consumer are rows of package jobqueue.
func isQueued(consumer Consumer) bool {
	return consumer.Kind() == consumerinfo.Subscriber || consumer.Kind() == consumerinfo.Inbound
}

// sourceOf returns the jobs of a consumer, or nil if its kind has none.
func (a *Admin) sourceOf(consumer Consumer) JobSource {
	if isQueued(consumer) {
		return a.Queue.Of(consumer.Name())
	}

	source, _ := consumer.(JobSource)
	return source
}

// EachJob calls visit for the jobs that a filter selects, in any order. It includes removed consumers. The error wraps
// event.ErrNotFound if the filter names an unknown consumer.
func (a *Admin) EachJob(ctx context.Context, filter jobs.Filter, visit func(jobs.Job)) error {
	return a.selectJobs(ctx, filter, visit, func(consumer Consumer, offer func(jobs.Job)) error {
		return a.sourceOf(consumer).EachJob(ctx, filter, offer)
	})
}

// selectJobs calls read for the consumers that can have jobs, in the order of their names. Of the jobs that read
// offers, it passes the selected ones to visit.
func (a *Admin) selectJobs(
	ctx context.Context,
	filter jobs.Filter,
	visit func(jobs.Job),
	read func(consumer Consumer, offer func(jobs.Job)) error,
) error {
	if err := filter.Check(); err != nil {
		return err
	}

	ledger, err := a.ledger(ctx)
	if err != nil {
		return err
	}

	state, err := a.States.Read(ctx)
	if err != nil {
		return err
	}

	consumers, err := a.oneOrAll(ctx, filter.Consumer)
	if err != nil {
		return err
	}

	matches := filter.Matcher()
	slices.SortFunc(consumers, func(a, b Consumer) int { return cmp.Compare(a.Name(), b.Name()) })
	for _, consumer := range consumers {
		if a.sourceOf(consumer) == nil {
			continue
		}

		_, isPaused := state.Pauses[consumer.Name()]
		err := read(consumer, func(job jobs.Job) {
			job.Paused = isPaused
			if job.State == jobs.Dropped {
				job.Drop = ledger.DropOf(job.ID)
			}
			if matches(job) {
				visit(job)
			}
		})
		if err != nil {
			return fmt.Errorf("list the jobs of %s: %w", consumer.Name(), err)
		}
	}

	return nil
}

// Jobs returns a page of jobs, with the errors of EachJob.
func (a *Admin) Jobs(ctx context.Context, request jobs.ListRequest) (jobs.Page, error) {
	pager, err := jobs.NewPager(request)
	if err != nil {
		return jobs.Page{}, err
	}

	after, isLater := pager.After()
	err = a.selectJobs(ctx, request.Filter, pager.Add, func(consumer Consumer, offer func(jobs.Job)) error {
		switch {
		case isLater && (consumer.Name() < after.Consumer || pager.IsFull()):
			return nil
		case isLater && isQueued(consumer):
			return a.Queue.Of(consumer.Name()).EachJobAfter(ctx, request.Filter, after, offer, pager.IsFull)
		}

		return a.sourceOf(consumer).EachJob(ctx, request.Filter, offer)
	})
	if err != nil {
		return jobs.Page{}, err
	}

	return pager.Page(), nil
}

// Job returns a job with its history, which remains after the consumer has been forgotten. The error wraps
// event.ErrNotFound if neither exists.
func (a *Admin) Job(ctx context.Context, id jobs.ID) (details jobs.Details, err error) {
	filter := jobs.Filter{Consumer: id.Consumer(), IDs: []jobs.ID{id}}
	listErr := a.EachJob(ctx, filter, func(job jobs.Job) { details.Job = &job })
	isUnknownConsumer := errors.Is(listErr, event.ErrNotFound) && !slices.Contains(a.Names, id.Consumer())
	if listErr != nil && !isUnknownConsumer {
		return details, listErr
	}

	ledger, err := a.ledger(ctx)
	if err != nil {
		return details, err
	}

	if a.Queue != nil { // The job was read first, because it moves from the queue to the finished jobs.
		finished, err := a.Queue.Finished(ctx, jobs.FinishedRequest{ID: id, Visible: jobs.AllStreams()})
		if err != nil {
			return details, err
		}

		details.Finished = finished.Items
	}

	details.Operations = ledger.History(id)
	if details.Job == nil && len(details.Operations) == 0 && len(details.Finished) == 0 {
		if isUnknownConsumer {
			return details, listErr
		}

		return details, fmt.Errorf("%w: there is no job %s now: it is done, has not been read, or was lost",
			event.ErrNotFound, id)
	}
	if details.Job != nil && details.Job.Source == jobs.SourceRecords {
		details.Record, err = a.Queue.Record(ctx, id)
	}

	return details, err
}
