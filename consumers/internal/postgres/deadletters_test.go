package postgres_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// listJobs returns the jobs of the read model "words", in offset order.
func listJobs(t *testing.T, store *postgres.Store) (all []jobs.Job) {
	t.Helper()
	require.NoError(t, store.EachJob(t.Context(), "words", func(job jobs.Job) { all = append(all, job) }))
	slices.SortFunc(all, func(a, b jobs.Job) int { return cmp.Compare(a.Offset, b.Offset) })
	return all
}

// requireStates checks the states of all jobs, and that the counts agree with them.
func requireStates(t *testing.T, store *postgres.Store, want ...jobs.State) {
	t.Helper()
	var states []jobs.State
	var listed jobs.Counts
	for _, job := range listJobs(t, store) {
		states = append(states, job.State)
		listed.Include(job.State)
	}

	require.Equal(t, want, states)
	counts, err := store.CountJobs(t.Context())
	require.NoError(t, err)
	require.Equal(t, listed, counts["words"])
}

// withDeadLetters returns a store in which one stream has two dead letters, and another stream has one.
func withDeadLetters(t *testing.T) (*postgres.Store, runner.Session) {
	t.Helper()
	store, sink := open(t, words{})
	s := session(t, sink)
	now := time.Now()
	b := batch(0, 50)
	b.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "a", Offset: 3, Reason: "no", Attempts: 1, DeadLetteredAt: now},
		{Stream: "a", Offset: 7, Reason: "behind", DeadLetteredAt: now},
		{Stream: "b", Offset: 9, Reason: "no", Attempts: 1, DeadLetteredAt: now},
	}
	require.NoError(t, s.Apply(t.Context(), b))
	return store, s
}

func TestDeadLettersAreListedAsJobs(t *testing.T) {
	t.Parallel()
	store, _ := withDeadLetters(t)

	requireStates(t, store, jobs.Dead, jobs.Blocked, jobs.Dead)
	first := listJobs(t, store)[0]
	assert.Equal(t, "no", first.Error)
	assert.Equal(t,
		jobs.Subject{Input: first.Input, Source: jobs.SourceEvents, Log: "order", Stream: "a", Partition: 3, Offset: 3},
		first.Subject)

	progress, err := store.Progress(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []postgres.Progress{{
		Consumer: "words", Version: 1, SchemaVersion: 1, State: "active",
		Aggregate: "order", Source: readmodel.Events, Partition: 3, Next: 50,
	}}, progress)
}

func TestARetryAppliesToOneRevision(t *testing.T) {
	t.Parallel()
	store, s := withDeadLetters(t)
	dead := listJobs(t, store)[:1]

	require.NoError(t, store.ChangeJobs(t.Context(), jobs.Retry, dead))
	requireStates(t, store, jobs.Waiting, jobs.Waiting, jobs.Dead)
	assert.NotEqual(t, dead[0].Revision, listJobs(t, store)[0].Revision)

	failed := batch(50, 50)
	failed.IsRetry = true
	failed.AddDeadLetters = []readmodel.DeadLetter{{Stream: "a", Offset: 3, Attempts: 2, DeadLetteredAt: time.Now()}}
	require.NoError(t, s.Apply(t.Context(), failed))
	require.NoError(t, store.ChangeJobs(t.Context(), jobs.Retry, dead))
	requireStates(t, store, jobs.Dead, jobs.Blocked, jobs.Dead)
	assert.Equal(t, dead[0].ID, listJobs(t, store)[0].ID)
}

func TestARepeatedDropTouchesNoOtherJob(t *testing.T) {
	t.Parallel()
	store, s := withDeadLetters(t)
	dead := listJobs(t, store)[:1]
	for range 2 {
		require.NoError(t, store.ChangeJobs(t.Context(), jobs.Drop, dead))
		requireStates(t, store, jobs.Dropped, jobs.Waiting, jobs.Dead)
	}

	letters, err := s.DeadLetters(t.Context())
	require.NoError(t, err)
	assert.True(t, letters[0].Dropped, "the runner must permit the gap")

	drained := batch(50, 50)
	drained.RemoveDeadLetters = []int64{3, 7}
	require.NoError(t, s.Apply(t.Context(), drained))
	requireStates(t, store, jobs.Dropped, jobs.Dead)
	assert.Equal(t, dead[0].ID, listJobs(t, store)[0].ID)
}

func TestAJobOfAFormerLogNamesNoOtherEvent(t *testing.T) {
	t.Parallel()
	store, _ := withDeadLetters(t)
	former := listJobs(t, store)
	_, err := store.Pool().Exec(t.Context(), `UPDATE {meta}.checkpoints SET topic_id = gen_random_uuid()`)
	require.NoError(t, err)

	require.NoError(t, store.ChangeJobs(t.Context(), jobs.Drop, former))

	requireStates(t, store, jobs.Dead, jobs.Blocked, jobs.Dead)
	assert.NotEqual(t, former[0].ID, listJobs(t, store)[0].ID)
}
