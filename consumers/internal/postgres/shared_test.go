package postgres_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// sharedModels are read models in one store. All use the same statement on a table with the same name, and the table
// records the transaction ID. The statement also evaluates an event's notes as an SQL expression.
type sharedModels struct {
	t        *testing.T
	store    *postgres.Store
	sessions []runner.Session
	next     []int64
}

func newSharedModels(t *testing.T, n int) *sharedModels {
	t.Helper()
	var models []readmodel.ReadModel
	for i := range n {
		name := fmt.Sprint("m", i)
		models = append(models, custom.FromSpec(projection.Spec{
			Name: name, SchemaVersion: 1, SQLViews: map[string]string{name: "seen"},
			Migrations: fstest.MapFS{
				"00001_seen.sql": {
					Data: []byte("-- +goose Up\nCREATE TABLE seen (id text PRIMARY KEY, txn xid8, note text, parent " +
						"text REFERENCES seen);"),
				},
			},
			On: []projection.Handler{projection.On(func(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
				s := q.Queue(
					`INSERT INTO seen VALUES ($1, pg_current_xact_id(), (`+placed.GetNotes()+
						`)::text, nullif($2, ''))`, string(e.Stream), placed.GetCustomer())
				if e.Stream == "explosive" {
					s.Arguments[1] = panickingValue{}
				}
				if e.Stream == "callback" {
					s.Exec(func(pgconn.CommandTag) error { return readmodel.Reject(e, errors.New("no")) })
				}
			})},
		}))
	}

	url := pgtest.URL(t)
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, models...); err != nil {
		t.Fatal(err)
	}

	s := &sharedModels{t: t, next: make([]int64, n)}
	s.store, _ = connect(t, url, words{})
	for _, m := range models {
		sink, err := s.store.Sink(m, 1)
		if err != nil {
			t.Fatal(err)
		}

		s.sessions = append(s.sessions, session(t, sink))
	}

	return s
}

// eventWithNotes returns an OrderPlaced event. Its customer names the parent row.
func eventWithNotes(stream, notes, parent string) event.Recorded {
	e := wordEvent(stream, 1, "")
	e.Body = &orderv1.OrderPlaced{Notes: notes, Customer: parent}
	return e
}

func (s *sharedModels) apply(ctx context.Context, model int, events ...event.Recorded) error {
	err := s.sessions[model].Apply(ctx, batch(s.next[model], s.next[model]+1, events...))
	if err == nil {
		s.next[model]++
	}

	return err
}

// applyConcurrently makes every model apply an event at the same time, and returns their errors. A model without notes
// only moves its checkpoint.
func (s *sharedModels) applyConcurrently(stream string, notes ...string) []error {
	errs := make([]error, len(notes))
	var all errgroup.Group
	for i, note := range notes {
		all.Go(func() error {
			if note == "" {
				errs[i] = s.apply(s.t.Context(), i)
			} else {
				errs[i] = s.apply(s.t.Context(), i, eventWithNotes(stream, note, ""))
			}

			return nil
		})
	}

	_ = all.Wait()
	return errs
}

func TestReadModelsShareATransaction(t *testing.T) {
	t.Parallel()
	s := newSharedModels(t, 3)
	for i := 0; ; i++ { // the scheduler decides whether the batches overlap
		if err := errors.Join(s.applyConcurrently(fmt.Sprint("s", i), "0", "1", "")...); err != nil {
			t.Fatal(err)
		}
		if count(t, s.store, `SELECT count(DISTINCT xmin::text) FROM cqrsflow_meta.checkpoints`) == 1 {
			break
		}
		if i == 100 {
			t.Fatal("the read models never shared a transaction")
		}
	}

	if n := count(t, s.store,
		`SELECT count(*) FROM cqrsflow_views.m0 a JOIN cqrsflow_views.m1 b USING (id, txn) WHERE a.note = '0' AND b.note = '1'`); n == 0 {
		t.Error("the rows are not in their models' own tables, or not from one transaction")
	}
}

// If the batch of one read model fails, only that read model gets the error. The other batches are applied once.
func TestFailureInASharedTransactionAffectsOneModel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		notes string
		is    func(error) bool
	}{
		"data": {
			"1/(random() < 0)::int",
			func(err error) bool { return errors.As(err, new(*readmodel.RejectionError)) },
		},
		"callback": {"1", func(err error) bool { return errors.As(err, new(*readmodel.RejectionError)) }},
		"bug": {
			"no_such_column",
			func(err error) bool { return err != nil && !errors.As(err, new(*readmodel.RejectionError)) },
		},
		"fenced": {"1", func(err error) bool { return errors.Is(err, wire.ErrFenced) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharedModels(t, 2)
			if err := errors.Join(s.applyConcurrently("first", "1", "1")...); err != nil {
				t.Fatal(err)
			}
			if name == "fenced" {
				s.next[1] = 7
			}

			other := make(chan error)
			go func() { other <- s.apply(t.Context(), 0, eventWithNotes("second", "1", "")) }()
			if err := s.apply(t.Context(), 1, eventWithNotes(name, c.notes, "")); !c.is(err) {
				t.Errorf("the failing read model got the wrong kind of error: %v", err)
			}

			if err := <-other; err != nil {
				t.Errorf("the other read model got %v, want no error", err)
			}

			if a, b := count(t, s.store, `SELECT count(*) FROM cqrsflow_views.m0`), count(t, s.store,
				`SELECT count(*) FROM cqrsflow_views.m1`); a != 2 || b != 1 {
				t.Errorf("the read models have %d and %d rows, want 2 and 1", a, b)
			}
		})
	}
}

// While the table of one read model is locked, the other read models continue.
func TestLockedModelDoesNotBlockOthers(t *testing.T) {
	s := newSharedModels(t, 2)
	if err := errors.Join(s.applyConcurrently("first", "1", "1")...); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	lock, err := s.store.Pool().Begin(ctx)
	if err == nil {
		_, err = lock.Exec(ctx, `LOCK cqrsflow_m1_v1.seen`)
	}
	if err != nil {
		t.Fatal(err)
	}

	blocked := make(chan error, 1)
	go func() { blocked <- s.apply(ctx, 1, eventWithNotes("second", "1", "")) }()
	// In a shared transaction, its statement would begin with a comment.
	for i := 0; i < 5 ||
		count(t, s.store,
			`SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database() AND query LIKE 'INSERT%'`) == 0; i++ {
		if err := s.apply(ctx, 0, eventWithNotes(fmt.Sprint("s", i), "1", "")); err != nil {
			t.Fatal(err)
		}
	}

	if len(blocked) > 0 {
		t.Fatalf("Apply returned %v without waiting for the lock", <-blocked)
	}

	if err := errors.Join(lock.Rollback(ctx), <-blocked); err != nil {
		t.Error(err)
	}
}

// The failing event is found even if earlier events of different streams depend on each other.
func TestSearchForTheBadEventKeepsTheOrder(t *testing.T) {
	t.Parallel()
	s := newSharedModels(t, 1)
	events := []event.Recorded{eventWithNotes("a", "1", "")}
	for c := 'b'; c <= 'k'; c++ {
		events = append(events, eventWithNotes(string(c), "1", string(c-1)))
	}

	for bad := range events {
		some := append([]event.Recorded{}, events...)
		some[bad] = eventWithNotes(string(events[bad].Key()), "1", "nobody")
		if p, ok := errors.AsType[*readmodel.RejectionError](s.apply(t.Context(), 0, some...)); !ok ||
			p.Stream != events[bad].Key() {
			t.Errorf("rejected %v, want %s", p, events[bad].Key())
		}
	}
}

// panickingValue is an argument whose encoding panics.
type panickingValue struct{}

func (panickingValue) Value() (driver.Value, error) { panic("a bug") }

func TestArgumentPanics(t *testing.T) {
	t.Parallel()
	s := newSharedModels(t, 1)
	if err := s.apply(t.Context(), 0, eventWithNotes("explosive", "1", "")); !errors.As(err,
		new(*readmodel.RejectionError)) {
		t.Error(err)
	}

	if err := s.apply(t.Context(), 0, eventWithNotes("fine", "1", "")); err != nil {
		t.Error(err)
	}
}
