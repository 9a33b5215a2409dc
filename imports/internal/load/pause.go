package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// pauses contains the pause of each deadline that the import relies on, by name. A pause is identified by its time. It
// is safe for concurrent use.
type pauses struct {
	mu    sync.Mutex
	since map[string]time.Time
}

func (r *run) readStates(ctx context.Context) (state *consumerstate.State, err error) {
	err = retry(ctx, func() (err error) {
		state, err = r.states.Read(ctx)
		return err
	})
	return state, err
}

// pauseDeadlines keeps the deadlines from firing by the wall clock. It takes over the pauses of earlier imports, which
// stops such an import if it still runs, and leaves those of operators as they are.
func (r *run) pauseDeadlines(ctx context.Context) error {
	state, err := r.readStates(ctx)
	if err != nil {
		return err
	}

	for _, deadline := range r.Deadlines {
		pause := state.Pauses[deadline.Name()]
		if pause.ByImport && pause.Tenant != r.tenantOf(deadline.Type) { // This run could not see what is overdue.
			return fmt.Errorf("%w: an import for the tenant %s has paused the deadline %s; complete that import first",
				event.ErrInvalid, pause.Tenant, deadline.Name())
		}
	}

	since := map[string]time.Time{}
	for _, deadline := range r.Deadlines {
		pause, isPaused := state.Pauses[deadline.Name()]
		if !isPaused || pause.ByImport {
			pause = operator.Pause{
				Since: r.began, By: jobs.AuthorOf(ctx).String(), Loss: pause.Loss,
				Reason:   "an import has not ended, or has left deadlines overdue; a resume fires them",
				ByImport: true, Tenant: r.tenantOf(deadline.Type),
			}
			if err := r.states.Pause(ctx, deadline.Name(), pause); err != nil {
				return err
			}
		}

		since[deadline.Name()] = pause.Since
		r.report.Paused = append(r.report.Paused, deadline.Name())
	}

	r.pauses.set(since)
	return nil
}

func (p *pauses) set(since map[string]time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = since
}

// check returns an error if somebody else has resumed a deadline, or paused it anew.
func (p *pauses) check(ctx context.Context, states *consumerstate.Topic) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.since) == 0 {
		return nil
	}

	state, err := states.Read(ctx)
	if err != nil {
		return err
	}

	for name, since := range p.since {
		if !state.Pauses[name].Since.Equal(since) {
			return fmt.Errorf("the deadline %s %w", name, errPauseChanged)
		}
	}

	return nil
}

// resumeDeadlines ends the import's own pauses of the deadlines that are not overdue.
func (r *run) resumeDeadlines(ctx context.Context) error {
	if err := r.pauses.check(ctx, r.states); err != nil {
		return err
	}

	r.pauses.set(nil)
	state, err := r.readStates(ctx)
	if err != nil {
		return err
	}

	for _, deadline := range r.Deadlines {
		name := deadline.Name()
		isOverdue := slices.ContainsFunc(r.report.Overdue, func(o Overdue) bool { return o.Deadline == name })
		if pause := state.Pauses[name]; isOverdue || !pause.ByImport || pause.Loss != "" {
			continue
		}

		if err := retry(ctx, func() error { return r.states.Resume(ctx, name) }); err != nil {
			return err
		}

		r.report.Paused = slices.DeleteFunc(r.report.Paused, func(paused string) bool { return paused == name })
	}

	return nil
}
