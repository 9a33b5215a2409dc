//go:build integration || full

package schedule_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/schedule"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/web/console"
	"github.com/cqrsflow/cqrsflow/web/gateway"
)

// asCommandLine is an environment variable that makes the test binary run the application's command line.
const asCommandLine = "SCHEDULE_TEST_CLI"

var (
	registry = prometheus.NewRegistry()
	// printerWorks decides whether the runs of the schedule "letters" succeed.
	printerWorks atomic.Bool
	// printer keeps the runs from ending while it is locked. runs counts those that have begun.
	printer sync.Mutex
	runs    atomic.Int64
)

func printLetters(ctx context.Context, app *cqrsflow.App, _ time.Time) error {
	runs.Add(1)
	printer.Lock()
	defer printer.Unlock()
	if !printerWorks.Load() {
		return errors.New("the printer <b>jams</b>")
	}

	_, err := cqrsflow.Read(app, order.Aggregate).Count(ctx)
	return err
}

// login takes the bearer token as the name of a user, and as the role of that user.
func login(r *http.Request) (principal.Principal, error) {
	name := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	return principal.Principal{Kind: principal.User, ID: name, Roles: []string{name}}, nil
}

func TestMain(m *testing.M) {
	parts := []cqrsflow.Part{
		cqrsflow.Aggregate(order.Aggregate, cqrsflow.List()), gateway.Part(), console.Part(),
		schedule.Part(schedule.Spec{Name: "letters", Cron: "@yearly", Location: "Europe/Berlin", Run: printLetters}),
	}
	if os.Getenv(asCommandLine) != "" {
		cli.Main(parts...)
		return
	}

	cfg := cqrsflow.Config{Authenticate: login, Metrics: registry, Logger: slog.New(slog.DiscardHandler)}
	cqrsflowtest.Main(m, cfg, parts...)
}

func TestInvalidSpecs(t *testing.T) {
	valid := schedule.Spec{Name: "valid", Cron: "@daily", Location: "UTC", Run: printLetters}
	for want, change := range map[string]func(*schedule.Spec){
		`the schedule "valid": it needs another Name`:  func(s *schedule.Spec) { s.Name = "valid" },
		`the schedule "A b": its Name must be`:         func(s *schedule.Spec) { s.Name = "A b" },
		`"other": the cron expression "0 25 * * *" is`: func(s *schedule.Spec) { s.Cron = "0 25 * * *" },
		`"other": the Location must name a time zone`:  func(s *schedule.Spec) { s.Location = "" },
		`"other": the function Run is missing`:         func(s *schedule.Spec) { s.Run = nil },
		`"other": the Timeout is 9ns`:                  func(s *schedule.Spec) { s.Timeout = 9 * time.Nanosecond },
	} {
		t.Run(want, func(t *testing.T) {
			other := valid
			other.Name = "other"
			change(&other)
			_, err := cqrsflow.New(cqrsflow.Config{}, cqrsflow.Aggregate(order.Aggregate), schedule.Part(valid),
				schedule.Part(other))
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}
}

// request sends a request such as "GET /console/" to a handler, and returns the status and the body.
func request(handler http.Handler, role, line string) string {
	method, path, _ := strings.Cut(line, " ")
	path, form, _ := strings.Cut(path, " ")
	r := httptest.NewRequest(method, path, strings.NewReader(form))
	r.Header.Set("Authorization", "Bearer "+role)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

// subcommand runs `schedule` with the arguments against the test's system, and returns its output.
func subcommand(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{"schedule"}, args...)...)
	cmd.Env = append(os.Environ(), asCommandLine+"=1", "CQRSFLOW_TOKEN=admin",
		"CQRSFLOW_SERVER="+cqrsflowtest.Start(t).URL)
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	if err := cmd.Run(); err != nil {
		fmt.Fprint(&output, err)
	}

	return output.String()
}

func expectText(t *testing.T, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %q in it", got, want)
		}
	}
}

// An operator notices a failing schedule, and repairs it.
func TestOperations(t *testing.T) {
	testmode.RequireServers(t)
	app := cqrsflowtest.Start(t).App
	metrics := promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	printerWorks.Store(false)
	cqrsflowtest.Advance(t, 2*366*24*time.Hour)
	poll.Until(t, "the metric shows the failure", func() bool {
		const failing = `cqrsflow_consumer_failing{consumer="letters",kind="schedule"} 1`
		return strings.Contains(request(metrics, "", "GET /"), failing)
	})

	t.Run("the failure is visible", func(t *testing.T) {
		expectText(t, subcommand(t, "list"), "letters", "@yearly", "-01-01T00:00:00+01:00", "the printer <b>jams</b>")
		expectText(t, request(app, "auditor", "GET /console/"), "The schedule letters fails", `"/console/schedules"`)
		expectText(t, request(app, "admin", "GET /console/schedules"), "&lt;b&gt;jams", "Skip this occurrence")
		expectText(t, request(app, "", "GET /openapi.json"), "/v1/pipeline/schedules/{name}/skip")
	})

	t.Run("only operators have access", func(t *testing.T) {
		expectText(t, request(app, "customer", "GET /v1/pipeline/schedules"), "403 ")
		expectText(t, request(app, "auditor", "POST /v1/pipeline/schedules/letters/skip"), "403 ")
	})

	t.Run("mistakes are explained", func(t *testing.T) {
		expectText(t, subcommand(t, "run", "lettres"), "no schedule with this name", "exit status 1")
		expectText(t, subcommand(t, "skip", "letters", "--at", "tomorrow"), "must be a time like")
		expectText(t, request(app, "admin", "POST /console/schedules/letters/skip at=2001-01-01T00:00:00Z"), "409 ",
			"Only the next occurrence can be skipped")
	})

	t.Run("skip, and run the next occurrence after a repair", func(t *testing.T) {
		expectText(t, subcommand(t, "skip", "letters", "--json"), `"name": "letters"`)
		printerWorks.Store(true)
		poll.Until(t, "no run is in progress", func() bool {
			return strings.HasPrefix(request(app, "admin", "POST /console/schedules/letters/run"), "303 ")
		})
		poll.Until(t, "the schedule is idle", func() bool {
			return strings.Contains(request(app, "admin", "GET /v1/pipeline/schedules"), `"state":"idle"`)
		})
		expectText(t, subcommand(t, "list", "--json"), `"lastSuccess"`)
		expectText(t, subcommand(t, "reset", "letters"), "idle")
	})

	t.Run("the actions are recorded", func(t *testing.T) {
		expectText(t, request(app, "auditor", "GET /v1/pipeline/operations?consumer=letters"),
			"user:admin", "schedule skip", "schedule run", "schedule reset")
	})
}

func TestPausedOnlyWhenTheRunHasEnded(t *testing.T) {
	testmode.RequireServers(t)
	app := cqrsflowtest.Start(t).App
	printerWorks.Store(true)
	printer.Lock()
	endRun := sync.OnceFunc(printer.Unlock)
	defer endRun()

	before := runs.Load()
	cqrsflowtest.Advance(t, 366*24*time.Hour)
	poll.Until(t, "a run has begun", func() bool { return runs.Load() > before })
	expectText(t, request(app, "admin", "POST /v1/pipeline/letters/pause"), "200 ")
	defer request(app, "admin", "POST /v1/pipeline/letters/resume")
	expectText(t, request(app, "admin", "GET /v1/pipeline/consumers"), `"state":"pausing"`)

	endRun()
	poll.Until(t, "the schedule is paused", func() bool {
		return strings.Contains(request(app, "admin", "GET /v1/pipeline/consumers"), `"state":"paused"`)
	})
}
