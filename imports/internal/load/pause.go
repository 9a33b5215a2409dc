package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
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

// checkPauses returns an error if the import cannot continue the pauses of earlier ones. newFiles are those of which no
// row has been imported before.
func (r *run) checkPauses(state *consumerstate.State, newFiles []*plan.File) error {
	for _, deadline := range r.Deadlines {
		pause := state.Pauses[deadline.Name()]
		if pause.Tenant != "" && pause.Tenant != r.tenantOf(deadline.Type) { // This run could not see what is overdue.
			return fmt.Errorf("%w: an import for the tenant %s has paused the deadline %s; complete that import first",
				event.ErrInvalid, pause.Tenant, deadline.Name())
		}

		for _, file := range newFiles {
			if r.FireDeadlines && file.Earliest.Before(pause.Reached) {
				return fmt.Errorf("%w: %s begins at %s, but an earlier import has fired the deadline %s up to %s, "+
					"without these rows. What has fired cannot be undone. To add the rows nevertheless, use "+
					"--deadlines hold", event.ErrInvalid, file.Path, file.Earliest.Format(time.RFC3339),
					deadline.Name(), pause.Reached.Format(time.RFC3339))
			}
		}
	}

	return nil
}

// pauseDeadlines keeps the deadlines from firing by the wall clock. It takes over the pauses of earlier imports, which
// stops such an import if it still runs, and leaves those of operators as they are.
func (r *run) pauseDeadlines(ctx context.Context, state *consumerstate.State) error {
	since := map[string]time.Time{}
	for _, deadline := range r.Deadlines {
		pause, isPaused := state.Pauses[deadline.Name()]
		if !isPaused || pause.ByImport {
			pause = operator.Pause{
				Since: r.began, By: jobs.AuthorOf(ctx).String(), Loss: pause.Loss,
				Reason:   "an import has not ended, or has left deadlines overdue; a resume fires them",
				ByImport: true, Tenant: r.tenantOf(deadline.Type), Reached: pause.Reached,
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
		pause, isPaused := state.Pauses[name]
		if !isPaused {
			return fmt.Errorf("%w: somebody has resumed the deadline %s, so it may have fired for streams whose later "+
				"rows were still missing; check these streams", errPauseChanged, name)
		}
		if !pause.Since.Equal(since) {
			return fmt.Errorf("%w: %s has paused the deadline %s anew", errPauseChanged, pause.By, name)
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
		switch pause := state.Pauses[name]; {
		case !pause.ByImport:
		case !isOverdue && pause.Loss == "":
			err = retry(ctx, func() error { return r.states.Resume(ctx, name) })
		case r.FireDeadlines && deadline.UsesDueTime && r.Plan.Latest.After(pause.Reached):
			pause.Reached = r.Plan.Latest
			err = retry(ctx, func() error { return r.states.Pause(ctx, name, pause) })
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// reportPauses removes the deadlines that have been resumed from the report. Without Kafka, it leaves them all.
func (r *run) reportPauses(ctx context.Context) {
	if len(r.report.Paused) == 0 {
		return
	}

	if state, err := r.states.Read(ctx); err == nil {
		r.report.Paused = slices.DeleteFunc(r.report.Paused, func(name string) bool {
			_, isPaused := state.Pauses[name]
			return !isPaused
		})
	}
}
