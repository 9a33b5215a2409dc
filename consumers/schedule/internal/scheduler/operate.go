package scheduler

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// ScheduleStatus is the state of a schedule, as operators see it.
type ScheduleStatus struct {
	Name        string    `json:"name" example:"statements"`
	Cron        string    `json:"cron,omitempty" example:"0 2 1 * *"`
	Location    string    `json:"location,omitempty" example:"Europe/Berlin"`
	State       string    `json:"state" enum:"idle,due,running,failing,removed" doc:"A schedule is removed if the application no longer has it."`
	Next        time.Time `json:"next,omitzero" doc:"The earliest occurrence that is not done. It is in the past unless the schedule is idle."`
	LastSuccess time.Time `json:"lastSuccess,omitzero" doc:"The latest occurrence that has succeeded."`
	Attempts    int       `json:"attempts,omitempty" doc:"Number of runs of the next occurrence."`
	Error       string    `json:"error,omitempty" doc:"Why the latest of these runs has failed."`
	RetryAt     time.Time `json:"retryAt,omitzero" doc:"When the occurrence is run again."`
	Owner       string    `json:"owner,omitempty" doc:"The process that is running the schedule."`
}

// statusOf returns the status of a job's row.
func statusOf(job Job, r row) ScheduleStatus {
	location := job.Calendar.Location()
	status := ScheduleStatus{
		Name:        job.Name,
		Cron:        job.Cron,
		Location:    location.String(),
		Next:        r.pending(job.Calendar),
		LastSuccess: r.lastSuccess.In(location),
		Attempts:    r.attempts,
		Error:       r.problem(r.readAt),
	}
	switch {
	case r.isLeased(r.readAt):
		status.State = "running"
		status.Owner = r.lease.owner
	case !r.isDue(job.Calendar, r.readAt):
		status.State = "idle"
	case r.readAt.app.Before(r.retryAt):
		status.State = "failing"
		status.RetryAt = r.retryAt.Truncate(time.Second).In(location)
	default:
		status.State = "due"
	}

	return status
}

// List returns the status of all schedules, sorted by name. It includes those that the application no longer has.
func (s *Scheduler) List(ctx context.Context) ([]ScheduleStatus, error) {
	rows, err := s.store.selectRows(ctx, "true")
	if err != nil {
		return nil, err
	}

	statuses := []ScheduleStatus{}
	for _, r := range rows {
		status := ScheduleStatus{Name: r.name, State: "removed", LastSuccess: r.lastSuccess.UTC()}
		if job, err := s.job(r.name); err == nil {
			status = statusOf(job, r)
		} else if r.isLeased(r.readAt) {
			status.Owner = r.lease.owner
		}

		statuses = append(statuses, status)
	}

	return statuses, nil
}

// RunNow lets a failing occurrence run again at once. If no occurrence is due, it adds one at the current time. It does
// not wait for the run. Errors wrap event.ErrNotFound or a *ConflictError.
func (s *Scheduler) RunNow(ctx context.Context, name string) (ScheduleStatus, error) {
	job, err := s.job(name)
	if err != nil {
		return ScheduleStatus{}, err
	}

	current, err := s.store.update(ctx, name, func(st *state, now clocks) error { return st.runNow(job.Calendar, now) })
	if err != nil {
		return ScheduleStatus{}, err
	}

	return statusOf(job, current), nil
}

// Skip gives up the next occurrence, and cancels its run if there is one. at must be the time of that occurrence. It
// may be zero if the occurrence is due. Errors wrap event.ErrNotFound or a *ConflictError.
func (s *Scheduler) Skip(ctx context.Context, name string, at time.Time) (ScheduleStatus, error) {
	job, err := s.job(name)
	if err != nil {
		return ScheduleStatus{}, err
	}

	current, err := s.store.update(ctx, name, func(st *state, now clocks) error {
		return st.skip(job.Calendar, now, at)
	})
	if err != nil {
		return ScheduleStatus{}, err
	}

	return statusOf(job, current), nil
}

// Reset forgets a schedule's progress, including all occurrences that are due. If the application still has the
// schedule, it starts now. Errors wrap event.ErrNotFound or a *ConflictError.
func (s *Scheduler) Reset(ctx context.Context, name string) (ScheduleStatus, error) {
	// Clear the journal first, because the row would otherwise be created again with the same progress.
	if err := s.store.journal.Write(ctx, name, time.Time{}); err != nil {
		return ScheduleStatus{}, err
	}

	deleted, err := s.store.deleteIdle(ctx, name)
	if err != nil {
		return ScheduleStatus{}, err
	}

	job, err := s.job(name)
	if err != nil && deleted {
		return ScheduleStatus{Name: name, State: "removed"}, nil
	}

	if err != nil {
		return ScheduleStatus{}, err
	}

	if !deleted {
		return ScheduleStatus{}, conflictf("The schedule is running. Try again when the run has ended, or skip it.")
	}

	current, err := s.store.load(ctx, name)
	if err != nil {
		return ScheduleStatus{}, err
	}

	return statusOf(job, current), nil
}

// awaitInterval is the time between two reads of Await.
const awaitInterval = 25 * time.Millisecond

// Await waits until no occurrence of a schedule is due. If a run fails, it returns an error with the run's error text.
func (s *Scheduler) Await(ctx context.Context, name string) error {
	job, err := s.job(name)
	if err != nil {
		return err
	}

	for {
		current, err := s.store.load(ctx, name)
		if err != nil {
			return err
		}

		status := statusOf(job, current)
		at := status.Next.Format(time.RFC3339)
		switch status.State {
		case "idle":
			return nil
		case "failing":
			return fmt.Errorf("the run of %s for %s has failed: %s", name, at, status.Error)
		}

		if err := backoff.Sleep(ctx, awaitInterval); err != nil {
			return fmt.Errorf("the run of %s for %s is still %s: %w", name, at, status.State, err)
		}
	}
}

// job returns the job with the given name. Its error wraps event.ErrNotFound.
func (s *Scheduler) job(name string) (Job, error) {
	if i := slices.IndexFunc(s.cfg.Jobs, func(job Job) bool { return job.Name == name }); i >= 0 {
		return s.cfg.Jobs[i], nil
	}

	var names []string
	for _, job := range s.cfg.Jobs {
		names = append(names, job.Name)
	}

	return Job{}, fmt.Errorf("%w: the application has no schedule %q; it has %s",
		event.ErrNotFound, name, strings.Join(names, ", "))
}
