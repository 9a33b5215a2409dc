package app

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// The pause before a worker is restarted doubles from the minimum to the maximum. It begins again at the minimum after
// a worker has run for longer than the maximum.
const (
	minRestartPause = time.Second
	maxRestartPause = time.Minute
)

// startWorkers starts the application's workers, which belong to the "api" role.
func startWorkers(services *program.Services) error {
	if len(services.Program.Workers) == 0 {
		return nil
	}

	failures := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_worker_failures_total",
		Help: "Errors and panics after which a worker was restarted.",
	}, []string{"worker"})
	if err := services.Register(failures); err != nil {
		return err
	}

	for _, worker := range services.Program.Workers {
		loop := &workerLoop{
			worker:   worker,
			log:      services.Log.With("worker", worker.Name),
			failures: failures.WithLabelValues(worker.Name),
		}
		loop.setStatus("waiting until the process is ready")

		// A worker that fails does so in every process, so it must not take the API out of service.
		services.Ops.Register("worker/"+worker.Name, func() (bool, string) { return true, *loop.status.Load() })
		services.GoWhenReady("worker "+worker.Name, loop.run)
	}

	return nil
}

// workerLoop runs a worker, and restarts it after failures.
type workerLoop struct {
	worker   program.Worker
	log      *slog.Logger
	failures prometheus.Counter
	// status describes the worker for /readyz.
	status atomic.Pointer[string]
}

func (s *workerLoop) setStatus(status string) { s.status.Store(&status) }

// run returns when ctx has ended, or when the worker has returned nil.
func (s *workerLoop) run(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		s.setStatus("running")
		began := time.Now()
		err := usercode.RedactError(usercode.Catch(func() error { return s.worker.Run(ctx) }))
		if err == nil || errors.Is(err, ctx.Err()) {
			s.setStatus("finished")
			return
		}

		if time.Since(began) > maxRestartPause {
			attempt = 0
		}

		s.failures.Inc()
		s.setStatus("restarting after a failure: " + err.Error())
		s.log.Error("a worker failed", "error", err, usercode.Stack(err))
		if backoff.Wait(ctx, minRestartPause, maxRestartPause, attempt) != nil {
			return
		}
	}
}
