package rebuild_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/history"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"

	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/readtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shopparts"

	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

const partitions = 3

// bed has a log, and a database with all read models.
type bed struct {
	t     *testing.T
	log   *logtest.Log
	url   string
	store *pgstore.Store
	n     int // orders in the log
	// every is Config.Every of the drivers.
	every time.Duration
	// batch is Config.BatchRecords of the runners.
	batch int
	// processes are all that were started.
	processes []*process
}

// projections returns those of orders first.
func projections(t testing.TB) []pgmodel.Projection {
	t.Helper()
	return []pgmodel.Projection{
		states.Projection(readtest.List(t, "order")),
		states.Projection(readtest.List(t, "customer")),
		shopparts.Sales,
		history.Projection(),
	}
}

func newBed(t *testing.T) *bed {
	t.Helper()
	b := &bed{
		t:     t,
		log:   logtest.New(t, partitions, "order", "customer"),
		url:   pgtest.URL(t),
		every: 20 * time.Millisecond,
		batch: 20,
	}
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: b.url},
		pgstore.Models(projections(t)...)...); err != nil {
		t.Fatal(err)
	}

	b.store = b.connect()
	return b
}

func (b *bed) connect() *pgstore.Store {
	b.t.Helper()
	store, err := pgstore.Open(b.t.Context(), pgstore.Config{URL: b.url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.t.Fatal(err)
	}

	b.t.Cleanup(store.Close)
	return store
}

// sell appends n paid orders and their customers' purchases.
func (b *bed) sell(n int) {
	b.t.Helper()
	usd := &typev1.Money{Amount: "1.00", Currency: "USD"}
	var orders, customers []logtest.Command
	for range n {
		id := fmt.Sprint("o-", b.n)
		b.n++
		day := timestamppb.New(logtest.Epoch)
		orders = append(orders, logtest.Command{Stream: id, Outcome: "c-" + id, Events: events(
			&orderv1.OrderPlaced{
				Customer: "ada",
				Total:    usd,
				PlacedAt: day,
				Lines:    []*orderv1.LineItem{{Sku: "cd", Quantity: 1, Total: usd}},
			},
			&orderv1.OrderPaid{Customer: "ada", Total: usd, Units: 1, PaidAt: day})})
		customers = append(customers, logtest.One("ada", &customerv1.PurchaseRecorded{
			Order:       id,
			Total:       usd,
			Units:       1,
			PurchasedAt: day,
		}))
	}

	b.log.Append(b.t, "order", orders...)
	b.log.Append(b.t, "customer", customers...)
}

// process has the drivers of all projections in one process. stop shuts it down.
type process struct {
	drivers map[string]*rebuild.Driver
	stop    func()
	log     output
}

// output is what a process logs.
type output struct {
	mu   sync.Mutex
	text []byte
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text = append(o.text, p...)
	return len(p), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.text)
}

func (b *bed) process() *process { return b.program(projections(b.t)...) }

// program starts a process with the given read models.
func (b *bed) program(projections ...pgmodel.Projection) *process {
	b.t.Helper()
	store := b.connect()
	client, err := kgo.NewClient(b.log.Client()...)
	if err != nil {
		b.t.Fatal(err)
	}

	b.t.Cleanup(client.Close)
	p := &process{drivers: map[string]*rebuild.Driver{}}
	shared := runner.NewFeed(b.log.Client(), slog.New(slog.NewTextHandler(&p.log, nil)))
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = store.Run(ctx) })
	for _, projection := range projections {
		versions, err := store.Versions(projection.Model)
		if err != nil {
			b.t.Fatal(err)
		}

		config, err := projection.Config(runner.Config{
			Client:                 b.log.Client(),
			Aggregates:             logtest.Types(b.t, "order", "customer"),
			BatchRecords:           b.batch,
			SharedFeed:             shared,
			DeadLetterPollInterval: 20 * time.Millisecond,
			EndsInterval:           50 * time.Millisecond,
			RetryMin:               5 * time.Millisecond,
			SessionTimeout:         6 * time.Second,
			Logger:                 slog.New(slog.NewTextHandler(&p.log, nil)),
		})
		if err != nil {
			b.t.Fatal(err)
		}

		d, err := rebuild.New(rebuild.Config{
			Runner:        config,
			SchemaVersion: projection.Model.SchemaVersion(),
			Store:         versions,
			Admin:         kadm.NewClient(client),
			PollInterval:  b.every,
		})
		if err != nil {
			b.t.Fatal(err)
		}

		p.drivers[projection.Model.Name()] = d
		wg.Go(func() {
			if err := d.Run(ctx); err != nil {
				b.t.Error(err)
			}
		})
	}

	b.processes = append(b.processes, p)
	var once sync.Once
	p.stop = func() { once.Do(func() { cancel(); wg.Wait() }) }
	b.t.Cleanup(p.stop)
	return p
}

func (p *process) await(t *testing.T) {
	t.Helper()
	logtest.Until(t, "everything is ready", func() bool {
		for _, d := range p.drivers {
			if ok, _ := d.Ready(); !ok {
				return false
			}
		}

		return true
	})
}

func (b *bed) versions(name string) *pgstore.Versions {
	b.t.Helper()
	for _, p := range projections(b.t) {
		if p.Model.Name() == name {
			v, err := b.store.Versions(p.Model)
			if err != nil {
				b.t.Fatal(err)
			}

			return v
		}
	}

	b.t.Fatal("no projection", name)
	return nil
}

// rebuild requests new versions. await returns when readers see them.
func (b *bed) rebuild(names ...string) (await func()) {
	b.t.Helper()
	want := map[string]int{}
	for _, name := range names {
		v, _, err := b.versions(name).Begin(b.t.Context())
		if err != nil {
			b.t.Fatal(err)
		}

		want[name] = v.Number
	}

	return func() {
		b.t.Helper()
		for _, name := range names {
			logtest.Until(b.t, name+" is rebuilt", func() bool {
				all, err := b.versions(name).Versions(b.t.Context())
				if err != nil {
					b.t.Fatal(err)
				}

				active, _ := rebuild.Of(all, rebuild.Active)
				return active.Number == want[name]
			})
		}
	}
}

func (b *bed) ints(sql string, n int) []int64 {
	b.t.Helper()
	out := make([]int64, n)
	into := make([]any, n)
	for i := range out {
		into[i] = &out[i]
	}

	if err := b.store.Pool().QueryRow(b.t.Context(), sql).Scan(into...); err != nil {
		b.t.Fatal(err)
	}

	return out
}

// A version gets its indexes when it has caught up, and before readers see it.
func TestIndexesOfFilledVersions(t *testing.T) {
	b := newBed(t)
	b.sell(30)
	indexes := func(version int) int64 {
		return b.ints(fmt.Sprintf(`SELECT count(*) FROM pg_indexes WHERE schemaname = 'cqrsflow_orders_v%d' AND tablename = 'states' AND indexname <> 'states_pkey'`, version), 1)[0]
	}
	want := int64(len(states.Model{List: readtest.List(t, "order")}.Indexes()))
	if n := indexes(1); n != 0 {
		t.Fatalf("%d indexes on an empty table", n)
	}

	b.process().await(t)
	logtest.Until(t, "the first version is indexed", func() bool { return indexes(1) == want })
	b.rebuild("orders")()
	if n := indexes(2); n != want {
		t.Errorf("readers see a version with %d of %d indexes", n, want)
	}
}

// totals queries all read models. Each must count every order once.
const totals = `SELECT (SELECT count(*) FROM cqrsflow_views.orders), (SELECT count(*) FROM cqrsflow_views.orders WHERE status = 'paid'), (SELECT coalesce(sum(version), 0) FROM cqrsflow_views.orders),
	(SELECT coalesce(sum(orders), 0)::bigint FROM cqrsflow_views.customers), (SELECT coalesce(sum(orders), 0)::bigint FROM cqrsflow_views.daily_sales),
	(SELECT count(*) FROM cqrsflow_views.history_events WHERE aggregate = 'order'), (SELECT count(*) FROM cqrsflow_views.history_outcomes)`

func (b *bed) exact(when string) {
	b.t.Helper()
	n := int64(b.n)
	want := []int64{n, n, 2 * n, n, n, 2 * n, n}
	var got []int64
	defer func() {
		if b.t.Failed() {
			b.t.Logf("got %v, want %v", got, want)
			for i, p := range b.processes {
				for name, d := range p.drivers {
					ready, why := d.Ready()
					b.t.Logf("process %d, %s: ready %v %s", i, name, ready, why)
					for version, r := range d.Runners() {
						b.t.Logf("  version %d: %+v", version, r.Status())
					}
				}
			}
		}
	}()
	logtest.Until(b.t, "the totals are there "+when, func() bool {
		got = b.ints(totals, len(want))
		for i := range got {
			if got[i] > want[i] {
				b.t.Fatalf("%s: %v, want %v", when, got, want)
			}
		}

		return cmp.Equal(got, want)
	})
}

var everything = []string{"orders", "customers", "daily_sales", "history"}

// Two processes run, one is stopped and another is started in the middle, and writes and reads continue. Readers
// never see less than before, and everything is counted once.
func TestRebuildUnderLoad(t *testing.T) {
	b := newBed(t)
	b.sell(300)
	one, two := b.process(), b.process()
	one.await(t)
	two.await(t)
	b.exact("before")

	reading, stopReading := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	readers.Go(func() {
		last := make([]int64, 7)
		for reading.Err() == nil {
			got := b.ints(totals, len(last))
			for i := range got {
				if got[i] < last[i] {
					t.Errorf("readers saw %v, and then %v", last, got)
					return
				}
			}

			last = got
		}
	})
	await := b.rebuild(everything...)
	one.stop()
	b.sell(100)
	three := b.process()
	b.sell(100)
	await()
	b.sell(100)
	b.exact("after")
	stopReading()
	readers.Wait()
	two.await(t)
	three.await(t)
	for _, d := range two.drivers {
		logtest.Until(t, "the old version's runner has ended", func() bool {
			return len(d.Runners()) == 1 && d.Runners()[2] != nil
		})
	}

	for _, name := range everything {
		if err := b.versions(name).Drop(t.Context(), 1); err != nil {
			t.Error(err)
		}
	}

	b.sell(10)
	b.exact("after dropping")
}

// A projection that has stopped, because its checkpoint contradicts the log, is repaired by a rebuild.
func TestRebuildRepairsAStoppedProjection(t *testing.T) {
	b := newBed(t)
	b.sell(50)
	p := b.process()
	p.await(t)
	p.stop()
	// Partitions with only an aborted transaction have an end, too.
	for i := range 10 {
		b.log.Abort(t, "customer", logtest.One(fmt.Sprint("c-", i), &customerv1.PurchaseRecorded{}))
	}

	for _, damage := range []string{
		"next_offset = next_offset + 1000",
		"topic_id = '00000000-0000-0000-0000-000000000001'",
	} {
		if _, err := b.store.Pool().Exec(t.Context(),
			`UPDATE cqrsflow_meta.checkpoints c SET `+damage+` FROM cqrsflow_meta.projections p
			WHERE p.projection = c.projection AND p.active_version = c.version`); err != nil {
			t.Fatal(err)
		}

		if _, err := b.store.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_views.orders`); err != nil {
			t.Fatal(err)
		}

		p := b.process()
		logtest.Until(t, "the projections have stopped", func() bool {
			for _, d := range p.drivers {
				if ok, why := d.Ready(); ok || !contains(why, "stopped") {
					return false
				}
			}

			return true
		})
		b.rebuild(everything...)()
		p.await(t)
		b.sell(10)
		b.exact("after the rebuild")
		p.stop()
	}
}

// A canceled rebuild leaves nothing behind, and does not affect the active version.
func TestCancelledWhileItRuns(t *testing.T) {
	b := newBed(t)
	b.sell(20)
	p := b.process()
	p.await(t)
	v := b.versions("orders")
	// The new version cannot catch up, because its tables cannot be created.
	if _, err := b.store.Pool().Exec(t.Context(),
		`CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
			IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE schema_name = 'cqrsflow_orders_v2') THEN RAISE 'no tables here'; END IF;
		END $$;
		CREATE EVENT TRIGGER refuse ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION refuse()`); err !=
		nil {
		t.Fatal(err)
	}

	if _, _, err := v.Begin(t.Context()); err != nil {
		t.Fatal(err)
	}

	logtest.Until(t, "the driver has tried", func() bool {
		p.drivers["orders"].Wake()
		return b.ints(`SELECT count(*) FROM pg_namespace WHERE nspname = 'cqrsflow_orders_v2'`, 1)[0] > 0
	})
	if _, err := v.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}

	logtest.Until(t, "only the active version is fed", func() bool {
		r := p.drivers["orders"].Runners()
		return len(r) == 1 && r[1] != nil
	})
	b.sell(5)
	b.exact("after cancelling")
	p.await(t)
}

// Verify finds each row that differs from the log, also while orders are sold, and leaves nothing behind.
func TestVerify(t *testing.T) {
	b := newBed(t)
	b.sell(40)
	p := b.process()
	p.await(t)
	verify := func(p pgmodel.Projection) pgstore.Comparison {
		t.Helper()
		got, err := b.store.Verify(t.Context(), p, runner.Config{
			Client:         b.log.Client(),
			Aggregates:     logtest.Types(t, "order", "customer"),
			SessionTimeout: 6 * time.Second,
			Logger:         slog.New(slog.DiscardHandler),
		}, func(done, total int64) {
			if done == total {
				b.sell(1)
			}
		})
		if err != nil {
			t.Fatal(err)
		}

		return got
	}
	for _, p := range projections(t) {
		if got := verify(p); got.Drift != 0 || got.Rows == 0 {
			t.Errorf("%+v", got)
		}
	}

	if _, err := b.store.Pool().Exec(t.Context(),
		`UPDATE cqrsflow_orders_v1.states SET version = 9, state = jsonb_set(state, '{lines,0,quantity}', '2') WHERE id = 'o-1'; DELETE FROM cqrsflow_orders_v1.states WHERE id = 'o-2';
		INSERT INTO cqrsflow_orders_v1.states SELECT 'o-nobody', tenant, version, owner, state, created_at, updated_at, snapshot, bytes, words FROM cqrsflow_orders_v1.states WHERE id = 'o-5';
		UPDATE cqrsflow_history_v1.events SET data = '\x00' WHERE stream = 'o-4' AND version = 2`); err != nil {
		t.Fatal(err)
	}

	got := verify(projections(t)[0])
	if got.Drift != 3 || len(got.Differences) != 3 || !contains(got.Differences[0].String(), "states o-1: state is") ||
		!contains(got.Differences[0].Detail, "version is 9, not 2") ||
		got.Differences[1].String() != "states o-2: it is missing" ||
		got.Differences[2].String() != "states o-nobody: the log has no such row" {
		t.Errorf("%+v", got)
	}

	if got := verify(projections(t)[3]); got.Drift != 1 || got.Differences[0].Key != `["order", "o-4", "", 2]` ||
		!contains(got.Differences[0].Detail, "data is") {
		t.Errorf("%+v", got)
	}

	// One that cannot end says so, instead of waiting for ever.
	p.stop()
	if _, err := b.store.Pool().Exec(t.Context(),
		`UPDATE cqrsflow_meta.checkpoints SET next_offset = next_offset + 1000 WHERE projection = 'orders' AND partition = 0`); err != nil {
		t.Fatal(err)
	}

	if _, err := b.store.Verify(t.Context(), projections(t)[0], runner.Config{
		Client:         b.log.Client(),
		Aggregates:     logtest.Types(t, "order"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, func(int64, int64) {
		if _, err := b.store.Pool().Exec(t.Context(),
			`DELETE FROM cqrsflow_meta.versions WHERE state = 'verifying'`); err != nil {
			t.Error(err)
		}
	}); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("another verification has begun: %v", err)
	}

	if n := b.ints(`SELECT count(*), (SELECT count(*) FROM cqrsflow_meta.versions), (SELECT count(*) FROM pg_namespace WHERE nspname ~ '_v[0-9]+$') FROM cqrsflow_meta.projections`, 3); n[0] != n[1] || n[0] != n[2] {
		t.Errorf("there are %d projections, %d versions and %d schemas", n[0], n[1], n[2])
	}
}

// Verify does not take numbers for floats: the largest integers differ by one, and a negative zero is itself.
func TestVerifyComparesNumbersExactly(t *testing.T) {
	b := newBed(t)
	b.sell(3)
	numbers := pgmodel.Projection{
		Aggregates: []string{"order"},
		Model: pgmodel.FromSpec(postgres.Spec{
			Name: "numbers", SchemaVersion: 1,
			Migrations: fstest.MapFS{
				"00001_numbers.sql": {
					Data: []byte("-- +goose Up\nCREATE TABLE numbers (id text PRIMARY KEY, large bigint, zero " +
						"float8, state jsonb);"),
				},
			},
			On: []postgres.Handler{postgres.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPaid) {
				q.Queue(`INSERT INTO numbers VALUES ($1, 9223372036854775807, '-0', '[9223372036854775807, -0.0]')`,
					string(e.Stream))
			})},
		}),
	}
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: b.url}, numbers.Model); err != nil {
		t.Fatal(err)
	}

	b.program(numbers).await(t)
	logtest.Until(t, "there are three rows", func() bool {
		return b.ints(`SELECT count(*) FROM cqrsflow_views.numbers`, 1)[0] == 3
	})
	if _, err := b.store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.numbers SET large = large - 1 WHERE id = 'o-1';
		UPDATE cqrsflow_views.numbers SET state = '[9223372036854775806, -0.0]' WHERE id = 'o-2'`); err != nil {
		t.Fatal(err)
	}

	got, err := b.store.Verify(t.Context(), numbers, runner.Config{
		Client:         b.log.Client(),
		Aggregates:     logtest.Types(t, "order"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, nil)
	if err != nil || got.Rows != 3 || got.Drift != 2 ||
		got.Differences[0].String() != "numbers o-1: large is 9223372036854775806, not 9223372036854775807" ||
		got.Differences[1].Key != "o-2" {
		t.Errorf("%+v, %v", got, err)
	}
}

// Outcomes that the log no longer has are kept by a rebuild of the history, and no difference for Verify.
func TestOldOutcomesAreKept(t *testing.T) {
	b := newBed(t)
	b.sell(3)
	p := b.process()
	p.await(t)
	if _, err := b.store.Pool().Exec(t.Context(),
		`INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, command_id, kind, version, replayed, recorded_time, partition, command_offset, outcome_offset, parked)
		VALUES ('order', 'o-0', 'old', 2, 0, false, now(), 99, 1, 1, false)`); err != nil {
		t.Fatal(err)
	}

	got, err := b.store.Verify(t.Context(), projections(t)[3], runner.Config{
		Client:         b.log.Client(),
		Aggregates:     logtest.Types(t, "order", "customer"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, nil)
	if err != nil || got.Drift != 0 {
		t.Errorf("%+v, %v", got, err)
	}

	b.rebuild("history")()
	if n := b.ints(`SELECT count(*) FROM cqrsflow_views.history_outcomes WHERE command_id = 'old'`, 1)[0]; n != 1 {
		t.Errorf("%d old outcomes are left", n)
	}
}

// later is the read model "orders" of a program with another schema version.
type later struct{ states.Model }

func (l later) SchemaVersion() int { return l.Model.SchemaVersion() + 1 }

func (l later) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	if err := l.Model.Apply(ctx, tx, b); err != nil {
		return err
	}

	_, err := tx.Exec(ctx, markLater)
	return err
}

func (l later) Queue(ctx context.Context, q *pgx.Batch, b *runner.Batch, current pgmodel.Tables) error {
	defer q.Queue(markLater)
	return l.Model.Queue(ctx, q, b, current)
}

const markLater = `UPDATE states SET state = state || '{"cancelReason": "later"}'`

// A program with a later schema version starts beside the old one. Readers see the old rows, which the old program
// keeps up to date, until the new ones are complete. The old program then stops, and Ready returns the command for
// returning to it, which the test runs.
func TestNewProgramBuildsItsOwnShape(t *testing.T) {
	b := newBed(t)
	b.sell(50)
	before := b.process()
	before.await(t)
	projection := projections(t)[0]
	projection.Model = later{projection.Model.(states.Model)}
	if err := pgstore.Migrate(t.Context(), pgstore.Config{URL: b.url}, projection.Model); err != nil {
		t.Fatal(err)
	}

	b.sell(5)
	b.exact("before the new program runs")
	after := b.program(projection)
	after.await(t)
	b.exact("after the switch")
	if n := b.ints(`SELECT count(*) FROM cqrsflow_views.orders WHERE state->>'cancelReason' IS DISTINCT FROM 'later'`,
		1)[0]; n != 0 {
		t.Errorf("%d rows are of the old schema version", n)
	}

	logtest.Until(t, "the old program has noticed", func() bool {
		ok, why := before.drivers["orders"].Ready()
		return !ok && contains(why, "later release") && contains(why, "rebuild orders") &&
			len(before.drivers["orders"].Runners()) == 0
	})
	b.sell(5)
	b.exact("fed by the new program")
	outdated := b.process()
	logtest.Until(t, "an old program says at its start what to do", func() bool {
		return contains(outdated.log.String(), "this release is older than the read model") &&
			contains(outdated.log.String(), "rebuild orders")
	})
	outdated.stop()

	after.stop()
	b.rebuild("orders")() // requested by the old program
	before.await(t)
	b.exact("fed by the old program")
	if n := b.ints(`SELECT count(*) FROM cqrsflow_views.orders WHERE state->>'cancelReason' = 'later'`, 1)[0]; n != 0 {
		t.Errorf("%d rows are of the later schema version", n)
	}
}

// Queries that wait for positions, or for parked streams, follow a switch.
func TestQueriesFollowASwitch(t *testing.T) {
	b := newBed(t)
	b.sell(10)
	p := b.process()
	p.await(t)
	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{
		Pool:        b.store.Pool(),
		Recheck:     time.Minute,
		IdleRecheck: time.Minute,
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- waiter.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	parked := readstore.NewHistory(b.store.Pool(), shoptest.Order)
	isParked := func() bool {
		ok, err := parked.IsDeadLettered(t.Context(), "orders", "order", "o-1")
		if err != nil {
			t.Fatal(err)
		}

		return ok
	}
	if _, err := b.store.Pool().Exec(t.Context(),
		`INSERT INTO cqrsflow_meta.parked (projection, version, aggregate, source, partition, "offset", stream, reason, attempts, parked_at)
		VALUES ('orders', 1, 'order', 'events', 9, 1, 'o-1', 'no', 1, now())`); err != nil {
		t.Fatal(err)
	}

	if !isParked() {
		t.Error("what the active version has parked is not seen")
	}

	b.rebuild("orders")()
	if isParked() {
		t.Error("what a retired version has parked is still seen")
	}

	// The waiter only reads again when notified, so this shows that it gets the notifications of the new version.
	e := b.log.Append(t, "order", logtest.One("o-1", &orderv1.OrderShipped{}))[0]
	waiting, stop := context.WithTimeout(t.Context(), 20*time.Second)
	defer stop()
	through, err := waiter.Wait(waiting, readstore.Model{
		Name:       "orders",
		Aggregates: []string{"order"},
	}, []event.Position{e.Position()})
	if err != nil || len(through) == 0 {
		t.Errorf("%v, %v", through, err)
	}

	if v := b.ints(`SELECT version FROM cqrsflow_views.orders WHERE id = 'o-1'`, 1)[0]; v != 3 {
		t.Errorf("the order is at version %d", v)
	}
}
