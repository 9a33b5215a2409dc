//go:build integration || full

package subscribers_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue/jobtest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/subscribers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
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
	// earlier are further handlers, which precede the recorder.
	earlier []subscriber.Handler
	// The following five fields are those of subscriber.Spec.
	retryFor       time.Duration
	maxWaiting     int
	retryKey       func(*event.Recorded) string
	concurrency    int
	keyConcurrency int
	// now replaces PostgreSQL's clock, if it is set.
	now func() time.Time
	// unreadyAfter is that of runner.Config.
	unreadyAfter time.Duration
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

func (w *recorder) timeAt(databaseTime time.Time) time.Time {
	if w.now == nil {
		return databaseTime
	}

	return w.now()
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
	store *postgres.Store
	url   string
	queue jobtest.Queue
	// isPersonal makes the orders count as personal data.
	isPersonal bool
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return newPartitionedFixture(t, 2)
}

func newPartitionedFixture(t *testing.T, partitions int32) *fixture {
	t.Helper()
	url := migrated.URL(t, func(url string) error {
		return postgres.Migrate(t.Context(), postgres.Config{URL: url},
			subscribers.Model(subscriber.Spec{Name: "mails"}))
	})
	f := &fixture{t: t, log: logtest.New(t, partitions, "order"), url: url}
	store, err := postgres.Open(t.Context(), postgres.Config{URL: f.url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	f.store = store
	f.queue = jobtest.New(t, store.Pool(), f.log.Client(), new(recorder).timeAt)
	return f
}

// ship appends shipped orders.
func (f *fixture) ship(ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		shipped := logtest.One(id, &orderv1.OrderShipped{})
		shipped.Recorded = time.Now()
		f.log.Append(f.t, "order", shipped)
	}
}

// run runs a subscriber until stop is called, and returns when it is ready.
func (f *fixture) run(w *recorder, first consumers.InitialPosition) (stop func()) {
	f.t.Helper()
	driver, stop := f.start(w, first)
	poll.Until(f.t, "the subscriber is ready", func() bool { ok, _ := driver.Ready(); return ok })
	return stop
}

// subscriber returns the store and the configuration with which a handler runs.
func (f *fixture) subscriber(w *recorder, first consumers.InitialPosition) (subscribers.Versions, runner.Config) {
	f.t.Helper()
	spec := subscriber.Spec{
		Name:           "mails",
		BeginAt:        first,
		Timeout:        w.timeout,
		RetryFor:       w.retryFor,
		MaxWaiting:     w.maxWaiting,
		RetryKey:       w.retryKey,
		Concurrency:    w.concurrency,
		KeyConcurrency: w.keyConcurrency,
		On:             append(slices.Clip(w.earlier), subscriber.On(w.handle)),
	}
	stored, err := f.store.Versions(subscribers.Model(spec))
	require.NoError(f.t, err)

	types := logtest.Types(f.t, "order")
	orders := *types["order"]
	orders.Personal = f.isPersonal
	types["order"] = &orders

	client, err := kgo.NewClient(f.log.Client()...)
	require.NoError(f.t, err)
	f.t.Cleanup(client.Close)
	f.queue = jobtest.New(f.t, f.store.Pool(), f.log.Client(), w.timeAt)

	logger := slog.New(slog.DiscardHandler)
	versions := subscribers.NewVersions(stored, subscribers.Subscriber{
		Spec:           spec,
		HandlerContext: func(ctx context.Context) context.Context { return ctx },
		Aggregates:     types,
		Queue:          f.queue.Queue,
		Client:         client,
		Log:            logger,
	})
	return versions, runner.Config{
		Name:                   "mails",
		Client:                 f.log.Client(),
		Aggregates:             types,
		Once:                   true,
		FromEnd:                first == consumers.End,
		BatchRecords:           max(4, 4*w.concurrency),
		DeadLetterPollInterval: 20 * time.Millisecond,
		UnreadyAfter:           w.unreadyAfter,
		RetryMin:               time.Millisecond,
		RetryMax:               5 * time.Millisecond,
		SessionTimeout:         6 * time.Second,
		Logger:                 logger,
	}
}

// start runs a subscriber until stop is called.
func (f *fixture) start(w *recorder, first consumers.InitialPosition) (_ *rebuild.Driver, stop func()) {
	f.t.Helper()
	client, err := kgo.NewClient(f.log.Client()...)
	if err != nil {
		f.t.Fatal(err)
	}

	versions, cfg := f.subscriber(w, first)
	d, err := rebuild.New(rebuild.Config{
		SchemaVersion: 1,
		Store:         versions,
		Admin:         kadm.NewClient(client),
		PollInterval:  20 * time.Millisecond,
		Runner:        cfg,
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
	return d, stop
}

// A new subscriber receives all events after its first start, including those recorded while it is stopped.
func TestFromNowOn(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.ship("before-1", "before-2", "before-3", "before-4")
	stop := f.run(w, consumers.End)
	stop() // before any event
	f.ship("a", "b")
	stop = f.run(w, consumers.End)
	f.ship("c")
	poll.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop()
	f.run(w, consumers.End)
	f.ship("d")
	poll.Until(t, "no event is handled twice", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
}

// If the progress is lost with the database, no event is repeated or missed.
func TestLostProgress(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.ship("a", "b", "c")
	stop := f.run(w, consumers.Start)
	poll.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
	stop() // commits the offsets to the group
	f.ship("d")
	if _, err := f.store.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_meta.checkpoints`); err != nil {
		t.Fatal(err)
	}

	f.run(w, consumers.Start)
	poll.Until(t, "only the next event is handled", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
}

// After a recovery of the log, a subscriber continues with the events that were recorded later.
func TestAfterALoss(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	f.ship("a", "b", "c")
	stop := f.run(w, consumers.Start)
	poll.Until(t, "all events are handled", w.handledExactly("a/1", "b/1", "c/1"))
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
	f.run(w, consumers.Start)
	poll.Until(t, "only the new events are handled", w.handledExactly("a/1", "b/1", "c/1", "d/1", "e/1", "f/1"))
}

// A failed call is retried until it succeeds. Successful calls of the same batch are not repeated.
func TestFailuresAreRepeated(t *testing.T) {
	t.Parallel()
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
	f.run(w, consumers.Start)
	poll.Until(t, "all events are handled once", w.handledExactly("a/1", "b/1", "c/1", "d/1"))
	if tries != 3 {
		t.Errorf("got %d failures, want 3", tries)
	}
}

// If the handler rejects an event or panics, the event is dead, and blocks the later events of its stream.
// Other streams continue, and an operator can retry the dead letters.
func TestRejectedEventsAreDeadLettered(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	w.fails = func(id string) error {
		switch id {
		case "a/1":
			return consumers.DeadLetter(errors.New("no such address"))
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
	f.run(w, consumers.Start)
	poll.Until(t, "the other stream continues", w.handledExactly("c/1"))
	poll.Until(t, "two streams have failed", f.hasJobs(jobs.Counts{Dead: 2, Blocked: 1}))
	letters := f.queue.List("mails", jobs.Dead)
	assert.Contains(t, []string{letters[0].Error, letters[1].Error}, "no such address")

	w.mu.Lock()
	w.fails = nil
	w.mu.Unlock()
	f.queue.Apply(jobs.Retry, letters...)
	poll.Until(t, "all events are handled", w.handledExactly("a/1", "a/2", "b/1", "c/1"))
}

func TestADropEndsTheFailingRetryOfADeadLetter(t *testing.T) {
	t.Parallel()
	t.Run("without RetryFor", func(t *testing.T) { testDropDuringRetry(t, 0) })
	t.Run("with RetryFor", func(t *testing.T) { testDropDuringRetry(t, time.Hour) })
}

func testDropDuringRetry(t *testing.T, retryFor time.Duration) {
	t.Parallel()
	f := newPartitionedFixture(t, 1)
	var calls atomic.Int32
	w := &recorder{retryFor: retryFor, fails: func(id string) error {
		switch {
		case id != "a/1":
			return nil
		case calls.Add(1) == 1:
			return consumers.DeadLetter(errors.New("no such address"))
		default:
			return errors.New("the provider fails for this address")
		}
	}}
	f.ship("a")
	stop := f.run(w, consumers.Start)
	f.queue.Apply(jobs.Retry, f.awaitDeadLetter())
	poll.Until(t, "the retry is repeated", func() bool { return calls.Load() > 2 })
	stop()

	f.queue.Apply(jobs.Drop, f.queue.List("mails", jobs.Waiting)...)
	f.run(w, consumers.Start)
	f.ship("a", "b")
	poll.Until(t, "the partition continues", w.handledExactly("a/2", "b/1"))
}

// A subscriber cannot be rebuilt, because a rebuild would repeat all of its side effects.
func TestNoRebuild(t *testing.T) {
	t.Parallel()
	versions, _ := newFixture(t).subscriber(&recorder{}, consumers.Start)
	if _, _, err := versions.Begin(t.Context()); !errors.Is(err, event.ErrInvalid) {
		t.Errorf("a rebuild: %v, want ErrInvalid", err)
	}
}

// A call that hangs is canceled by its timeout and retried. A call that ignores the timeout blocks only its stream.
func TestCallsThatHang(t *testing.T) {
	t.Parallel()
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
	f.run(w, consumers.Start)
	poll.Until(t, "the other events are handled", w.handledExactly("a/1", "b/1", "c/1", "d/1", "slow/1"))
}

func TestEachRejectedEventIsHandledOnce(t *testing.T) {
	t.Parallel()
	f, w := newFixture(t), &recorder{}
	calls := 0
	w.fails = func(string) error {
		calls++
		return consumers.DeadLetter(errors.New("no such address"))
	}
	var commands []logtest.Command
	for _, id := range "abcdefghijklmnop" {
		commands = append(commands, logtest.One(string(id), &orderv1.OrderShipped{}))
	}

	f.log.Append(t, "order", commands...)
	stop := f.run(w, consumers.Start)
	poll.Until(t, "all events are dead", f.hasJobs(jobs.Counts{Dead: len(commands)}))
	stop()
	if calls != len(commands) {
		t.Errorf("got %d calls for %d events, want one for each", calls, len(commands))
	}
}

func TestRepeatedFailureQuotesNoPersonalData(t *testing.T) {
	t.Parallel()
	_, parseErr := time.Parse(time.DateOnly, "Quirinal")
	f := newFixture(t)
	f.isPersonal = true
	f.ship("a")
	driver, _ := f.start(&recorder{fails: func(string) error { return parseErr }}, consumers.Start)

	var status string
	poll.Until(t, "the status has the failure", func() bool {
		for _, version := range driver.Runners() {
			status = fmt.Sprintf("%+v", version.Status())
		}

		return strings.Contains(status, "parsing time")
	})
	if strings.Contains(status, "Quirinal") {
		t.Errorf("got the status %s, want no value in it", status)
	}
}
