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

// world is what a subscriber has told.
type world struct {
	mu   sync.Mutex
	told []string
	// fails returns the error for a stream's event, if there is one.
	fails func(id string) error
	// hangs is called first, if it is set.
	hangs   func(ctx context.Context, id string) error
	timeout time.Duration
}

func (w *world) tell(ctx context.Context, e *event.Recorded, _ *orderv1.OrderShipped) error {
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

	w.told = append(w.told, e.ID())
	return nil
}

func (w *world) has(want ...string) func() bool {
	return func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		got := slices.Sorted(slices.Values(w.told))
		return slices.Equal(got, want)
	}
}

// bed has a log, and a store for the progress.
type bed struct {
	t     *testing.T
	log   *logtest.Log
	store *pgstore.Store
	url   string
}

func newBed(t *testing.T) *bed {
	t.Helper()
	b := &bed{t: t, log: logtest.New(t, 2, "order"), url: pgtest.URL(t)}
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: b.url},
		subscribers.Model(subscribe.Spec{Name: "mails"})); err != nil {
		t.Fatal(err)
	}

	store, err := pgstore.Open(t.Context(), pgstore.Config{URL: b.url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	b.store = store
	return b
}

// ship appends shipped orders.
func (b *bed) ship(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		b.log.Append(b.t, "order", logtest.One(id, &orderv1.OrderShipped{}))
	}
}

// run runs a subscriber until stop is called, and returns when it is ready.
func (b *bed) run(w *world, fromStart bool) (stop func()) {
	b.t.Helper()
	spec := subscribe.Spec{
		Name:      "mails",
		FromStart: fromStart,
		Timeout:   w.timeout,
		On:        []subscribe.Handler{subscribe.On(w.tell)},
	}
	versions, err := b.store.Versions(subscribers.Model(spec))
	if err != nil {
		b.t.Fatal(err)
	}

	client, err := kgo.NewClient(b.log.Client()...)
	if err != nil {
		b.t.Fatal(err)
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
			Client:                 b.log.Client(),
			Aggregates:             logtest.Types(b.t, "order"),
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
		b.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			b.t.Error(err)
		}

		client.Close()
	})
	b.t.Cleanup(stop)
	logtest.Until(b.t, "the subscriber is ready", func() bool { ok, _ := d.Ready(); return ok })
	return stop
}

// A new subscriber gets what happens from then on, also what happens while it is off.
func TestFromNowOn(t *testing.T) {
	b, w := newBed(t), &world{}
	b.ship("before-1", "before-2", "before-3", "before-4")
	stop := b.run(w, false)
	stop() // before any event
	b.ship("a", "b")
	stop = b.run(w, false)
	b.ship("c")
	logtest.Until(t, "all are told", w.has("a/1", "b/1", "c/1"))
	stop()
	b.run(w, false)
	b.ship("d")
	logtest.Until(t, "nothing is told again", w.has("a/1", "b/1", "c/1", "d/1"))
}

// If the progress is lost with the database, nothing is told again, and nothing is missed.
func TestLostProgress(t *testing.T) {
	b, w := newBed(t), &world{}
	b.ship("a", "b", "c")
	stop := b.run(w, true)
	logtest.Until(t, "all are told", w.has("a/1", "b/1", "c/1"))
	stop() // commits the offsets to the group
	b.ship("d")
	if _, err := b.store.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_meta.checkpoints`); err != nil {
		t.Fatal(err)
	}

	b.run(w, true)
	logtest.Until(t, "only the next one is told", w.has("a/1", "b/1", "c/1", "d/1"))
}

// When the log has been recovered after a loss, a subscriber goes on with what came later.
func TestAfterALoss(t *testing.T) {
	b, w := newBed(t), &world{}
	b.ship("a", "b", "c")
	stop := b.run(w, true)
	logtest.Until(t, "all are told", w.has("a/1", "b/1", "c/1"))
	stop()
	client, err := kgo.NewClient(b.log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	top := topology.New(client, topology.Config{Partitions: b.log.Partitions, Replication: 1}, []string{"order"})
	if _, err := top.Recover(t.Context(), "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	b.ship("d", "e", "f")
	b.run(w, true)
	logtest.Until(t, "only the new ones are told", w.has("a/1", "b/1", "c/1", "d/1", "e/1", "f/1"))
}

// A failure is repeated until it is none. What has succeeded beside it is not repeated.
func TestFailuresAreRepeated(t *testing.T) {
	b, w := newBed(t), &world{}
	tries := 0
	w.fails = func(id string) error {
		if id == "b/1" && tries < 3 {
			tries++
			return errors.New("no mail server")
		}

		return nil
	}
	b.ship("a", "b", "c", "d")
	b.run(w, true)
	logtest.Until(t, "all are told once", w.has("a/1", "b/1", "c/1", "d/1"))
	if tries != 3 {
		t.Errorf("%d failures", tries)
	}
}

// What is refused is parked with its stream's later events, in order, and others go on. So is what makes the function
// panic. An operator has it tried again.
func TestRefusedIsParked(t *testing.T) {
	b, w := newBed(t), &world{}
	w.fails = func(id string) error {
		switch id {
		case "a/1":
			return subscribe.DeadLetter(errors.New("no such address"))
		case "b/1":
			panic("a bug")
		}

		return nil
	}
	b.ship("a", "b", "c")
	b.log.Append(t, "order", logtest.Command{
		Stream:  "a",
		Outcome: "x",
		Events:  []proto.Message{&orderv1.OrderShipped{}},
	})
	b.run(w, true)
	logtest.Until(t, "others go on", w.has("c/1"))
	var parked []pgstore.DeadLetter
	logtest.Until(t, "three events are parked", func() bool {
		var err error
		if parked, err = b.store.DeadLetters(t.Context(), pgstore.Selection{Projection: "mails"}); err != nil {
			t.Fatal(err)
		}

		return len(parked) == 3
	})
	if parked[0].Reason != "no such address" {
		t.Errorf("%+v", parked)
	}

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	if _, err := b.store.Retry(t.Context(), pgstore.Selection{Projection: "mails"}); err != nil {
		t.Fatal(err)
	}

	logtest.Until(t, "all are told", w.has("a/1", "a/2", "b/1", "c/1"))
}

// Nobody can have everything told again by mistake.
func TestNoRebuild(t *testing.T) {
	b := newBed(t)
	versions, err := b.store.Versions(subscribers.Model(subscribe.Spec{Name: "mails"}))
	if err != nil {
		t.Fatal(err)
	}

	if _, _, err := subscribers.NewVersions(versions, subscribe.Spec{Name: "mails"},
		func(ctx context.Context) context.Context {
			return ctx
		}).Begin(t.Context()); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("a rebuild: %v", err)
	}
}

// A call that hangs ends with its timeout, and is repeated. One that ignores the timeout holds up only its own stream.
func TestCallsThatHang(t *testing.T) {
	b := newBed(t)
	var tried atomic.Bool
	w := &world{timeout: 200 * time.Millisecond, hangs: func(ctx context.Context, id string) error {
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
	b.ship("deaf", "slow", "a", "b", "c", "d")
	b.run(w, true)
	logtest.Until(t, "the others are told", w.has("a/1", "b/1", "c/1", "d/1", "slow/1"))
}

func TestEachRefusedEventIsHandledOnce(t *testing.T) {
	b, w := newBed(t), &world{}
	calls := 0
	w.fails = func(string) error {
		calls++
		return subscribe.DeadLetter(errors.New("no such address"))
	}
	var commands []logtest.Command
	for _, id := range "abcdefghijklmnop" {
		commands = append(commands, logtest.One(string(id), &orderv1.OrderShipped{}))
	}

	b.log.Append(t, "order", commands...)
	stop := b.run(w, true)
	stop()
	if calls != len(commands) {
		t.Errorf("%d calls for %d events", calls, len(commands))
	}
}
