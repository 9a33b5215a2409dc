package cqrsflow

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// Worker adds a function that runs in the background of every process with the "api" role, for example to refresh a
// cache. For a job that runs once at fixed times, use package schedule instead. Because every process runs a worker,
// give its commands idempotency keys (see producer.WithIdempotencyKey). The name appears in logs, metrics and /readyz.
// It has 1 to 64 of the characters a-z 0-9 _ -, and begins with a letter.
//
// run is called when the App is ready, and acts as the service "app". If run returns an error or panics, it is called
// again after a pause, which grows from a second to a minute. If run returns nil, the worker has finished.
// Workers also run in the tests of package cqrsflowtest.
//
// ctx ends when the App begins to stop. The App waits for 10 s, in which run can still send commands with
// context.WithoutCancel(ctx). After that, the App stops without the worker, and [App.Run] returns an error that names
// the worker.
//
// A worker can use [App.Pool] for SQL. It does not wait for the read models, so a list can lack the latest streams. It
// is not a consumer, so operators cannot pause it. The process stays ready while a worker fails, and the Helm chart has
// an alert for its restarts. With the chart, calls to other systems need networkPolicy.extraEgress.
func Worker(name string, run func(ctx context.Context, app *App) error) Part {
	worker := program.Worker{Name: name}
	if run != nil {
		worker.Run = func(ctx context.Context) error { return run(ctx, FromContext(ctx)) }
	}

	return program.PartOf(program.Entry{Worker: &worker})
}
