package reactors_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// listJobs returns all jobs, ordered by their positions and streams.
func listJobs(t *testing.T, r *reactors.Reactor) (all []jobs.Job) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	require.NoError(t, r.EachJob(ctx, func(job jobs.Job) { all = append(all, job) }))
	slices.SortFunc(all, func(a, b jobs.Job) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset),
			cmp.Compare(a.Stream, b.Stream))
	})
	return all
}

// listDeadLetters is like listJobs, but leaves out the dropped jobs.
func listDeadLetters(t *testing.T, r *reactors.Reactor) []jobs.Job {
	t.Helper()
	return slices.DeleteFunc(listJobs(t, r), func(job jobs.Job) bool { return job.State == jobs.Dropped })
}

func requireStates(t *testing.T, r *reactors.Reactor, want ...jobs.State) {
	t.Helper()
	var states []jobs.State
	for _, job := range listJobs(t, r) {
		states = append(states, job.State)
	}

	require.Equal(t, want, states)
}

// change checks and applies a verb. If the check refuses a job, the error has the reason.
func change(t *testing.T, r *reactors.Reactor, verb jobs.Verb, selected ...jobs.Job) error {
	refusals, err := r.CheckJobs(t.Context(), verb, selected)
	if err != nil {
		return err
	}
	if len(refusals) > 0 {
		return fmt.Errorf("refused: %v", refusals)
	}

	return r.ChangeJobs(t.Context(), verb, selected)
}

// changeStream retries or drops the first unfinished job of a stream.
func changeStream(t *testing.T, r *reactors.Reactor, verb jobs.Verb, stream string) {
	t.Helper()
	all := slices.DeleteFunc(listDeadLetters(t, r), func(job jobs.Job) bool { return string(job.Stream) != stream })
	require.NotEmpty(t, all)
	require.NoError(t, change(t, r, verb, all[0]))
}

// retryAll retries the jobs that a plan can retry.
func retryAll(t *testing.T, r *reactors.Reactor) error {
	t.Helper()
	isRefused := func(job jobs.Job) bool { return jobs.Intent{Verb: jobs.Retry}.Refusal(job) != "" }
	return change(t, r, jobs.Retry, slices.DeleteFunc(listJobs(t, r), isRefused)...)
}

func TestAJobKeepsItsIDAndChangesItsRevision(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	events := log.Append(t, "order", paid("o-1", "c-1"), paid("o-1", "c-2"))
	cfg := rejecting(config(t, log), func(string) error { return errors.New("never") })
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "both have jobs", func() bool { return r.Status().Jobs == jobs.Counts{Dead: 1, Blocked: 1} })
	stop()
	dead := listJobs(t, r)[0]
	require.Equal(t, jobs.SubjectOf(&events[0]), dead.Subject)

	require.NoError(t, change(t, r, jobs.Retry, dead))
	requireStates(t, r, jobs.Waiting, jobs.Waiting)
	marked := listJobs(t, r)[0]
	require.NotEqual(t, dead.Revision, marked.Revision)
	require.ErrorContains(t, change(t, r, jobs.Retry, marked), "already due")

	_, stop = start(t, cfg)
	poll.Until(t, "it has failed again", func() bool { return listJobs(t, r)[0].Attempts == 2 })
	stop()
	require.Equal(t, dead.ID, listJobs(t, r)[0].ID)
	require.NotContains(t, []string{dead.Revision, marked.Revision}, listJobs(t, r)[0].Revision)

	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Retry, []jobs.Job{dead}))
	requireStates(t, r, jobs.Dead, jobs.Blocked)
}

func TestAnAutomaticResendRespectsAPauseThatBeganMeanwhile(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	deadLetterCommand(t, log, commands(t, log)[0], true)
	var derived atomic.Int32
	cfg.ResendAfter = 5 * time.Millisecond
	cfg.React = func(e *event.Recorded) ([]reactors.Command, error) {
		derived.Add(1)
		return crediting("10")(e)
	}
	cfg.CheckPause = func(context.Context) error {
		if derived.Load() > 0 {
			return event.ErrUnavailable
		}

		return nil
	}

	r, _ := start(t, cfg)

	poll.Until(t, "the first resend has ended", func() bool { return derived.Load() > 1 || len(commands(t, log)) > 1 })
	require.Len(t, commands(t, log), 1)
	require.Equal(t, jobs.Counts{Waiting: 1}, r.Status().Jobs)
}
