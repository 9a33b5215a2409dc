//go:build integration || full

package engine

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue/jobtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// processor stands for the command processor. Like the real one, it remembers only accepted commands.
type processor struct {
	mu sync.Mutex
	// rejections contains the code with which the command with a body is rejected.
	rejections map[string]string
	acceptedID map[string]bool
	// effects contains the bodies of the accepted commands, in order.
	effects []string
}

func (p *processor) Enqueue(
	_ context.Context,
	command wire.Command,
	_, _ string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch code := p.rejections[string(body)]; {
	case p.acceptedID[command.ID]:
		done(wire.Outcome{Kind: event.Accepted, Replayed: true}, nil)
	case code == "unavailable":
		return event.ErrUnavailable
	case code != "":
		done(wire.Outcome{Kind: event.Rejected, Code: code}, nil)
	default:
		p.acceptedID[command.ID] = true
		p.effects = append(p.effects, string(body))
		done(wire.Outcome{Kind: event.Accepted}, nil)
	}

	return nil
}

// reject sets the code for a body. An empty code accepts the body again.
func (p *processor) reject(body, code string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rejections[body] = code
}

// effectsOf returns the effects that begin with a prefix.
func (p *processor) effectsOf(prefix string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.effects), func(e string) bool { return !strings.HasPrefix(e, prefix) })
}

// fixture is a topic, a database and a processor. Change cfg before the first call of start.
type fixture struct {
	*topictest.Topic
	*processor
	t     *testing.T
	url   string
	db    pg.DB
	cfg   Config
	queue jobtest.Queue
	// advanced is how far the application's clock is ahead.
	advanced atomic.Int64
	// operator is an Engine that does not run.
	operator *Engine
	// started is the Engine of the last call of start.
	started *Engine
}

// echo is a handler that uses the record's value as the command's body and as the record's ID.
func echo(_ context.Context, record *kgo.Record) (Command, error) {
	return Command{Body: record.Value, RecordID: string(record.Value)}, nil
}

func newFixture(t *testing.T, partitions int32) *fixture {
	t.Helper()
	return newFixtureWith(t, topictest.New(t, partitions))
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

func newFixtureWith(t *testing.T, topic *topictest.Topic) *fixture {
	t.Helper()
	url := migrated.URL(t, func(url string) error {
		return store.Migrate(t.Context(), pg.Database{URL: url}, pg.Names{})
	})
	f := &fixture{
		t:         t,
		url:       url,
		Topic:     topic,
		processor: &processor{rejections: map[string]string{}, acceptedID: map[string]bool{}},
	}
	pool, err := pgxpool.New(t.Context(), url)
	f.must(err)
	t.Cleanup(pool.Close)

	f.db = pg.DB{Pool: pool}
	timeAt := func(at time.Time) time.Time { return at.Add(time.Duration(f.advanced.Load())) }
	f.queue = jobtest.New(t, f.db, f.Options, timeAt)
	f.cfg = Config{
		Name:          "scans",
		Topic:         topictest.Name,
		Declared:      []string{"scans"},
		RetryFor:      time.Hour,
		RetryOn:       []string{"too_early"},
		Timeout:       time.Minute,
		Handle:        echo,
		Commands:      f.processor,
		Store:         store.New(f.db, "scans"),
		Queue:         f.queue.Queue,
		Client:        f.NewClient(),
		Kafka:         f.Options,
		Prefix:        "cqrsflow",
		Owner:         "test",
		LeaseDuration: time.Minute,
		Now:           func() time.Time { return time.Now().Add(time.Duration(f.advanced.Load())) },
		Metrics:       NewMetrics(),
		Log:           slog.New(slog.DiscardHandler),
	}
	f.operator = New(f.cfg)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// start runs an engine until stop is called, or the test ends.
func (f *fixture) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	e := New(f.cfg)
	f.started = e
	var running sync.WaitGroup
	running.Go(func() { e.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

// hangOn makes the handler of the next start wait at the record with a value, until release is called.
func (f *fixture) hangOn(value string) (release func()) {
	released, release := context.WithCancel(f.t.Context())
	f.cfg.Handle = func(ctx context.Context, record *kgo.Record) (Command, error) {
		if string(record.Value) == value {
			<-released.Done()
		}

		return echo(ctx, record)
	}
	return release
}

// rename changes the name of the inbound for the next start.
func (f *fixture) rename(name string) {
	f.cfg.Name = name
	f.cfg.Declared = []string{name}
	f.cfg.Store = f.cfg.Store.Of(name)
	f.operator = New(f.cfg)
}

func (f *fixture) advance(d time.Duration) { f.advanced.Add(int64(d)) }

// write writes records to partition 0. The first letter of each value is its key.
func (f *fixture) write(values ...string) {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, kgo.KeyStringRecord(value[:1], value))
	}

	f.Write(records...)
}

func (f *fixture) status() operator.ConsumerStatus {
	f.t.Helper()
	status, err := f.operator.Status(f.t.Context(), nil)
	f.must(err)
	return status
}

// unfinished returns the dead jobs, followed by the waiting ones.
func (f *fixture) unfinished() []jobs.Job { return f.queue.List(f.cfg.Name, jobs.Dead, jobs.Waiting) }

// awaitStored waits until the whole topic is read, and the store has the given numbers of records.
func (f *fixture) awaitStored(waiting, dead int) []jobs.Job {
	f.t.Helper()
	var status operator.ConsumerStatus
	poll.Until(f.t, fmt.Sprintf("no lag, %d waiting records and %d dead letters", waiting, dead), func() bool {
		status = f.status()
		return status.Lag == 0 && status.Waiting == waiting && status.DeadLettered == dead
	})
	return f.unfinished()
}

// awaitProblem waits until the owner has published a problem that contains the text.
func (f *fixture) awaitProblem(text string) {
	f.t.Helper()
	poll.Until(f.t, "the problem "+text, func() bool {
		state, err := f.cfg.Store.State(f.t.Context())
		f.must(err)
		return strings.Contains(state.Problem, text)
	})
}

// awaitEffects waits for as many effects with the prefix as are wanted, and compares them.
func (f *fixture) awaitEffects(prefix string, want ...string) {
	f.t.Helper()
	poll.Until(f.t, fmt.Sprint("the effects ", want), func() bool { return len(f.effectsOf(prefix)) >= len(want) })
	if got := f.effectsOf(prefix); !slices.Equal(got, want) {
		f.t.Fatalf("got the effects %q, want %q", got, want)
	}
}
