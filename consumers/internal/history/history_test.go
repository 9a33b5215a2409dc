//go:build integration || full

package history_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// openMigratedStore returns a store on a new database that contains the history tables.
func openMigratedStore(t *testing.T) *postgres.Store {
	t.Helper()
	url := pgtest.URL(t)
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url},
		enginetest.Models(history.Projection())...); err != nil {
		t.Fatal(err)
	}

	store, err := postgres.Open(t.Context(), postgres.Config{URL: url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// project runs the history projection until it has stored its checkpoints.
func project(t *testing.T, log *logtest.Log, store *postgres.Store) {
	t.Helper()
	r, err := enginetest.NewRunner(store, history.Projection(), 1, runner.Config{
		Client:     log.Client(),
		Aggregates: logtest.Types(t, "order", "customer"),
		Logger:     slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	poll.Until(t, "history is ready", func() bool { ok, _ := r.Ready(); return ok })
	// Ready does not wait for these checkpoints. If outcomes leave nothing to store, their checkpoint is written later.
	poll.Until(t, "the checkpoints of events and of outcomes are stored", func() bool {
		return count(t, store, "SELECT count(DISTINCT source) FROM cqrsflow_meta.checkpoints") == 2
	})
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func count(t *testing.T, store *postgres.Store, sql string) (n int) {
	t.Helper()
	if err := store.Pool().QueryRow(t.Context(), sql).Scan(&n); err != nil {
		t.Fatal(err)
	}

	return n
}

func TestEventsAndOutcomesAreStoredUnchanged(t *testing.T) {
	log := logtest.New(t, 2, "order", "customer")
	store := openMigratedStore(t)
	one := logtest.One("o-1", &orderv1.OrderPlaced{Customer: "c-1"}, &orderv1.OrderShipped{})
	one.Outcome = "cmd-1"
	one.At = time.Date(1997, 1, 2, 0, 0, 0, 0, time.UTC)
	unheard := logtest.Raw("o-1", "order.v9.Unheard", []byte{0, 1, 0xff})
	unheard.Outcome = "cmd-2"
	want := log.Append(t, "order", one, unheard)
	log.Append(t, "customer", logtest.Raw("c-1", "customer.v1.PurchaseRecorded", nil))
	project(t, log, store)
	project(t, log, store) // a second run starts at the checkpoints and adds nothing

	r, _ := store.Pool().Query(t.Context(),
		`SELECT aggregate, stream, version, type, time, recorded_time, content_type, data, coalesce(causation_id, ''),
		command_offset, last_of_command, partition, event_offset FROM cqrsflow_views.history_events WHERE aggregate = 'order' ORDER BY version`)
	got, err := pgx.CollectRows(r, func(row pgx.CollectableRow) (event.Envelope, error) {
		var e event.Envelope
		err := row.Scan(&e.Aggregate, &e.Stream, &e.Version, &e.Type, &e.Time, &e.RecordedTime, &e.ContentType,
			&e.Data, &e.CausationID,
			&e.CommandOffset, &e.LastOfCommand, &e.Partition, &e.Offset)
		e.Time, e.RecordedTime = e.Time.UTC(), e.RecordedTime.UTC()
		return e, err
	})
	if err != nil {
		t.Fatal(err)
	}

	for i := range want {
		if want[i].Data == nil {
			want[i].Data = []byte{}
		}
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	if n := count(t, store,
		"SELECT count(*) FROM cqrsflow_views.history_events WHERE aggregate = 'customer' AND length(data) = 0"); n !=
		1 {
		t.Errorf("got %d events of customers, want 1", n)
	}

	if n := count(t, store,
		`SELECT count(*) FROM cqrsflow_views.history_outcomes WHERE stream = 'o-1' AND command_id = 'cmd-1' AND kind = 1 AND version = 2
		AND events = '[{"type": "order.v1.OrderPlaced", "sequence": 1}, {"type": "order.v1.OrderShipped", "sequence": 2}]'
		AND fields IS NULL AND code IS NULL AND position LIKE 'order/%@0' AND NOT replayed`); n != 1 {
		t.Errorf("%d rows match the written outcome, want 1", n)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.history_outcomes"); n != 2 {
		t.Errorf("%d outcomes, want 2", n)
	}
}

func TestRepeatedOrSkippedVersionIsCorrupt(t *testing.T) {
	store := openMigratedStore(t)
	sink, err := store.Sink(history.Model{}, 1)
	if err != nil {
		t.Fatal(err)
	}

	part := readmodel.Partition{Aggregate: "order", Source: readmodel.Events}
	s, err := sink.Open(t.Context(), part)
	if err != nil {
		t.Fatal(err)
	}

	batch := func(from int64, versions ...event.Version) *readmodel.Batch {
		b := &readmodel.Batch{
			Partition: part, From: readmodel.Checkpoint{Next: from},
			To: readmodel.Checkpoint{Next: from + 1},
		}
		for _, v := range versions {
			b.Events = append(b.Events, event.Recorded{
				Envelope: event.Envelope{
					Aggregate: "order", Stream: "o", Version: v, Type: "t",
					Time: logtest.Epoch, RecordedTime: logtest.Epoch,
				},
			})
		}

		return b
	}
	if err := s.Apply(t.Context(), batch(0, 1, 2)); err != nil {
		t.Fatal(err)
	}

	if err := s.Apply(t.Context(), batch(1, 2)); !errors.Is(err, event.ErrCorrupt) {
		t.Errorf("a repeated version: %v, want ErrCorrupt", err)
	}

	if err := s.Apply(t.Context(), batch(1, 3, 5)); !errors.Is(err, event.ErrCorrupt) {
		t.Errorf("a version left out: %v, want ErrCorrupt", err)
	}

	if err := s.Apply(t.Context(), batch(1, 3)); err != nil {
		t.Errorf("the next version: %v, want no error", err)
	}
}

func TestInvalidTextInHeadersIsReplaced(t *testing.T) {
	store := openMigratedStore(t)
	sink, err := store.Sink(history.Model{}, 1)
	if err != nil {
		t.Fatal(err)
	}

	part := readmodel.Partition{Aggregate: "order", Source: readmodel.Outcomes}
	s, err := sink.Open(t.Context(), part)
	if err != nil {
		t.Fatal(err)
	}

	b := &readmodel.Batch{
		Partition: part,
		To:        readmodel.Checkpoint{Next: 1},
		Outcomes: []wire.Outcome{{
			Aggregate:     "order",
			Stream:        "o",
			CommandID:     "c",
			Kind:          event.Invalid,
			Code:          "invalid_command",
			Message:       "a\x00b\xff",
			CorrelationID: "\xff\x00",
			RecordedTime:  logtest.Epoch,
			Fields:        []event.FieldError{{Field: "notes", Message: "\x00"}},
		}},
	}
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}

	if n := count(t, store,
		`SELECT count(*) FROM cqrsflow_views.history_outcomes WHERE message = 'a�b�' AND fields->0->>'message' = '�'`); n != 1 {
		t.Errorf("got %d rows, want 1", n)
	}
}
