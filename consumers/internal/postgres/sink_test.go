package postgres_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestChangesAndCheckpointCommitTogether(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	s := session(t, sink)
	if c, found := s.Checkpoint(); found {
		t.Fatalf("a new partition has the checkpoint %+v", c)
	}

	b := batch(0, 5, wordEvent("a", 1, "one"), wordEvent("b", 1, "uno"))
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}

	if err := s.Apply(t.Context(), batch(5, 9, wordEvent("a", 2, "two"))); err != nil {
		t.Fatal(err)
	}

	got, found := session(t, sink).Checkpoint()
	want := readmodel.Checkpoint{TopicID: [16]byte{7}, Next: 9, CommandOffset: 8}
	if diff := cmp.Diff(want, got); diff != "" || !found {
		t.Errorf("found %v: %s", found, diff)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != 3 {
		t.Errorf("%d rows, want 3", n)
	}
}

// durable is a read model whose batches must not be applied again.
type durable struct{ words }

func (durable) Durable() bool { return true }

// A batch that does not move the checkpoint also waits, because the checkpoint would not show that it was undone.
func TestOnlyDurableBatchesWaitForTheDisk(t *testing.T) {
	t.Parallel()
	var setting string
	m := words{before: func(ctx context.Context, tx pgx.Tx, _ *readmodel.Batch) error {
		return tx.QueryRow(ctx, "SHOW synchronous_commit").Scan(&setting)
	}}
	for parameter, want := range map[string][3]string{
		"":                          {"off", "on", "on"},
		"&synchronous_commit=local": {"local", "local", "local"},
	} {
		url := pgtest.URL(t)
		if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, m); err != nil {
			t.Fatal(err)
		}

		store, _ := connect(t, url+parameter, m)
		var got [3]string
		for i, model := range []readmodel.ReadModel{m, durable{m}, m} {
			sink, err := store.Sink(model, 1)
			if err != nil {
				t.Fatal(err)
			}

			if err := session(t, sink).Apply(t.Context(),
				batch(int64(i), min(int64(i+1), 2), wordEvent("a", event.Version(i+1), "one"))); err != nil {
				t.Fatal(err)
			}

			got[i] = setting
		}

		if got != want {
			t.Errorf("with %q, transactions commit with %v, want %v", parameter, got, want)
		}
	}
}

func TestBatchOfAFencedSessionChangesNothing(t *testing.T) {
	t.Parallel()
	for _, first := range []bool{true, false} {
		store, sink := open(t, words{})
		at := int64(0)
		if !first {
			if err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("z", 1, "zero"))); err != nil {
				t.Fatal(err)
			}

			at = 5
		}

		zombie := session(t, sink)
		owner := session(t, sink)
		if err := owner.Apply(t.Context(), batch(at, at+3, wordEvent("a", 1, "one"))); err != nil {
			t.Fatal(err)
		}

		before := count(t, store, "SELECT count(*) FROM cqrsflow_views.words")
		err := zombie.Apply(t.Context(), batch(at, at+2, wordEvent("b", 1, "one")))
		if !errors.Is(err, wire.ErrFenced) {
			t.Errorf("first batch %v: %v, want fenced", first, err)
		}

		if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != before {
			t.Errorf("the zombie left %d rows", n-before)
		}
	}
}

func TestRetryOfAFencedSessionChangesNothing(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	s := session(t, sink)
	b := batch(0, 5)
	b.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "a", Offset: 3, Reason: "bad\x00", Attempts: 1, DeadLetteredAt: time.Now()},
	}
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}

	zombie := session(t, sink)
	drain := batch(5, 5, wordEvent("a", 1, "one"))
	drain.RemoveDeadLetters = []int64{3}
	if err := s.Apply(t.Context(), drain); err != nil {
		t.Fatal(err)
	}

	again := batch(5, 5, wordEvent("a", 2, "one"))
	again.RemoveDeadLetters = []int64{3}
	if err := zombie.Apply(t.Context(), again); !errors.Is(err, wire.ErrFenced) {
		t.Errorf("%v, want fenced", err)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != 1 {
		t.Errorf("%d rows, want 1", n)
	}
}

func TestAFailedRetryDoesNotUndoADrop(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	s := session(t, sink)
	first := batch(0, 5)
	first.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "dropped", Offset: 3, Attempts: 1},
		{Stream: "kept", Offset: 4, Attempts: 1},
	}
	require.NoError(t, s.Apply(t.Context(), first))
	require.NoError(t, store.ChangeJobs(t.Context(), jobs.Drop, listJobs(t, store)[:1]))
	retry := batch(5, 5)
	retry.IsRetry = true
	retry.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "dropped", Offset: 3, Attempts: 2},
		{Stream: "kept", Offset: 4, Attempts: 2},
	}

	require.NoError(t, s.Apply(t.Context(), retry))

	requireStates(t, store, jobs.Dropped, jobs.Dead)
	require.Equal(t, 2, listJobs(t, store)[1].Attempts)
}

func TestDeadLettersAreStoredWithTheBatch(t *testing.T) {
	t.Parallel()
	_, sink := open(t, words{})
	s := session(t, sink)
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	b := batch(0, 5)
	b.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "a", Offset: 3, Reason: "no", Attempts: 1, DeadLetteredAt: at},
		{Stream: "a", Offset: 4, Reason: "behind", DeadLetteredAt: at, Retry: true},
	}
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}

	again := batch(5, 5)
	again.AddDeadLetters = []readmodel.DeadLetter{
		{Stream: "a", Offset: 3, Reason: "still no", Attempts: 2, DeadLetteredAt: at},
	}
	again.RemoveDeadLetters = []int64{4}
	if err := s.Apply(t.Context(), again); err != nil {
		t.Fatal(err)
	}

	got, err := session(t, sink).DeadLetters(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	want := []readmodel.DeadLetter{{Stream: "a", Offset: 3, Reason: "still no", Attempts: 2, DeadLetteredAt: at}}
	if diff := cmp.Diff(want, got, cmpopts.EquateApproxTime(0)); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}
}

func TestTheEventWithRejectedDataIsFound(t *testing.T) {
	t.Parallel()
	for _, word := range []string{"bad", "panic", "reject", "nul\x00"} {
		t.Run(strings.TrimRight(word, "\x00"), func(t *testing.T) {
			store, sink := open(t, words{})
			s := session(t, sink)
			b := batch(0, 50)
			for _, stream := range []string{"a", "b", "c", "d", "e"} {
				for v := range event.Version(4) {
					text := "fine"
					if stream == "d" && v == 2 {
						text = word
					}

					b.Events = append(b.Events, wordEvent(stream, v+1, text))
				}
			}

			err := s.Apply(t.Context(), b)
			var p *readmodel.RejectionError
			if !errors.As(err, &p) {
				t.Fatalf("got %v, want a *RejectionError", err)
			}
			if p.Stream != "d" || p.Offset != 300+int64('d') {
				t.Errorf("rejected the event of %s at offset %d, want version 3 of stream d", p.Stream, p.Offset)
			}

			if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != 0 {
				t.Errorf("%d rows were left behind", n)
			}

			if n := count(t, store, "SELECT count(*) FROM cqrsflow_meta.checkpoints"); n != 0 {
				t.Error("the checkpoint moved")
			}
		})
	}
}

func TestConflictsRepeatTheWholeBatch(t *testing.T) {
	t.Parallel()
	var attempts atomic.Int32
	m := words{before: func(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
		switch attempts.Add(1) {
		case 1:
			return &pgconn.PgError{Code: "40P01"}
		case 2:
			return &pgconn.PgError{Code: "40001"}
		}

		return nil
	}}
	store, sink := open(t, m)
	if err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("a", 1, "one"))); err != nil {
		t.Fatal(err)
	}
	if attempts.Load() != 3 || count(t, store, "SELECT count(*) FROM cqrsflow_views.words") != 1 {
		t.Errorf("got %d attempts, want 3 attempts and 1 row", attempts.Load())
	}
}

func TestServerFailuresAreUnavailableAndNotRejections(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"53100", "57P01", "08006", "55P03", "25006"} {
		m := words{before: func(context.Context, pgx.Tx, *readmodel.Batch) error { return &pgconn.PgError{Code: code} }}
		_, sink := open(t, m)
		err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("a", 1, "one")))
		if !errors.Is(err, event.ErrUnavailable) {
			t.Errorf("%s: %v, want ErrUnavailable", code, err)
		}
	}

	m := words{before: func(context.Context, pgx.Tx, *readmodel.Batch) error { return &pgconn.PgError{Code: "42P01"} }}
	_, sink := open(t, m)
	err := session(t, sink).Apply(t.Context(), batch(0, 5, wordEvent("a", 1, "one")))
	var p *readmodel.RejectionError
	if err == nil || errors.As(err, &p) {
		t.Errorf("a missing table: got %v, want an error that is not a rejection", err)
	}
}

func TestConnectionKilledInTheMiddleIsUnavailable(t *testing.T) {
	t.Parallel()
	var once atomic.Bool
	m := words{before: func(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
		if !once.Swap(true) {
			_, _ = tx.Exec(ctx, "SELECT pg_terminate_backend(pg_backend_pid())")
		}

		return nil
	}}
	store, sink := open(t, m)
	s := session(t, sink)
	b := batch(0, 5, wordEvent("a", 1, "one"))
	if err := s.Apply(t.Context(), b); !errors.Is(err, event.ErrUnavailable) {
		t.Fatalf("%v, want unavailable", err)
	}

	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatalf("the second attempt: %v", err)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != 1 {
		t.Errorf("got %d rows, want 1", n)
	}
}

func TestAbandonedBatchEndsWithItsContext(t *testing.T) {
	t.Parallel()
	entered := make(chan struct{})
	m := words{before: func(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
		close(entered)
		_, err := tx.Exec(ctx, "SELECT pg_sleep(60)")
		return err
	}}
	store, sink := open(t, m)
	s := session(t, sink)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Apply(ctx, batch(0, 5, wordEvent("a", 1, "one"))) }()
	<-entered
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_meta.checkpoints"); n != 0 {
		t.Error("an abandoned batch moved the checkpoint")
	}
}

func TestReadersAreNotifiedAfterTheCommit(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	conn, err := store.Pool().Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if _, err := conn.Exec(t.Context(), "LISTEN "+readstore.Channel); err != nil {
		t.Fatal(err)
	}

	s := session(t, sink)
	for i := range int64(3) {
		if err := s.Apply(t.Context(), batch(i, i+1, wordEvent("a", event.Version(i+1), "one"))); err != nil {
			t.Fatal(err)
		}

		wait, stop := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := conn.Conn().WaitForNotification(wait)
		stop()
		if err != nil {
			t.Fatal(err)
		}

		if got := count(t, store, "SELECT next_offset FROM cqrsflow_meta.checkpoints"); int64(got) <= i {
			t.Errorf("the notification arrived before the commit, at checkpoint %d", got)
		}
	}

	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestDeadLettersOfALostDatabaseAreUnavailable(t *testing.T) {
	t.Parallel()
	store, _ := open(t, words{})
	if _, err := store.Pool().Exec(t.Context(), `DROP SCHEMA {meta} CASCADE`); err != nil {
		t.Fatal(err)
	}

	if err := store.EachJob(t.Context(), "words", func(jobs.Job) {}); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("got %v, want an error that wraps event.ErrUnavailable", err)
	}
}

func TestAVersionWithoutItsViewsNeedsToBeRestored(t *testing.T) {
	t.Parallel()
	store, _ := open(t, words{})
	versions, err := store.Versions(words{})
	if err != nil {
		t.Fatal(err)
	}

	hasStorage := func() bool {
		listed, err := versions.Versions(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		return listed[0].StorageID != ""
	}

	if _, err := store.Pool().Exec(t.Context(), `DROP VIEW {views}.words`); err != nil {
		t.Fatal(err)
	}
	if hasStorage() {
		t.Error("the version has a storage ID, although its view is missing")
	}

	if err := versions.Restore(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !hasStorage() {
		t.Error("the restored version has no storage ID")
	}
}
