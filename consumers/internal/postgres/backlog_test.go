package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const backlogTables = `-- +goose Up
CREATE TABLE backlog (
	id text PRIMARY KEY,
	note text CHECK (note <> 'check'),
	parent text REFERENCES backlog DEFERRABLE INITIALLY DEFERRED
);`

// backlog is a projection that counts the calls of its handler. Each call queues one statement. The notes of an
// OrderPlaced select how it fails, and its customer is the parent row.
type backlog struct {
	store *postgres.Store
	model readmodel.ReadModel
	calls atomic.Int64
}

func newBacklog(t *testing.T, parallel bool) *backlog {
	t.Helper()
	b := &backlog{}
	b.model = custom.FromSpec(projection.Spec{
		Name: "backlog", SchemaVersion: 1, Parallel: parallel,
		Migrations: fstest.MapFS{"00001_backlog.sql": {Data: []byte(backlogTables)}},
		On:         []projection.Handler{projection.On(b.handle)},
	})

	cfg := postgres.Config{URL: pgtest.URL(t), Logger: slog.New(slog.DiscardHandler)}
	if err := postgres.Migrate(t.Context(), cfg, b.model); err != nil {
		t.Fatal(err)
	}

	store, err := postgres.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	b.store = store
	return b
}

func (b *backlog) handle(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
	b.calls.Add(1)
	var note any = placed.GetNotes()
	parent := placed.GetCustomer()
	switch placed.GetNotes() {
	case "panic":
		panic("a bug")
	case "deferred":
		parent = "missing"
	case "argument":
		note = panickingValue{}
	}

	q.Queue(`INSERT INTO backlog VALUES ($1, $2, nullif($3, ''))`, e.ID(), note, parent)
}

// run runs the projection until stop is called.
func (b *backlog) run(t *testing.T, log *logtest.Log) (stop func()) {
	t.Helper()
	cfg, err := runner.ConfigOf(readmodel.Projection{Model: b.model}, runner.Config{
		Client: log.Client(), Aggregates: logtest.Types(t, "order"),
		DeadLetterPollInterval: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)

	cfg.Version = 1
	cfg.Sink, err = b.store.Sink(b.model, 1)
	require.NoError(t, err)
	r, err := runner.New(cfg)
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func (b *backlog) rows(t *testing.T) int {
	return count(t, b.store, `SELECT count(*) FROM cqrsflow_views.backlog`)
}

func (b *backlog) deadLetters(t *testing.T, attempts int) int {
	return count(t, b.store, `SELECT count(*) FROM cqrsflow_meta.dead_letters WHERE attempts = $1`, attempts)
}

// expectLinear checks the handler's calls since the last check.
func (b *backlog) expectLinear(t *testing.T, events int) {
	t.Helper()
	const perEvent = 25
	calls := int(b.calls.Swap(0))
	t.Logf("%d calls for %d events", calls, events)
	if calls > perEvent*events {
		t.Errorf("the handler was called %d times for %d events, want at most %d", calls, events, perEvent*events)
	}
}

// placeOrders appends one event to each of n streams. Every nth event has the notes fault.
func placeOrders(t *testing.T, log *logtest.Log, n, nth int, fault string) {
	commands := make([]logtest.Command, n)
	for i := range commands {
		placed := &orderv1.OrderPlaced{}
		if (i+1)%nth == 0 {
			placed.Notes = fault
		}

		commands[i] = logtest.One(fmt.Sprint("o-", i), placed)
	}

	log.Append(t, "order", commands...)
}

func TestDeadLettersInABacklogHaveLinearCost(t *testing.T) {
	for _, tc := range []struct {
		name        string
		parallel    bool
		events, nth int
		fault       string
	}{
		{"ordered", false, 400, 20, "check"},
		{"parallel", true, 300, 10, "check"},
		{"panics", false, 400, 20, "panic"},
		{"deferred constraint", false, 400, 20, "deferred"},
		{"all events bad", false, 80, 1, "check"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			log := logtest.New(t, 3, "order")
			placeOrders(t, log, tc.events, tc.nth, tc.fault)
			bad := tc.events / tc.nth
			b := newBacklog(t, tc.parallel)

			b.run(t, log)
			poll.Until(t, "every event is applied or dead-lettered", func() bool {
				return b.deadLetters(t, 1) == bad && b.rows(t) == tc.events-bad
			})
			b.expectLinear(t, tc.events)
		})
	}
}

func TestRetryOfDeadLettersHasLinearCost(t *testing.T) {
	const events = 80
	log := logtest.New(t, 2, "order")
	placeOrders(t, log, events, 1, "check")
	b := newBacklog(t, false)
	b.run(t, log)
	poll.Until(t, "every event is dead-lettered", func() bool { return b.deadLetters(t, 1) == events })
	b.calls.Store(0)

	var dead []jobs.Job
	require.NoError(t, b.store.EachJob(t.Context(), "backlog", func(job jobs.Job) { dead = append(dead, job) }))
	require.NoError(t, b.store.ChangeJobs(t.Context(), jobs.Retry, dead))

	poll.Until(t, "every event is dead-lettered again", func() bool { return b.deadLetters(t, 2) == events })
	b.expectLinear(t, events)
}

func TestSearchForTheBadEvent(t *testing.T) {
	t.Parallel()
	b := newBacklog(t, false)
	sink, err := b.store.Sink(b.model, 1)
	if err != nil {
		t.Fatal(err)
	}

	// commands returns n events, each of its own stream and command.
	commands := func(n int) []event.Recorded {
		events := make([]event.Recorded, n)
		for i := range events {
			events[i] = eventWithNotes(fmt.Sprint("s", i), "", "")
			events[i].Offset = int64(i)
			events[i].CommandOffset = int64(i)
		}

		return events
	}
	expectRejected := func(t *testing.T, events []event.Recorded, want int64) {
		t.Helper()
		rejected := runner.Rejections(session(t, sink).Apply(t.Context(), batch(0, 1, events...)))
		if len(rejected) != 1 || rejected[0].Offset != want {
			t.Errorf("rejected %v, want the event at offset %d", rejected, want)
		}
	}

	t.Run("the last of many", func(t *testing.T) {
		events := commands(1000)
		events[999].Body = &orderv1.OrderPlaced{Notes: "check"}
		expectRejected(t, events, 999)
		if calls := b.calls.Load(); calls > 4000 {
			t.Errorf("the handler was called %d times for 1000 events, want at most 4000", calls)
		}
	})
	t.Run("a deferred constraint that holds at the end of a command", func(t *testing.T) {
		events := commands(6)
		events[0].Body = &orderv1.OrderPlaced{Customer: events[1].ID()}
		events[1].CommandOffset = events[0].CommandOffset
		events[2].Body = &orderv1.OrderPlaced{Customer: events[3].ID()}
		events[3].CommandOffset = events[2].CommandOffset
		events[5].Body = &orderv1.OrderPlaced{Notes: "deferred"}
		expectRejected(t, events, 5)
	})
	t.Run("a panic that breaks the connection", func(t *testing.T) {
		events := commands(20)
		events[12].Body = &orderv1.OrderPlaced{Notes: "argument"}
		expectRejected(t, events, 12)
	})
}
