//go:build integration || full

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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

func TestMain(m *testing.M) {
	// The drivers of a test poll every 20 ms. With more tests at a time, a switch can miss its timeout again and again.
	testmode.SetParallelism(3)
	pgtest.Main(m)
}

const partitions = 3

// fixture has a log and a database with all read models.
type fixture struct {
	t     *testing.T
	log   *logtest.Log
	url   string
	store *postgres.Store
	n     int // orders in the log
	// pollInterval is Config.PollInterval of the drivers.
	pollInterval time.Duration
	// activeVersionTimeout is Config.ActiveVersionTimeout of the drivers.
	activeVersionTimeout time.Duration
	// batchRecords is Config.BatchRecords of the runners.
	batchRecords int
	// wrapStore returns Config.Store of a driver.
	wrapStore func(rebuild.Store) rebuild.Store
	// processes contains every process that was started.
	processes []*process
}

// projections returns all projections. The list of orders is the first.
func projections(t testing.TB) []readmodel.Projection {
	t.Helper()
	return []readmodel.Projection{
		lists.Projection(enginetest.List(t, "order")),
		lists.Projection(enginetest.List(t, "customer")),
		enginetest.Sales,
		history.Projection(),
	}
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

func newFixture(t *testing.T) *fixture {
	t.Helper()
	url := migrated.URL(t, func(url string) error {
		return postgres.Migrate(t.Context(), postgres.Config{URL: url}, enginetest.Models(projections(t)...)...)
	})
	f := &fixture{
		t:            t,
		log:          logtest.New(t, partitions, "order", "customer"),
		url:          url,
		pollInterval: 20 * time.Millisecond,
		batchRecords: 20,
		wrapStore:    func(store rebuild.Store) rebuild.Store { return store },
	}
	f.store = f.connect()
	return f
}

func (f *fixture) connect() *postgres.Store {
	f.t.Helper()
	store, err := postgres.Open(f.t.Context(), postgres.Config{URL: f.url, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		f.t.Fatal(err)
	}

	f.t.Cleanup(store.Close)
	return store
}

// sell appends n paid orders and their customers' purchases.
func (f *fixture) sell(n int) {
	f.t.Helper()
	usd := &typev1.Money{Amount: "1.00", Currency: "USD"}
	var orders, customers []logtest.Command
	for range n {
		id := fmt.Sprint("o-", f.n)
		f.n++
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

	f.log.Append(f.t, "order", orders...)
	f.log.Append(f.t, "customer", customers...)
}

// process has the drivers of all projections in one process. stop shuts it down.
type process struct {
	drivers map[string]*rebuild.Driver
	stop    func()
	log     logBuffer
}

// logBuffer collects the log output of a process.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (o *logBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text = append(o.text, p...)
	return len(p), nil
}

func (o *logBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.text)
}

func (f *fixture) startProcess() *process { return f.startProcessWith(projections(f.t)...) }

// newProcess returns a process with the given projections, which does not run yet.
func (f *fixture) newProcess(store *postgres.Store, projections ...readmodel.Projection) *process {
	f.t.Helper()
	client, err := kgo.NewClient(f.log.Client()...)
	if err != nil {
		f.t.Fatal(err)
	}

	f.t.Cleanup(client.Close)
	p := &process{drivers: map[string]*rebuild.Driver{}}
	shared := runner.NewFeed(f.log.Client(), slog.New(slog.NewTextHandler(&p.log, nil)))
	for _, projection := range projections {
		versions, err := store.Versions(projection.Model)
		if err != nil {
			f.t.Fatal(err)
		}

		config, err := runner.ConfigOf(projection, runner.Config{
			Client:                 f.log.Client(),
			Aggregates:             logtest.Types(f.t, "order", "customer"),
			BatchRecords:           f.batchRecords,
			SharedFeed:             shared,
			DeadLetterPollInterval: 20 * time.Millisecond,
			EndsInterval:           50 * time.Millisecond,
			RetryMin:               5 * time.Millisecond,
			SessionTimeout:         6 * time.Second,
			Logger:                 slog.New(slog.NewTextHandler(&p.log, nil)),
		})
		if err != nil {
			f.t.Fatal(err)
		}

		d, err := rebuild.New(rebuild.Config{
			Runner:               config,
			SchemaVersion:        projection.Model.SchemaVersion(),
			Store:                f.wrapStore(versions),
			Admin:                kadm.NewClient(client),
			PollInterval:         f.pollInterval,
			ActiveVersionTimeout: f.activeVersionTimeout,
		})
		if err != nil {
			f.t.Fatal(err)
		}

		p.drivers[projection.Model.Name()] = d
	}

	return p
}

// startProcessWith starts a process with the given projections.
func (f *fixture) startProcessWith(projections ...readmodel.Projection) *process {
	f.t.Helper()
	store := f.connect()
	p := f.newProcess(store, projections...)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = store.Run(ctx) })
	for _, d := range p.drivers {
		wg.Go(func() {
			if err := d.Run(ctx); err != nil {
				f.t.Error(err)
			}
		})
	}

	f.processes = append(f.processes, p)
	var once sync.Once
	p.stop = func() { once.Do(func() { cancel(); wg.Wait() }) }
	f.t.Cleanup(p.stop)
	f.t.Cleanup(func() {
		if f.t.Failed() {
			p.report(f.t)
		}
	})
	return p
}

// report logs what the process has been doing, which a timeout alone does not say.
func (p *process) report(t *testing.T) {
	for name, driver := range p.drivers {
		for version, running := range driver.Runners() {
			t.Logf("%s, version %d: %+v", name, version, running.Status())
		}
	}

	t.Logf("the log of the process:\n%s", p.log.String())
}

func (p *process) awaitReady(t *testing.T) {
	t.Helper()
	poll.Until(t, "everything is ready", func() bool {
		for _, d := range p.drivers {
			if ok, _ := d.Ready(); !ok {
				return false
			}
		}

		return true
	})
}

func (f *fixture) versions(name string) *postgres.Versions {
	f.t.Helper()
	for _, p := range projections(f.t) {
		if p.Model.Name() == name {
			v, err := f.store.Versions(p.Model)
			if err != nil {
				f.t.Fatal(err)
			}

			return v
		}
	}

	f.t.Fatal("no projection", name)
	return nil
}

// rebuild requests new versions. await returns when readers see them.
func (f *fixture) rebuild(names ...string) (await func()) {
	f.t.Helper()
	want := map[string]int{}
	for _, name := range names {
		v, _, err := f.versions(name).Begin(f.t.Context())
		if err != nil {
			f.t.Fatal(err)
		}

		want[name] = v.Number
	}

	return func() {
		f.t.Helper()
		for _, name := range names {
			poll.Until(f.t, name+" is rebuilt", func() bool {
				all, err := f.versions(name).Versions(f.t.Context())
				if err != nil {
					f.t.Fatal(err)
				}

				active, _ := rebuild.Of(all, operator.VersionActive)
				return active.Number == want[name]
			})
		}
	}
}

// queryInts returns the n columns of a query that has one row.
func (f *fixture) queryInts(sql string, n int) []int64 {
	f.t.Helper()
	out := make([]int64, n)
	into := make([]any, n)
	for i := range out {
		into[i] = &out[i]
	}

	if err := f.store.Pool().QueryRow(f.t.Context(), sql).Scan(into...); err != nil {
		f.t.Fatal(err)
	}

	return out
}

// A version gets its indexes when it has caught up, and before readers see it.
func TestIndexesOfFilledVersions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(30)
	indexes := func(version int) int64 {
		return f.queryInts(fmt.Sprintf(`SELECT count(*) FROM pg_indexes WHERE schemaname = 'cqrsflow_orders_v%d' AND tablename = 'states' AND indexname <> 'states_pkey'`, version), 1)[0]
	}
	want := int64(len(lists.Model{List: enginetest.List(t, "order")}.Indexes()))
	if n := indexes(1); n != 0 {
		t.Fatalf("%d indexes on an empty table", n)
	}

	f.startProcess().awaitReady(t)
	poll.Until(t, "the first version is indexed", func() bool { return indexes(1) == want })
	f.rebuild("orders")()
	if n := indexes(2); n != want {
		t.Errorf("readers see a version with %d of %d indexes", n, want)
	}
}

// totals queries all read models. Each must count every order once.
const totals = `SELECT (SELECT count(*) FROM cqrsflow_views.orders), (SELECT count(*) FROM cqrsflow_views.orders WHERE status = 'paid'), (SELECT coalesce(sum(version), 0) FROM cqrsflow_views.orders),
	(SELECT coalesce(sum(orders), 0)::bigint FROM cqrsflow_views.customers), (SELECT coalesce(sum(orders), 0)::bigint FROM cqrsflow_views.daily_sales),
	(SELECT count(*) FROM cqrsflow_views.history_events WHERE aggregate = 'order'), (SELECT count(*) FROM cqrsflow_views.history_outcomes)`

// awaitTotals waits until every read model counts each order, and fails if an order is counted twice.
func (f *fixture) awaitTotals(when string) {
	f.t.Helper()
	n := int64(f.n)
	want := []int64{n, n, 2 * n, n, n, 2 * n, n}
	var got []int64
	defer func() {
		if f.t.Failed() {
			f.t.Logf("got %v, want %v", got, want)
			for i, p := range f.processes {
				for name, d := range p.drivers {
					ready, why := d.Ready()
					f.t.Logf("process %d, %s: ready %v %s", i, name, ready, why)
					for version, r := range d.Runners() {
						f.t.Logf("  version %d: %+v", version, r.Status())
					}
				}
			}
		}
	}()
	poll.Until(f.t, "the totals are correct "+when, func() bool {
		got = f.queryInts(totals, len(want))
		for i := range got {
			if got[i] > want[i] {
				f.t.Fatalf("%s: %v, want %v", when, got, want)
			}
		}

		return cmp.Equal(got, want)
	})
}

var allProjections = []string{"orders", "customers", "daily_sales", "history"}

// During a rebuild with two processes, one process stops and a third starts, while writes and reads continue. The
// totals that readers see never decrease, and every order is counted once.
func TestRebuildUnderLoad(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(300)
	one, two := f.startProcess(), f.startProcess()
	one.awaitReady(t)
	two.awaitReady(t)
	f.awaitTotals("before")

	reading, stopReading := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	readers.Go(func() {
		last := make([]int64, 7)
		for reading.Err() == nil {
			got := f.queryInts(totals, len(last))
			for i := range got {
				if got[i] < last[i] {
					t.Errorf("readers saw %v, and then %v", last, got)
					return
				}
			}

			last = got
		}
	})
	await := f.rebuild(allProjections...)
	one.stop()
	f.sell(100)
	three := f.startProcess()
	f.sell(100)
	await()
	f.sell(100)
	f.awaitTotals("after")
	stopReading()
	readers.Wait()
	two.awaitReady(t)
	three.awaitReady(t)
	for _, d := range two.drivers {
		poll.Until(t, "the old version's runner has ended", func() bool {
			return len(d.Runners()) == 1 && d.Runners()[2] != nil
		})
	}

	for _, name := range allProjections {
		if err := f.versions(name).Drop(t.Context(), 1); err != nil {
			t.Error(err)
		}
	}

	f.sell(10)
	f.awaitTotals("after dropping")
}

// A projection that has stopped, because its checkpoint contradicts the log, is repaired by a rebuild.
func TestRebuildRepairsAStoppedProjection(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(50)
	p := f.startProcess()
	p.awaitReady(t)
	p.stop()
	// Partitions with only an aborted transaction have an end, too.
	for i := range 10 {
		f.log.Abort(t, "customer", logtest.One(fmt.Sprint("c-", i), &customerv1.PurchaseRecorded{}))
	}

	for _, damage := range []string{
		"next_offset = next_offset + 1000",
		"topic_id = '00000000-0000-0000-0000-000000000001'",
	} {
		if _, err := f.store.Pool().Exec(t.Context(),
			`UPDATE cqrsflow_meta.checkpoints c SET `+damage+` FROM cqrsflow_meta.consumers p
			WHERE p.consumer = c.consumer AND p.active_version = c.version`); err != nil {
			t.Fatal(err)
		}

		if _, err := f.store.Pool().Exec(t.Context(), `DELETE FROM cqrsflow_views.orders`); err != nil {
			t.Fatal(err)
		}

		p := f.startProcess()
		poll.Until(t, "the projections have stopped", func() bool {
			for _, d := range p.drivers {
				if ok, why := d.Ready(); ok || !contains(why, "stopped") {
					return false
				}
			}

			return true
		})
		f.rebuild(allProjections...)()
		p.awaitReady(t)
		f.sell(10)
		f.awaitTotals("after the rebuild")
		p.stop()
	}
}

// A canceled rebuild leaves nothing behind, and does not affect the active version.
func TestCancelledWhileItRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(20)
	p := f.startProcess()
	p.awaitReady(t)
	v := f.versions("orders")
	// The new version cannot catch up, because its tables cannot be created.
	if _, err := f.store.Pool().Exec(t.Context(),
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

	poll.Until(t, "the driver has tried", func() bool {
		p.drivers["orders"].Wake()
		return f.queryInts(`SELECT count(*) FROM pg_namespace WHERE nspname = 'cqrsflow_orders_v2'`, 1)[0] > 0
	})
	if _, err := v.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}

	poll.Until(t, "only the active version is fed", func() bool {
		r := p.drivers["orders"].Runners()
		return len(r) == 1 && r[1] != nil
	})
	f.sell(5)
	f.awaitTotals("after cancelling")
	p.awaitReady(t)
}

// Verify finds each row that differs from the log, also while orders are sold, and leaves nothing behind.
func TestVerify(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(40)
	p := f.startProcess()
	p.awaitReady(t)
	verify := func(p readmodel.Projection) postgres.Comparison {
		t.Helper()
		got, err := f.store.Verify(t.Context(), p, runner.Config{
			Client:         f.log.Client(),
			Aggregates:     logtest.Types(t, "order", "customer"),
			SessionTimeout: 6 * time.Second,
			Logger:         slog.New(slog.DiscardHandler),
		}, func(done, total int64) {
			if done == total {
				f.sell(1)
			}
		})
		if err != nil {
			t.Fatal(err)
		}

		return got
	}
	for _, p := range projections(t) {
		if got := verify(p); got.Drift != 0 || got.Rows == 0 {
			t.Errorf("got %+v, want rows without drift", got)
		}
	}

	if _, err := f.store.Pool().Exec(t.Context(),
		`UPDATE cqrsflow_orders_v1.states SET version = 9, state = jsonb_set(state, '{lines,0,quantity}', '2') WHERE id = 'o-1'; DELETE FROM cqrsflow_orders_v1.states WHERE id = 'o-2';
		INSERT INTO cqrsflow_orders_v1.states (id, tenant, version, owner, state, created_at, updated_at, snapshot, bytes, words)
		SELECT 'o-nobody', tenant, version, owner, state, created_at, updated_at, snapshot, bytes, words FROM cqrsflow_orders_v1.states WHERE id = 'o-5';
		UPDATE cqrsflow_history_v1.events SET data = '\x00' WHERE stream = 'o-4' AND version = 2;
		UPDATE cqrsflow_history_v1.events SET is_latest = NOT is_latest`); err != nil {
		t.Fatal(err)
	}

	got := verify(projections(t)[0])
	assert.EqualValues(t, 3, got.Drift)
	require.Len(t, got.Differences, 3)
	assert.Contains(t, got.Differences[0].String(), "states o-1: state is")
	assert.Contains(t, got.Differences[0].Detail, "version is 9, not 2")
	assert.Equal(t, "states o-2: it is missing", got.Differences[1].String())
	assert.Equal(t, "states o-nobody: the log has no such row", got.Differences[2].String())

	got = verify(projections(t)[3])
	require.EqualValues(t, 1, got.Drift)
	assert.EqualValues(t, `["o-4", "order", "", 2]`, got.Differences[0].Key)
	assert.Contains(t, got.Differences[0].Detail, "data is")

	// A verification that cannot finish returns an error instead of waiting forever.
	p.stop()
	if _, err := f.store.Pool().Exec(t.Context(),
		`UPDATE cqrsflow_meta.checkpoints SET next_offset = next_offset + 1000 WHERE consumer = 'orders' AND partition = 0`); err != nil {
		t.Fatal(err)
	}

	if _, err := f.store.Verify(t.Context(), projections(t)[0], runner.Config{
		Client:         f.log.Client(),
		Aggregates:     logtest.Types(t, "order"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, func(int64, int64) {
		if _, err := f.store.Pool().Exec(t.Context(),
			`DELETE FROM cqrsflow_meta.versions WHERE state = 'verifying'`); err != nil {
			t.Error(err)
		}
	}); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("another verification has begun: %v, want ErrUnavailable", err)
	}

	if n := f.queryInts(`SELECT count(*), (SELECT count(*) FROM cqrsflow_meta.versions), (SELECT count(*) FROM pg_namespace WHERE nspname ~ '_v[0-9]+$') FROM cqrsflow_meta.consumers`, 3); n[0] != n[1] || n[0] != n[2] {
		t.Errorf("there are %d projections, %d versions and %d schemas, want equal numbers", n[0], n[1], n[2])
	}
}

// Verify does not compare numbers as floats. It detects a difference of one between the largest integers, and a
// negative zero equals itself.
func TestVerifyComparesNumbersExactly(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	numbers := readmodel.Projection{
		Aggregates: []string{"order"},
		Model: custom.FromSpec(projection.Spec{
			Name: "numbers", SchemaVersion: 1,
			Migrations: fstest.MapFS{
				"00001_numbers.sql": {
					Data: []byte("-- +goose Up\nCREATE TABLE numbers (id text PRIMARY KEY, large bigint, zero " +
						"float8, state jsonb);"),
				},
			},
			On: []projection.Handler{projection.On(func(q *pgx.Batch, e *event.Recorded, _ *orderv1.OrderPaid) {
				q.Queue(`INSERT INTO numbers VALUES ($1, 9223372036854775807, '-0', '[9223372036854775807, -0.0]')`,
					string(e.Stream))
			})},
		}),
	}
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, numbers.Model); err != nil {
		t.Fatal(err)
	}

	f.startProcessWith(numbers).awaitReady(t)
	poll.Until(t, "there are three rows", func() bool {
		return f.queryInts(`SELECT count(*) FROM cqrsflow_views.numbers`, 1)[0] == 3
	})
	if _, err := f.store.Pool().Exec(t.Context(), `UPDATE cqrsflow_views.numbers SET large = large - 1 WHERE id = 'o-1';
		UPDATE cqrsflow_views.numbers SET state = '[9223372036854775806, -0.0]' WHERE id = 'o-2'`); err != nil {
		t.Fatal(err)
	}

	got, err := f.store.Verify(t.Context(), numbers, runner.Config{
		Client:         f.log.Client(),
		Aggregates:     logtest.Types(t, "order"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, nil)
	require.NoError(t, err)
	assert.EqualValues(t, 3, got.Rows)
	require.EqualValues(t, 2, got.Drift)
	assert.Equal(t, "numbers o-1: large is 9223372036854775806, not 9223372036854775807", got.Differences[0].String())
	assert.EqualValues(t, "o-2", got.Differences[1].Key)
}

// A rebuild of the history keeps outcomes that have expired from the log, and Verify does not report them.
func TestOldOutcomesAreKept(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	p := f.startProcess()
	p.awaitReady(t)
	if _, err := f.store.Pool().Exec(t.Context(),
		`INSERT INTO cqrsflow_history_v1.eventless (aggregate, stream, command_id, kind, version, replayed, recorded_time, partition, command_offset, outcome_offset, dead_lettered)
		VALUES ('order', 'o-0', 'old', 2, 0, false, now(), 99, 1, 1, false)`); err != nil {
		t.Fatal(err)
	}

	got, err := f.store.Verify(t.Context(), projections(t)[3], runner.Config{
		Client:         f.log.Client(),
		Aggregates:     logtest.Types(t, "order", "customer"),
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.DiscardHandler),
	}, nil)
	if err != nil || got.Drift != 0 {
		t.Errorf("got %+v, %v, want no drift", got, err)
	}

	f.rebuild("history")()
	if n := f.queryInts(`SELECT count(*) FROM cqrsflow_views.history_outcomes WHERE command_id = 'old'`, 1)[0]; n != 1 {
		t.Errorf("got %d old outcomes are left, want 1", n)
	}
}

// laterModel is the read model "orders" of a release with a later schema version.
type laterModel struct{ lists.Model }

func (l laterModel) SchemaVersion() int { return l.Model.SchemaVersion() + 1 }

func (l laterModel) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if err := l.Model.Apply(ctx, tx, b); err != nil {
		return err
	}

	_, err := tx.Exec(ctx, markLater)
	return err
}

func (l laterModel) Queue(ctx context.Context, q *pgx.Batch, b *readmodel.Batch, current readmodel.Tables) error {
	defer q.Queue(markLater)
	return l.Model.Queue(ctx, q, b, current)
}

const markLater = `UPDATE states SET state = state || '{"cancelReason": "later"}'`

// A program with a later schema version starts beside the old one. Readers see the old rows, which the old program
// keeps up to date, until the new ones are complete. The old program then stops, and Ready returns the command for
// returning to it. An operator's rebuild returns to it, too.
func TestNewReleaseBuildsItsSchemaVersion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(50)
	before := f.startProcess()
	before.awaitReady(t)
	projection := projections(t)[0]
	projection.Model = laterModel{projection.Model.(lists.Model)}
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: f.url}, projection.Model); err != nil {
		t.Fatal(err)
	}

	f.sell(5)
	f.awaitTotals("before the new program runs")
	after := f.startProcessWith(projection)
	after.awaitReady(t)
	f.awaitTotals("after the switch")
	if n := f.queryInts(
		`SELECT count(*) FROM cqrsflow_views.orders WHERE state->>'cancelReason' IS DISTINCT FROM 'later'`,
		1)[0]; n != 0 {
		t.Errorf("%d rows are of the old schema version", n)
	}

	poll.Until(t, "the old program has noticed", func() bool {
		ok, why := before.drivers["orders"].Ready()
		return !ok && contains(why, "another release") && contains(why, "cqrsflow migrate") &&
			len(before.drivers["orders"].Runners()) == 0
	})
	f.sell(5)
	f.awaitTotals("fed by the new program")
	outdated := f.startProcess()
	poll.Until(t, "an old release logs the fix at its start", func() bool {
		return contains(outdated.log.String(), "cqrsflow migrate")
	})
	outdated.stop()

	after.stop()
	f.rebuild("orders")() // requested by the old program
	before.awaitReady(t)
	f.awaitTotals("fed by the old program")
	if n := f.queryInts(`SELECT count(*) FROM cqrsflow_views.orders WHERE state->>'cancelReason' = 'later'`,
		1)[0]; n != 0 {
		t.Errorf("%d rows are of the later schema version", n)
	}
}

// A failover of PostgreSQL has lost the request that the new release made at its start. Seed 360868496 found this.
func TestALostRequestForAVersionIsRepeated(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(5)
	before := f.startProcess()
	before.awaitReady(t)
	before.stop()

	later := projections(t)[0]
	later.Model = laterModel{later.Model.(lists.Model)}
	after := f.startProcessWith(later) // without postgres.Migrate, so the database has no request
	after.awaitReady(t)
	f.awaitTotals("after the switch")
	require.Contains(t, after.log.String(), "has been requested again")
}

// Queries for positions and for dead-lettered streams use the new version after a switch.
func TestQueriesFollowASwitch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(10)
	p := f.startProcess()
	p.awaitReady(t)
	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{
		Pool:        f.store.Pool(),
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
	histories := readstore.NewHistory(f.store.Pool(), nil, shoptest.Order)
	isDeadLettered := func() bool {
		ok, err := histories.IsDeadLettered(t.Context(), "orders", "order", "o-1")
		if err != nil {
			t.Fatal(err)
		}

		return ok
	}
	if _, err := f.store.Pool().Exec(t.Context(),
		`INSERT INTO cqrsflow_meta.dead_letters (consumer, version, aggregate, source, partition, "offset", stream, reason, attempts, dead_lettered_at)
		VALUES ('orders', 1, 'order', 'events', 9, 1, 'o-1', 'no', 1, now())`); err != nil {
		t.Fatal(err)
	}

	if !isDeadLettered() {
		t.Error("a dead letter of the active version is not visible")
	}

	f.rebuild("orders")()
	if isDeadLettered() {
		t.Error("a dead letter of a retired version is still visible")
	}

	// The waiter only reads again when notified, so this shows that it gets the notifications of the new version.
	e := f.log.Append(t, "order", logtest.One("o-1", &orderv1.OrderShipped{}))[0]
	waiting, stop := context.WithTimeout(t.Context(), 20*time.Second)
	defer stop()
	through, err := waiter.Wait(waiting, readstore.Model{
		Name:       "orders",
		Aggregates: []string{"order"},
	}, []event.Position{e.Position()})
	if err != nil || len(through) == 0 {
		t.Errorf("Wait returned %v, %v, want a position", through, err)
	}

	if v := f.queryInts(`SELECT version FROM cqrsflow_views.orders WHERE id = 'o-1'`, 1)[0]; v != 3 {
		t.Errorf("the order is at version %d, want 3", v)
	}
}
