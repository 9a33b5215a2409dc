package pgstore_test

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

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// sharers are read models in one store. All have the same statement for a table with the same name, which records the
// transaction. An event's notes are an SQL expression that is evaluated, too.
type sharers struct {
	t        *testing.T
	store    *pgstore.Store
	sessions []runner.Session
	next     []int64
}

func newSharers(t *testing.T, n int) *sharers {
	t.Helper()
	var models []pgmodel.ReadModel
	for i := range n {
		name := fmt.Sprint("m", i)
		models = append(models, pgmodel.FromSpec(postgres.Spec{
			Name: name, SchemaVersion: 1, Views: map[string]string{name: "seen"},
			Migrations: fstest.MapFS{
				"00001_seen.sql": {
					Data: []byte("-- +goose Up\nCREATE TABLE seen (id text PRIMARY KEY, txn xid8, note text, parent " +
						"text REFERENCES seen);"),
				},
			},
			On: []postgres.Handler{postgres.On(func(q *pgx.Batch, e *event.Recorded, placed *orderv1.OrderPlaced) {
				s := q.Queue(
					`INSERT INTO seen VALUES ($1, pg_current_xact_id(), (`+placed.GetNotes()+
						`)::text, nullif($2, ''))`, string(e.Stream), placed.GetCustomer())
				if e.Stream == "explosive" {
					s.Arguments[1] = explosive{}
				}
				if e.Stream == "callback" {
					s.Exec(func(pgconn.CommandTag) error { return runner.Reject(e, errors.New("no")) })
				}
			})},
		}))
	}

	url := pgtest.URL(t)
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: url}, models...); err != nil {
		t.Fatal(err)
	}

	s := &sharers{t: t, next: make([]int64, n)}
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

func noted(stream, notes, parent string) event.Recorded {
	e := ev(stream, 1, "")
	e.Body = &orderv1.OrderPlaced{Notes: notes, Customer: parent}
	return e
}

func (s *sharers) apply(ctx context.Context, model int, events ...event.Recorded) error {
	err := s.sessions[model].Apply(ctx, batch(s.next[model], s.next[model]+1, events...))
	if err == nil {
		s.next[model]++
	}

	return err
}

// together lets every model apply an event at the same time, and returns their errors. A model without notes only moves
// its checkpoint.
func (s *sharers) together(stream string, notes ...string) []error {
	errs := make([]error, len(notes))
	var all errgroup.Group
	for i, note := range notes {
		all.Go(func() error {
			if note == "" {
				errs[i] = s.apply(s.t.Context(), i)
			} else {
				errs[i] = s.apply(s.t.Context(), i, noted(stream, note, ""))
			}

			return nil
		})
	}

	_ = all.Wait()
	return errs
}

func TestReadModelsShareATransaction(t *testing.T) {
	s := newSharers(t, 3)
	for i := 0; ; i++ { // it depends on the scheduler whether they meet
		if err := errors.Join(s.together(fmt.Sprint("s", i), "0", "1", "")...); err != nil {
			t.Fatal(err)
		}
		if count(t, s.store, `SELECT count(DISTINCT xmin::text) FROM cqrsflow_meta.checkpoints`) == 1 {
			break
		}
		if i == 100 {
			t.Fatal("they never share one")
		}
	}

	if n := count(t, s.store,
		`SELECT count(*) FROM cqrsflow_views.m0 a JOIN cqrsflow_views.m1 b USING (id, txn) WHERE a.note = '0' AND b.note = '1'`); n == 0 {
		t.Error("the rows are not in their models' own tables, or not from one transaction")
	}
}

// Whatever is wrong with one read model's batch, those of the others are applied, once, and it gets its own error.
func TestOneSharerFails(t *testing.T) {
	for name, c := range map[string]struct {
		notes string
		is    func(error) bool
	}{
		"data": {
			"1/(random() < 0)::int",
			func(err error) bool { return errors.As(err, new(*runner.RejectionError)) },
		},
		"callback": {"1", func(err error) bool { return errors.As(err, new(*runner.RejectionError)) }},
		"bug": {
			"no_such_column",
			func(err error) bool { return err != nil && !errors.As(err, new(*runner.RejectionError)) },
		},
		"fenced": {"1", func(err error) bool { return errors.Is(err, event.ErrFenced) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSharers(t, 2)
			if err := errors.Join(s.together("first", "1", "1")...); err != nil {
				t.Fatal(err)
			}
			if name == "fenced" {
				s.next[1] = 7
			}

			other := make(chan error)
			go func() { other <- s.apply(t.Context(), 0, noted("second", "1", "")) }()
			if err := s.apply(t.Context(), 1, noted(name, c.notes, "")); !c.is(err) {
				t.Errorf("its error is %v", err)
			}

			if err := <-other; err != nil {
				t.Errorf("the other one's error is %v", err)
			}

			if a, b := count(t, s.store, `SELECT count(*) FROM cqrsflow_views.m0`), count(t, s.store,
				`SELECT count(*) FROM cqrsflow_views.m1`); a != 2 || b != 1 {
				t.Errorf("they have %d and %d rows", a, b)
			}
		})
	}
}

// While somebody has locked the table of one read model, the others go on.
func TestBlockedSharerDoesNotBlockOthers(t *testing.T) {
	s := newSharers(t, 2)
	if err := errors.Join(s.together("first", "1", "1")...); err != nil {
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
	go func() { blocked <- s.apply(ctx, 1, noted("second", "1", "")) }()
	// In a shared transaction, its statement would begin with a comment.
	for i := 0; i < 5 ||
		count(t, s.store,
			`SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database() AND query LIKE 'INSERT%'`) == 0; i++ {
		if err := s.apply(ctx, 0, noted(fmt.Sprint("s", i), "1", "")); err != nil {
			t.Fatal(err)
		}
	}

	if len(blocked) > 0 {
		t.Fatalf("it has not waited: %v", <-blocked)
	}

	if err := errors.Join(lock.Rollback(ctx), <-blocked); err != nil {
		t.Error(err)
	}
}

// The event at fault is found even if those before it depend on each other, across streams.
func TestBlameKeepsTheOrder(t *testing.T) {
	s := newSharers(t, 1)
	events := []event.Recorded{noted("a", "1", "")}
	for c := 'b'; c <= 'k'; c++ {
		events = append(events, noted(string(c), "1", string(c-1)))
	}

	for bad := range events {
		some := append([]event.Recorded{}, events...)
		some[bad] = noted(string(events[bad].Key()), "1", "nobody")
		if p, ok := errors.AsType[*runner.RejectionError](s.apply(t.Context(), 0, some...)); !ok ||
			p.Stream != events[bad].Key() {
			t.Errorf("blamed %v, want %s", p, events[bad].Key())
		}
	}
}

// explosive is an argument that cannot be encoded.
type explosive struct{}

func (explosive) Value() (driver.Value, error) { panic("a bug") }

func TestArgumentPanics(t *testing.T) {
	s := newSharers(t, 1)
	if err := s.apply(t.Context(), 0, noted("explosive", "1", "")); !errors.As(err, new(*runner.RejectionError)) {
		t.Error(err)
	}

	if err := s.apply(t.Context(), 0, noted("fine", "1", "")); err != nil {
		t.Error(err)
	}
}
