package pgstore_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

func TestOperatorListsRetriesAndDrops(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	s := session(t, sink)
	now := time.Now()
	b := batch(0, 50)
	b.AddDeadLetters = []runner.DeadLetter{
		{Stream: "a", Offset: 3, Reason: "no", Attempts: 1, DeadLetteredAt: now},
		{Stream: "a", Offset: 7, Reason: "behind", DeadLetteredAt: now},
		{Stream: "b", Offset: 9, Reason: "no", Attempts: 1, DeadLetteredAt: now},
	}
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}

	list := func(sel pgstore.Selection) (out []int64) {
		t.Helper()
		letters, err := store.DeadLetters(t.Context(), sel)
		if err != nil {
			t.Fatal(err)
		}

		for _, p := range letters {
			assert.Equal(t, "words", p.Consumer)
			assert.Equal(t, "order", p.Aggregate)
			assert.EqualValues(t, 3, p.Partition)
			assert.Equal(t, runner.Events, p.Source)

			out = append(out, p.Offset)
		}

		return out
	}
	if diff := cmp.Diff([]int64{3, 7, 9}, list(pgstore.Selection{})); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	if diff := cmp.Diff([]int64{9}, list(pgstore.Selection{Consumer: "words", Stream: "b"})); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	streams, err := store.DeadLetteredStreams(t.Context(), pgstore.Selection{}, 1)
	require.NoError(t, err)
	require.Len(t, streams, 1)
	assert.EqualValues(t, "a", streams[0].Stream)
	assert.EqualValues(t, 2, streams[0].Events)
	assert.Equal(t, "no", streams[0].Reason)
	assert.EqualValues(t, 2, streams[0].All)
	assert.False(t, streams[0].Retry)

	if progress, err := store.Progress(t.Context()); err != nil || len(progress) != 1 ||
		progress[0] != (pgstore.Progress{
			Consumer:      "words",
			Version:       1,
			SchemaVersion: 1,
			State:         "active",
			Aggregate:     "order",
			Source:        runner.Events,
			Partition:     3,
			Next:          50,
		}) {
		t.Errorf("got the progress %+v, %v, want offset 50 in partition 3 of the active version", progress, err)
	}

	if n, err := store.Retry(t.Context(), pgstore.Selection{Consumer: "words", Stream: "b"}); err != nil || n != 1 {
		t.Errorf("retry: %d, %v, want 1 event", n, err)
	}

	if n, err := store.Drop(t.Context(), pgstore.Selection{
		Consumer:  "words",
		Aggregate: "order",
		Stream:    "a",
	}); err != nil || n != 1 {
		t.Errorf("drop: %d, %v, want 1 event", n, err)
	}

	pointers, err := s.DeadLetters(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	type mark struct {
		Offset         int64
		Retry, Dropped bool
	}
	var got []mark
	for _, p := range pointers {
		got = append(got, mark{p.Offset, p.Retry, p.Dropped})
	}

	// The failed event is dropped, and the event behind it is retried.
	if diff := cmp.Diff([]mark{{3, false, true}, {7, true, false}, {9, true, false}}, got); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	if _, err := store.Drop(t.Context(), pgstore.Selection{}); err == nil {
		t.Error("Drop accepted an empty selection, want an error")
	}

	drained := batch(50, 50)
	drained.RemoveDeadLetters = []int64{3, 7}
	if err := s.Apply(t.Context(), drained); err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff([]int64{9}, list(pgstore.Selection{})); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}
