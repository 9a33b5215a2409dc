package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobServer is an operations port whose jobs never change.
type jobServer struct {
	operator.Admin   // nil, for the methods that these tests do not call
	operator.Monitor // likewise

	jobs []jobs.Job
	// received contains the jobs of all retries and drops.
	received []jobs.Ref
	skipped  []jobs.Skipped
	onChange func() error
}

func (s *jobServer) add(count int, state jobs.State, failure string) {
	for range count {
		stream := fmt.Sprint("o-", len(s.jobs))
		s.jobs = append(s.jobs, jobs.Job{
			Ref:      jobs.Ref{ID: jobs.NewID("payouts", stream), Revision: "first"},
			Subject:  jobs.Subject{Log: "order", Stream: event.StreamKey(stream)},
			Consumer: "payouts",
			State:    state,
			Error:    failure,
			Since:    time.Now().Add(-time.Hour),
		})
	}
}

func (s *jobServer) Jobs(_ context.Context, request jobs.ListRequest) (jobs.Page, error) {
	pager, err := jobs.NewPager(request)
	if err != nil {
		return jobs.Page{}, err
	}

	matches := request.Matcher()
	for _, job := range s.jobs {
		if matches(job) {
			pager.Add(job)
		}
	}

	return pager.Page(), nil
}

func (*jobServer) ClearCache() {}

func (s *jobServer) DropJobs(ctx context.Context, request jobs.ChangeRequest) (jobs.ChangeResult, error) {
	return s.RetryJobs(ctx, request)
}

func (s *jobServer) RetryJobs(_ context.Context, request jobs.ChangeRequest) (_ jobs.ChangeResult, err error) {
	s.received = append(s.received, request.Jobs...)
	if s.onChange != nil {
		err = s.onChange()
	}

	return jobs.ChangeResult{Applied: len(request.Jobs) - len(s.skipped), Skipped: s.skipped}, err
}

// run runs a subcommand of `jobs`, checks its exit code, and returns all its output.
func (s *jobServer) run(ctx context.Context, t *testing.T, wantCode int, line string) string {
	t.Helper()
	port := ops.New(ops.Config{Token: "t"})
	cfg := consumerserver.HTTPConfig{Admin: s, Monitor: s}
	require.NoError(t, consumerserver.MountOnOperationsPort(port, cfg, slog.New(slog.DiscardHandler)))
	listener := httptest.NewServer(port)
	defer listener.Close()

	var out strings.Builder
	code := commandLine.Run(ctx, &cmdline.Env{
		Program: shop(),
		Args:    strings.Fields("jobs " + line + " --token t --ops-url " + listener.URL),
		Stdin:   strings.NewReader(""),
		Stdout:  &out,
		Stderr:  &out,
	})
	require.Equal(t, wantCode, code, "jobs %s: %s", line, &out)
	return out.String()
}

func TestJobsList(t *testing.T) {
	s := &jobServer{}
	s.add(60, jobs.Dead, "the bank\n\tsays \x1b[2J")
	s.add(3, jobs.Dropped, "")
	first := s.run(t.Context(), t, 0, "list")

	t.Run("the totals include what is not shown", func(t *testing.T) {
		assert.Contains(t, first, "50 of 60 jobs")
		assert.Contains(t, first, "3 dropped jobs")
	})
	t.Run("an error cannot control the terminal", func(t *testing.T) {
		assert.Contains(t, first, `the bank says \u001b[2J`)
	})
	t.Run("the next page", func(t *testing.T) {
		cursor := regexp.MustCompile(`--cursor=\S+`).FindString(first)
		assert.Contains(t, s.run(t.Context(), t, 0, "list "+cursor), "10 of 60 jobs")
	})
	t.Run("filters", func(t *testing.T) {
		assert.Contains(t, s.run(t.Context(), t, 0, "list --stream orders/o-7 --older-than 1m"), "1 of 1 job")
		assert.Contains(t, s.run(t.Context(), t, 0, "list --newer-than 1m"), "no jobs")
	})
	t.Run("groups", func(t *testing.T) {
		assert.Regexp(t, `60 +payouts +dead`, s.run(t.Context(), t, 0, "list --group"))
	})
}

func TestJobsPlan(t *testing.T) {
	const count = jobs.MaxLimit + 1
	planned := &jobServer{}
	planned.add(count, jobs.Dead, "declined")
	planned.add(1, jobs.Waiting, "declined")
	file := filepath.Join(t.TempDir(), "plan.json")
	summary := planned.run(t.Context(), t, 0, "drop --error declined --out "+file)
	require.Contains(t, summary, "The plan has 10001 jobs")
	require.Empty(t, planned.received, "a filter only makes a plan")
	confirmation := "drop --reason settled --plan " + file

	t.Run("the confirmation sends exactly its IDs and revisions", func(t *testing.T) {
		s := &jobServer{}
		out := s.run(t.Context(), t, 0, confirmation)
		assert.Contains(t, out, "2000 of 10001")
		assert.Contains(t, out, "10001 jobs dropped")
		assert.Contains(t, out, "does not prove that nothing was paid")
		assert.Len(t, s.received, count)
		assert.Equal(t, planned.jobs[0].Ref, s.received[0])
	})
	t.Run("the warning also appears with --json", func(t *testing.T) {
		const warning = "does not prove that nothing was paid"
		s := &jobServer{}
		s.add(1, jobs.Dead, "declined")
		other := filepath.Join(t.TempDir(), "plan.json")
		assert.Contains(t, s.run(t.Context(), t, 0, "drop --json --error declined --out "+other), warning)
		assert.Contains(t, s.run(t.Context(), t, 0, "drop --json --reason settled --plan "+other), warning)
	})
	t.Run("an interruption says what was done", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := &jobServer{onChange: func() error {
			cancel()
			return nil
		}}
		out := s.run(ctx, t, 1, confirmation)
		assert.Contains(t, out, "1000 jobs dropped")
		assert.Contains(t, out, "interrupted after 1000 of 10001")
		assert.Len(t, s.received, jobs.MaxBatch)
	})
	t.Run("a failed request may have had an effect", func(t *testing.T) {
		s := &jobServer{onChange: func() error { return event.ErrUnavailable }}
		assert.Contains(t, s.run(t.Context(), t, 1, confirmation), "may have changed")
	})
	t.Run("it confirms no other verb", func(t *testing.T) {
		assert.Contains(t, planned.run(t.Context(), t, 2, "retry --plan "+file), `a plan for "jobs drop"`)
	})
	t.Run("an empty plan replaces it", func(t *testing.T) {
		planned.run(t.Context(), t, 0, "drop --error other --out "+file)
		planned.run(t.Context(), t, 0, confirmation)
		assert.Empty(t, planned.received)
	})
}

func TestJobsThatAreSkippedFailTheCommand(t *testing.T) {
	id := jobs.NewID("payouts", "")
	s := &jobServer{skipped: []jobs.Skipped{{ID: id, Reason: "it has been dropped"}}}
	assert.Contains(t, s.run(t.Context(), t, 1, "retry "+string(id)), "it has been dropped")
}

func TestJobsUsage(t *testing.T) {
	id := string(jobs.NewID("payouts", ""))
	s := &jobServer{}
	for line, want := range map[string]string{
		"retry":                               "give either",
		"retry all":                           "not the ID of a job",
		"retry --consumer payouts " + id:      "give either",
		"retry --consumer payouts --plan p":   "give either",
		"retry --consumer payouts --reviewed": "a single job",
		"retry --out p " + id:                 "act at once",
		"drop " + id:                          "--reason",
		"redo --plan p --tenant acme":         "give either",
		"redo payouts --streams-file=-":       "has no streams",
	} {
		assert.Contains(t, s.run(t.Context(), t, 2, line), want)
	}

	assert.Empty(t, s.received)
}

func TestJobsOfAStreamShareABatch(t *testing.T) {
	targets := make([]jobs.Target, jobs.MaxBatch+1)
	assert.Len(t, nextBatch(targets), jobs.MaxBatch, "a stream that does not fit")

	targets[0].Stream = "o-1"
	assert.Len(t, nextBatch(targets), 1)
}
