//go:build integration || full

package application_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestWorkers(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	var flakyCalls, onceCalls atomic.Int32
	flaky := func(ctx context.Context, _ *cqrsflow.App) error {
		switch flakyCalls.Add(1) {
		case 1:
			return errors.New("the tariffs are gone")
		case 2:
			panic("no tariffs")
		}

		<-ctx.Done()
		return ctx.Err()
	}
	firstRead := make(chan error, 2)
	once := func(ctx context.Context, app *cqrsflow.App) error {
		onceCalls.Add(1)
		_, err := cqrsflow.Read(app, order.Aggregate).Count(ctx)
		firstRead <- err
		return nil
	}
	release := make(chan struct{})
	defer close(release)
	deaf := func(context.Context, *cqrsflow.App) error {
		<-release
		return nil
	}

	logged := &logtest.Lines{}
	registry := prometheus.NewRegistry()
	cfg := cqrsflow.Config{
		DataDir:    t.TempDir(),
		OpsAddr:    free,
		Partitions: 1,
		Metrics:    registry,
		Logger:     slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelError})),
	}
	app, err := cqrsflow.New(cfg, cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()),
		embedded.Config{Kafka: free}.Part(),
		cqrsflow.Worker("flaky", flaky), cqrsflow.Worker("once", once), cqrsflow.Worker("deaf", deaf))
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	if err := app.Ready(ctx); err != nil {
		t.Fatal(err)
	}

	t.Run("a worker is restarted after an error and a panic", func(t *testing.T) {
		poll.Until(t, "the third call", func() bool { return flakyCalls.Load() == 3 })
		for _, want := range []string{"the tariffs are gone", "panicked: no tariffs", "worker_test.go"} {
			if !strings.Contains(logged.String(), want) {
				t.Errorf("got the log %s, want %q in it", logged, want)
			}
		}

		got := strings.ReplaceAll(metricText(t, registry, "cqrsflow_worker_failures_total"), " ", "")
		if !strings.Contains(got, "value:2") {
			t.Errorf("got %s, want 2 failures", got)
		}
	})

	t.Run("a worker that returns nil has finished", func(t *testing.T) {
		if err := <-firstRead; err != nil {
			t.Errorf("the worker's read: %v", err)
		}

		if got := onceCalls.Load(); got != 1 {
			t.Errorf("got %d calls, want 1", got)
		}
	})

	t.Run("a worker that ignores its context does not block the stop", func(t *testing.T) {
		stop()
		if err := <-ended; err == nil || !strings.HasSuffix(err.Error(), "not stopped within 10s: worker deaf") {
			t.Errorf("got %v, want an error that names only the worker deaf", err)
		}
	})
}
