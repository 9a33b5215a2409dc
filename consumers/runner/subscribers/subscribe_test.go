package subscribers_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/runner/subscribers"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/event"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// recorder is a subscriber's handler that records the events that it has handled.
type recorder struct {
	mu      sync.Mutex
	handled []string
	// fails returns the error for a stream's event, if there is one.
	fails func(id string) error
	// hangs is called first, if it is set.
	hangs   func(ctx context.Context, id string) error
	timeout time.Duration
}

func (w *recorder) handle(ctx context.Context, e *event.Recorded, _ *orderv1.OrderShipped) error {
	if w.hangs != nil {
		if err := w.hangs(ctx, e.ID()); err != nil {
			return err
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fails != nil {
		if err := w.fails(e.ID()); err != nil {
			return err
		}
	}

	w.handled = append(w.handled, e.ID())
	return nil
}

// handledExactly returns a condition that holds when exactly these events were handled.
func (w *recorder) handledExactly(want ...string) func() bool {
	return func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		got := slices.Sorted(slices.Values(w.handled))
		return slices.Equal(got, want)
	}
}

// fixture has a log and a store for the subscriber's progress.
type fixture struct {
	t     *testing.T
	log   *logtest.Log
	store *pgstore.Store
	url   string
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, log: logtest.New(t, 2, "order"), url: pgtest.URL(t)}
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: f.url},
		subscribers.Model(subscribe.Spec{Name: "mails"})); err != nil {
		t.Fatal(err)
	}

	store, err := pgstore.Open(t.Context(), pgstore.Config{URL: f.url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	f.store = store
	return f
}

// ship appends shipped orders.
func (f *fixture) ship(ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		f.log.Append(f.t, "order", logtest.One(id, &orderv1.OrderShipped{}))
	}
}

// run runs a subscriber until stop is called, and returns when it is ready.
func (f *fixture) run(w *recorder, fromStart bool) (stop func()) {
	f.t.Helper()
	spec := subscribe.Spec{
		Name:      "mails",
		FromStart: fromStart,
		Timeout:   w.timeout,
		On:        []subscribe.Handler{subscribe.On(w.handle)},
	}
	versions, err := f.store.Versions(subscribers.Model(spec))
	if err != nil {
		f.t.Fatal(err)
	}

	client, err := kgo.NewClient(f.log.Client()...)
	if err != nil {
		f.t.Fatal(err)
	}

	d, err := rebuild.New(rebuild.Config{
		SchemaVersion: 1,
		Store: subscribers.NewVersions(versions, spec, func(ctx context.Context) context.Context {
			return ctx
		}),
		Admin:        kadm.NewClient(client),
		PollInterval: 20 * time.Millisecond,
		Runner: runner.Config{
			Name:                   "mails",
			Client:                 f.log.Client(),
			Aggregates:             logtest.Types(f.t, "order"),
			Once:                   true,
			FromEnd:                !fromStart,
			BatchRecords:           4,
			DeadLetterPollInterval: 20 * time.Millisecond,
			RetryMin:               time.Millisecond,
			RetryMax:               5 * time.Millisecond,
			SessionTimeout:         6 * time.Second,
			Logger:                 slog.New(slog.DiscardHandler),
		},
	})
	if err != nil {
		f.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			f.t.Error(err)
		}

		client.Close()
	})
	f.t.Cleanup(stop)
	logtest.Until(f.t, "the subscriber is ready", func() bool { ok, _ := d.Ready(); return ok })
	return stop
}

// A new subscriber receives all events after its first start, including those recorded while it is stopped.
func TestFromNowOn(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	f.ship("before-1", "before-2", "before-3", "before-4")
	stop := f.run(w, false)
	stop() // before any event
	f.ship("a", "b")
	stop = f.run(w, false)
	f.ship("c")
	logtest.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop()
	f.run(w, false)
	f.ship("d")
	logtest.Until(t, "no event is handled twice", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
}

// If the progress is lost with the database, no event is repeated or missed.
func TestLostProgress(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	f.ship("a", "b", "c")
	stop := f.run(w, true)
	logtest.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop() // commits the offsets to the group
	f.ship("d")
	if _, err := f.store.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_meta.checkpoints`); err != nil {
		t.Fatal(err)
	}

	f.run(w, true)
	logtest.Until(t, "only the next event is handled", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
}

// After a recovery of the log, a subscriber continues with the events that were recorded later.
func TestAfterALoss(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	f.ship("a", "b", "c")
	stop := f.run(w, true)
	logtest.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop()
	client, err := kgo.NewClient(f.log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	top := topology.New(client, topology.Config{Partitions: f.log.Partitions, Replication: 1}, []string{"order"})
	if _, err := top.Recover(t.Context(), "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	f.ship("d", "e", "f")
	f.run(w, true)
	logtest.Until(t, "only the new events are handled", w.handledExactly("a/1", "b/1", "c/1", "d/1", "e/1", "f/1"))
}

// A failed call is retried until it succeeds. Successful calls of the same batch are not repeated.
func TestFailuresAreRepeated(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	tries := 0
	w.fails = func(id string) error {
		if id == "b/1" && tries < 3 {
			tries++
			return errors.New("no mail server")
		}

		return nil
	}
	f.ship("a", "b", "c", "d")
	f.run(w, true)
	logtest.Until(t, "all events are handled once", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
	if tries != 3 {
		t.Errorf("got %d failures, want 3", tries)
	}
}

// If the handler rejects an event or panics, the event and the later events of its stream are dead-lettered in order.
// Other streams continue, and an operator can retry the dead letters.
func TestRejectedEventsAreDeadLettered(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	w.fails = func(id string) error {
		switch id {
		case "a/1":
			return subscribe.DeadLetter(errors.New("no such address"))
		case "b/1":
			panic("a bug")
		}

		return nil
	}
	f.ship("a", "b", "c")
	f.log.Append(t, "order", logtest.Command{
		Stream:  "a",
		Outcome: "x",
		Events:  []proto.Message{&orderv1.OrderShipped{}},
	})
	f.run(w, true)
	logtest.Until(t, "the other stream continues", w.handledExactly("c/1"))
	var letters []pgstore.DeadLetter
	logtest.Until(t, "three events are dead-lettered", func() bool {
		var err error
		if letters, err = f.store.DeadLetters(t.Context(), pgstore.Selection{Projection: "mails"}); err != nil {
			t.Fatal(err)
		}

		return len(letters) == 3
	})
	if letters[0].Reason != "no such address" {
		t.Errorf("got %+v, want the handler's error as the first reason", letters)
	}

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	if _, err := f.store.Retry(t.Context(), pgstore.Selection{Projection: "mails"}); err != nil {
		t.Fatal(err)
	}

	logtest.Until(t, "all events are handled", w.handledExactly("a/1", "a/2", "b/1", "c/1"))
}

// A subscriber cannot be rebuilt, because a rebuild would repeat all of its side effects.
func TestNoRebuild(t *testing.T) {
	f := newFixture(t)
	versions, err := f.store.Versions(subscribers.Model(subscribe.Spec{Name: "mails"}))
	if err != nil {
		t.Fatal(err)
	}

	if _, _, err := subscribers.NewVersions(versions, subscribe.Spec{Name: "mails"},
		func(ctx context.Context) context.Context {
			return ctx
		}).Begin(t.Context()); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("a rebuild: %v, want ErrInvalid", err)
	}
}

// A call that hangs is canceled by its timeout and retried. A call that ignores the timeout blocks only its stream.
func TestCallsThatHang(t *testing.T) {
	f := newFixture(t)
	var tried atomic.Bool
	w := &recorder{timeout: 200 * time.Millisecond, hangs: func(ctx context.Context, id string) error {
		switch {
		case id == "deaf/1":
			<-t.Context().Done()
			return errors.New("the test has ended")
		case id == "slow/1" && !tried.Swap(true):
			<-ctx.Done()
			return ctx.Err()
		}

		return nil
	}}
	f.ship("deaf", "slow", "a", "b", "c", "d")
	f.run(w, true)
	logtest.Until(t, "the other events are handled", w.handledExactly("a/1", "b/1", "c/1", "d/1", "slow/1"))
}

func TestEachRejectedEventIsHandledOnce(t *testing.T) {
	f, w := newFixture(t), &recorder{}
	calls := 0
	w.fails = func(string) error {
		calls++
		return subscribe.DeadLetter(errors.New("no such address"))
	}
	var commands []logtest.Command
	for _, id := range "abcdefghijklmnop" {
		commands = append(commands, logtest.One(string(id), &orderv1.OrderShipped{}))
	}

	f.log.Append(t, "order", commands...)
	stop := f.run(w, true)
	stop()
	if calls != len(commands) {
		t.Errorf("got %d calls for %d events, want one for each", calls, len(commands))
	}
}
