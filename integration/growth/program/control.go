package main

import (
	"context"
	"net/http"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// controlParts returns the routes with which the benchmark prepares and ends its measurements.
func controlParts() []cqrsflow.Part {
	var services *program.Services
	capture := func(_ context.Context, started *program.Services) (program.Served, error) {
		services = started
		return program.Served{}, nil
	}
	open := func(context.Context, *program.Program, *process.Env) (program.Extension, error) {
		return program.Extension{Serve: capture}, nil
	}
	awaitIdle := func(_ http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
		if _, err := services.Consumers.AwaitIdle(r.Context()); err != nil || services.Searcher == nil {
			return err
		}

		return services.Searcher.Refresh(r.Context())
	}

	return []cqrsflow.Part{
		program.FeaturePart(program.Feature{Name: "growth", Open: open}),
		cqrsflow.Route("POST /control/idle", awaitIdle, cqrsflow.RouteTimeout(time.Minute)),
		cqrsflow.Route("POST /control/begin", begin),
		cqrsflow.Route("POST /control/end", end),
	}
}

// begin returns the memory of earlier cases to the kernel, and starts a CPU profile if the request names a file.
func begin(_ http.ResponseWriter, r *http.Request, _ *cqrsflow.App) error {
	debug.FreeOSMemory()
	const resetPeakMemory = "5" // see proc_pid_clear_refs(5)
	if err := os.WriteFile("/proc/self/clear_refs", []byte(resetPeakMemory), 0); err != nil {
		return err
	}

	path := r.URL.Query().Get("profile")
	if path == "" {
		return nil
	}

	file, err := os.Create(path) //nolint:gosec // only the benchmark has the token
	if err != nil {
		return err
	}

	return pprof.StartCPUProfile(file) // the file is closed when it is collected
}

func end(http.ResponseWriter, *http.Request, *cqrsflow.App) error {
	pprof.StopCPUProfile()
	return nil
}
