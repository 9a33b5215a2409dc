package schedule

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

const (
	// attemptTimeout limits an attempt to register all schedules, and so the delay of the process's readiness.
	attemptTimeout = 5 * time.Second
	// checkInterval is how often a process compares the streams with its schedules. A process of the previous release
	// that restarts during a rolling update registers the old times again.
	checkInterval = time.Minute
)

// open implements program.Feature.Open. The role "api" registers the schedules, because it also fires their deadline.
func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	if !env.Has(config.RoleAPI) {
		return program.Extension{}, nil
	}

	r := &registrar{schedules: program.Items[program.Schedule](prog), log: env.Log, started: env.Clock.Now()}
	for _, name := range prog.Removed {
		if event.CheckStreamID(name) == nil {
			r.removed = append(r.removed, event.StreamID(name))
		}
	}

	serve := func(_ context.Context, services *program.Services) (program.Served, error) {
		// A test that has seen the process ready can then wait for the periods.
		services.Ops.Register("schedules", func() (bool, string) { return r.hasTried.Load(), "" })
		services.Group.Task(lifecycle.Intake, "schedules", func(ctx context.Context) error {
			if services.App.AwaitStart(ctx) == nil {
				r.run(services.App.AsApplication(ctx))
			}

			return nil
		})
		return program.Served{}, nil
	}
	return program.Extension{Serve: serve}, nil
}

// registrar makes the streams of the schedules match the program.
type registrar struct {
	schedules []program.Schedule
	// removed contains the names in cqrsflow.Removed. Most of them are not those of schedules.
	removed []event.StreamID
	log     *slog.Logger
	// started is the time from which new times apply, however long their registration takes. It is zero afterwards.
	started  time.Time
	hasTried atomic.Bool
}

// run returns when ctx ends.
func (r *registrar) run(ctx context.Context) {
	for failures := 0; ; {
		err := r.register(ctx)
		r.hasTried.Store(true)
		pause := checkInterval
		if err == nil {
			r.started = time.Time{}
			failures = 0
		} else {
			failures++
			pause = min(time.Duration(failures)*time.Second, checkInterval)
		}

		if failures > 1 && ctx.Err() == nil { // The first attempt often comes before the command processor is ready.
			r.log.Warn("the schedules are not registered yet; trying again", "error", err)
		}
		if backoff.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// register sends the commands for all schedules at first, and later only for the streams that differ.
func (r *registrar) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	application := cqrsflow.FromContext(ctx)
	client, err := cqrsflow.Client(application, aggregate)
	if err != nil {
		return err
	}

	var sending errgroup.Group
	send := func(id event.StreamID, command proto.Message, isDone func(*schedulev1.Schedule) bool) {
		sending.Go(func() error {
			if r.started.IsZero() {
				row, err := cqrsflow.Read(application, aggregate).State(ctx, id)
				if err != nil && !errors.Is(err, event.ErrNotFound) {
					return err
				}
				if isDone(row.State) {
					return nil
				}
			}

			_, err := client.Do(ctx, id, command, producer.WithTime(r.started))
			return err
		})
	}
	for _, s := range r.schedules {
		isDone := func(state *schedulev1.Schedule) bool { return isDefined(state, s.Define) }
		send(event.StreamID(s.Name), s.Define, isDone)
	}

	for _, id := range r.removed {
		send(id, &schedulev1.Stop{}, func(state *schedulev1.Schedule) bool { return state.GetNext() == nil })
	}

	return sending.Wait()
}
