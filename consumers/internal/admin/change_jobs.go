package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// RetryJobs makes jobs due, in the name of the author of ctx. The result names each job that it has not changed. The
// error wraps event.ErrInvalid or event.ErrNotFound if the request is wrong.
func (a *Admin) RetryJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	return a.changeJobs(ctx, jobs.Retry, request)
}

// DropJobs is like RetryJobs, but ends all attempts at the jobs.
func (a *Admin) DropJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	return a.changeJobs(ctx, jobs.Drop, request)
}

func (a *Admin) changeJobs(ctx context.Context, verb jobs.Verb, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	result := jobs.ChangeResult{Skipped: []jobs.Skipped{}}
	changes, err := a.changesOf(ctx, verb, request)
	if err != nil {
		return result, err
	}

	for _, change := range changes {
		if err := change.run(ctx); err != nil {
			return result, err
		}

		result.Applied += len(change.revisions) - len(change.skipped)
		for _, id := range slices.Sorted(maps.Keys(change.skipped)) {
			result.Skipped = append(result.Skipped, jobs.Skipped{ID: id, Reason: change.skipped[id]})
		}
	}

	return result, nil
}

// jobChange is a retry or a drop of some jobs of one consumer.
type jobChange struct {
	admin    *Admin
	consumer Consumer
	request  jobs.ChangeRequest
	op       jobs.Operation
	// revisions contains the requested jobs, and skipped the reasons why the verb does not apply to some of them.
	revisions, skipped map[jobs.ID]string
}

// changesOf checks a request, and divides it by consumer.
func (a *Admin) changesOf(ctx context.Context, verb jobs.Verb, request jobs.ChangeRequest) ([]*jobChange, error) {
	action := jobs.Action{Verb: verb, Author: jobs.AuthorOf(ctx), Reason: request.Reason}
	if err := action.Check(); err != nil {
		return nil, err
	}

	if len(request.Jobs) == 0 || len(request.Jobs) > jobs.MaxBatch {
		return nil, fmt.Errorf("%w: a request must name 1 to %d jobs", event.ErrInvalid, jobs.MaxBatch)
	}
	if request.Reviewed && len(request.Jobs) > 1 {
		return nil, fmt.Errorf("%w: only a single job can be retried as reviewed", event.ErrInvalid)
	}

	byConsumer := map[string]*jobChange{}
	var changes []*jobChange
	for _, ref := range request.Jobs {
		if _, err := jobs.ParseID(string(ref.ID)); err != nil {
			return nil, err
		}

		action.Consumer = ref.ID.Consumer()
		if byConsumer[action.Consumer] == nil {
			added, err := a.newJobChange(ctx, action, request)
			if err != nil {
				return nil, err
			}

			byConsumer[action.Consumer] = added
			changes = append(changes, added)
		}

		byConsumer[action.Consumer].revisions[ref.ID] = ref.Revision
	}

	return changes, nil
}

func (a *Admin) newJobChange(ctx context.Context, action jobs.Action, request jobs.ChangeRequest) (*jobChange, error) {
	consumer, isRemoved, err := a.find(ctx, action.Consumer)
	if err != nil {
		return nil, err
	}
	if isRemoved && action.Verb == jobs.Retry {
		return nil, fmt.Errorf("%w: %s has been removed from the program, so nothing would retry its jobs",
			event.ErrInvalid, action.Consumer)
	}

	return &jobChange{
		admin:     a,
		consumer:  consumer,
		request:   request,
		op:        jobs.Operation{Action: action, Queued: isQueued(consumer)},
		revisions: map[jobs.ID]string{},
		skipped:   map[jobs.ID]string{},
	}, nil
}

// run selects the jobs, records the verb, and then applies it.
func (c *jobChange) run(ctx context.Context) error {
	selected, err := c.selectJobs(ctx)
	if err != nil || len(selected) == 0 {
		return err
	}

	source := c.admin.sourceOf(c.consumer)
	refusals, err := source.CheckJobs(ctx, c.op.Verb, selected)
	if err != nil {
		return err
	}

	maps.Copy(c.skipped, refusals)
	selected = slices.DeleteFunc(selected, func(job jobs.Job) bool { return refusals[job.ID] != "" })
	for _, job := range selected {
		needsPause := c.op.Verb == jobs.Drop && job.State != jobs.Dead
		c.op.Targets = append(c.op.Targets, jobs.Target{Ref: job.Ref, Subject: job.Subject, NeedsPause: needsPause})
	}

	lost, err := c.admin.decide(ctx, c.op)
	if err != nil {
		return err
	}

	for id, winner := range lost {
		c.skipped[id] = cameFirst(winner)
	}

	// If the same verb came first, its process may have ended before it could apply the verb. The retry of a command is
	// not repeated, because its rejection could then be followed by its acceptance.
	selected = slices.DeleteFunc(selected, func(job jobs.Job) bool {
		sendsCommand := c.op.Verb == jobs.Retry && job.Source == jobs.SourceCommands
		return lost[job.ID] != nil && (lost[job.ID].Verb != c.op.Verb || sendsCommand)
	})
	if len(selected) == 0 {
		return nil
	}

	// A recorded verb is also applied if the operator has stopped waiting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), applyTimeout)
	defer cancel()
	if err := source.ChangeJobs(ctx, c.op.Verb, selected); err != nil {
		return errUnfinished(c.op.Verb, err)
	}

	return nil
}

// applyTimeout limits the work after a verb has been recorded.
const applyTimeout = time.Minute

// selectJobs returns the requested jobs whose states permit the verb, and adds the others to c.skipped.
func (c *jobChange) selectJobs(ctx context.Context) (selected []jobs.Job, err error) {
	intent := jobs.Intent{Verb: c.op.Verb, IsReviewed: c.request.Reviewed}
	if c.op.Verb == jobs.Drop { // The jobs are read afterwards, so they include the results of the last calls.
		if intent.IsStopped, err = c.readPause(ctx); err != nil {
			return nil, err
		}
	}

	filter := jobs.Filter{Consumer: c.op.Consumer, IsVisible: c.request.IsVisible}
	for id := range c.revisions {
		filter.IDs = append(filter.IDs, id)
		c.skipped[id] = "there is no such job now: it is done, has not been read, or was lost and may be read again"
	}

	err = c.admin.EachJob(ctx, filter, func(job jobs.Job) {
		intent.Revision = c.revisions[job.ID]
		if refusal := intent.Refusal(job); refusal != "" {
			c.skipped[job.ID] = refusal
			return
		}

		delete(c.skipped, job.ID)
		selected = append(selected, job)
	})
	if err != nil {
		return nil, err
	}

	return selected, c.nameEarlierVerbs(ctx)
}

// readPause reports whether the consumer has stopped for a pause, and names that pause in the operation.
func (c *jobChange) readPause(ctx context.Context) (isStopped bool, _ error) {
	pause, isPaused, err := c.admin.pauseOf(ctx, c.op.Consumer)
	if err != nil || !isPaused {
		return false, err
	}

	status, err := c.admin.certainStatus(ctx, c.op.Consumer)
	if err != nil {
		return false, err
	}

	c.op.PausedSince = pause.Since
	return !status.Running, nil
}

// nameEarlierVerbs tells the operator who has changed the skipped jobs since the plan.
func (c *jobChange) nameEarlierVerbs(ctx context.Context) error {
	ledger, err := c.admin.ledger(ctx)
	if err != nil {
		return err
	}

	for id := range c.skipped {
		target := jobs.Target{Ref: jobs.Ref{ID: id, Revision: c.revisions[id]}}
		if winner := ledger.Winner(c.op, target); winner != nil {
			c.skipped[id] = cameFirst(winner)
		}
	}

	return nil
}
