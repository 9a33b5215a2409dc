package postgres_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func versions(t *testing.T, store *postgres.Store, m words) *postgres.Versions {
	t.Helper()
	v, err := store.Versions(m)
	if err != nil {
		t.Fatal(err)
	}

	return v
}

// versionStates returns the states of the versions, oldest first, such as "1 retired, 2 active".
func versionStates(t *testing.T, v *postgres.Versions) string {
	t.Helper()
	all, err := v.Versions(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	var out []string
	for _, x := range all {
		out = append(out, string(rune('0'+x.Number))+" "+string(x.State))
	}

	return strings.Join(out, ", ")
}

// upTo returns a function that reports this end of the partition's log.
func upTo(end int64) rebuild.Ends {
	return func(context.Context) ([]runner.End, error) {
		return []runner.End{{Partition: partition, End: end}}, nil
	}
}

// begin requests a version, and opens the partition in it.
func begin(t *testing.T, v *postgres.Versions) (int, runner.Session) {
	t.Helper()
	b, began, err := v.Begin(t.Context())
	if err != nil || !began {
		t.Fatalf("began %v: %v", began, err)
	}

	sink, err := v.Prepare(t.Context(), b.Number)
	if err != nil {
		t.Fatal(err)
	}

	s, err := sink.Open(t.Context(), partition)
	if err != nil {
		t.Fatal(err)
	}

	return b.Number, s
}

func apply(t *testing.T, s runner.Session, b *readmodel.Batch) {
	t.Helper()
	if err := s.Apply(t.Context(), b); err != nil {
		t.Fatal(err)
	}
}

func switchTo(t *testing.T, v *postgres.Versions, version int, end int64) bool {
	t.Helper()
	ok, err := v.Switch(t.Context(), version, upTo(end))
	if err != nil {
		t.Fatal(err)
	}

	return ok
}

func TestSwitchHappensWhenTheNewVersionHasCaughtUp(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	old := session(t, sink)
	apply(t, old, batch(0, 2000, wordEvent("a", 1, "one")))
	n, s := begin(t, v)
	again, began, err := v.Begin(t.Context())
	require.NoError(t, err)
	assert.False(t, began, "the second request began a version")
	assert.Equal(t, n, again.Number)

	apply(t, s, batch(0, 500, wordEvent("a", 1, "one"), wordEvent("b", 1, "more")))
	if switchTo(t, v, n, 2000) {
		t.Error("switched long before it has caught up")
	}

	apply(t, s, batch(500, 1999))
	if switchTo(t, v, n, 2500) {
		t.Error("switched one record before it has caught up")
	}

	if got := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); got != 1 {
		t.Errorf("readers see %d rows of the old version, want 1", got)
	}

	apply(t, s, batch(1999, 2000))
	if !switchTo(t, v, n, 2500) {
		t.Fatal("no switch although the new version has reached the old one")
	}
	if !switchTo(t, v, n, 2500) {
		t.Error("a repeated switch does not report that the version is active")
	}

	if got := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); got != 2 {
		t.Errorf("readers see %d rows of the new version, want 2", got)
	}

	if got := versionStates(t, v); got != "1 retired, 2 active" {
		t.Errorf("got the versions %s, want 1 retired, 2 active", got)
	}

	if err := old.Apply(t.Context(), batch(2000, 2001, wordEvent("c", 1, "late"))); !errors.Is(err, wire.ErrFenced) {
		t.Errorf("writing the retired version returned %v, want ErrFenced", err)
	}

	if _, err := sink.Open(t.Context(), partition); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("opening the retired version returned %v, want ErrUnavailable", err)
	}
}

// If the old version has stopped because its checkpoint is beyond the log's end or belongs to another topic, the new
// version must reach the log's end.
func TestVersionWhoseLogWasLostIsReplacedAtTheLogsEnd(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]func(*readmodel.Batch){
		"beyond the end": func(*readmodel.Batch) {},
		"another topic":  func(b *readmodel.Batch) { b.To.TopicID = [16]byte{1} },
	} {
		t.Run(name, func(t *testing.T) {
			store, sink := open(t, words{})
			v := versions(t, store, words{})
			b := batch(0, 900, wordEvent("a", 1, "one"))
			lost(b)
			apply(t, session(t, sink), b)
			n, s := begin(t, v)
			apply(t, s, batch(0, 9))
			if switchTo(t, v, n, 10) {
				t.Error("switched before the log's end")
			}

			apply(t, s, batch(9, 10))
			if !switchTo(t, v, n, 10) {
				t.Error("not switched at the log's end")
			}
		})
	}
}

func TestConcurrentSwitchesSwitchOnce(t *testing.T) {
	t.Parallel()
	store, _ := open(t, words{})
	v := versions(t, store, words{})
	n, s := begin(t, v)
	apply(t, s, batch(0, 5, wordEvent("a", 1, "one")))
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			for {
				ok, err := v.Switch(t.Context(), n, upTo(5))
				if err != nil {
					t.Error(err)
				}
				if ok || err != nil {
					return
				}
			}
		})
	}

	wg.Wait()
	if got := versionStates(t, v); got != "1 retired, 2 active" {
		t.Errorf("got the versions %s, want 1 retired, 2 active", got)
	}
}

// applyWhenFree applies a batch as a runner does: it retries while Apply returns ErrHeld.
func applyWhenFree(ctx context.Context, s runner.Session, b *readmodel.Batch) error {
	for {
		if err := s.Apply(ctx, b); !errors.Is(err, runner.ErrHeld) {
			return err
		}

		if err := backoff.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}

func TestOldVersionWaitsWhileItIsCompared(t *testing.T) {
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	old := session(t, sink)
	apply(t, old, batch(0, 5, wordEvent("a", 1, "one")))
	n, s := begin(t, v)
	// The new version is one batch behind. It catches up while the old version is paused.
	apply(t, s, batch(0, 4))
	held := make(chan struct{})
	var once sync.Once
	ends := func(ctx context.Context) ([]runner.End, error) {
		if count(t, store,
			`SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock' AND granted AND objid = 1`) > 0 {
			once.Do(func() { close(held) })
		}

		return upTo(100)(ctx)
	}
	done := make(chan error, 1)
	go func() {
		<-held
		done <- applyWhenFree(context.Background(), old, batch(5, 6, wordEvent("a", 2, "two")))
	}()
	go func() {
		<-held
		if err := s.Apply(context.Background(), batch(4, 5, wordEvent("a", 1, "one"))); err != nil {
			t.Error(err)
		}
	}()
	ok, err := v.Switch(t.Context(), n, ends)
	if err != nil || !ok {
		t.Fatalf("switched %v: %v", ok, err)
	}

	if err := <-done; !errors.Is(err, wire.ErrFenced) {
		t.Errorf("writing the old version during the comparison returned %v, want ErrFenced", err)
	}
}

// Waiting batches of the old version do not occupy the connections that the new version needs.
func TestBatchesThatWaitLeaveConnections(t *testing.T) {
	plain := pgtest.URL(t)
	url := plain + "&pool_max_conns=3"
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
		t.Fatal(err)
	}

	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	if n := store.Pool().Config().MaxConns; n != 3 {
		t.Fatalf("the pool has up to %d connections, want 3 as in the URL", n)
	}

	v := versions(t, store, words{})
	n, s := begin(t, v)
	old, err := store.Sink(words{}, 1)
	if err != nil {
		t.Fatal(err)
	}

	held := make(chan struct{})
	var once sync.Once
	ends := func(ctx context.Context) ([]runner.End, error) {
		conn, err := pgx.Connect(ctx, plain)
		if err != nil {
			return nil, err
		}
		defer func() { _ = conn.Close(ctx) }()
		var locks int
		if err := conn.QueryRow(ctx,
			`SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock' AND granted AND objid = 1
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`).Scan(&locks); err != nil {
			return nil, err
		}

		if locks > 0 {
			once.Do(func() { close(held) })
		}

		return upTo(1)(ctx)
	}
	var waiting sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for number := range int32(8) {
		waiting.Go(func() {
			<-held
			p := partition
			p.Number = number + 10
			session, err := old.Open(ctx, p)
			if err != nil {
				return // the switch was faster
			}

			b := batch(0, 1, wordEvent("a", 1, "one"))
			b.Partition = p
			_ = applyWhenFree(ctx, session, b) // until the switch, or the end of the test
		})
	}

	waiting.Go(func() {
		<-held
		if err := s.Apply(ctx, batch(0, 1, wordEvent("b", 1, "new"))); err != nil {
			t.Error(err)
		}
	})
	ok, err := v.Switch(t.Context(), n, ends)
	if err != nil || !ok {
		t.Errorf("switched %v: %v", ok, err)
	}

	cancel()
	once.Do(func() { close(held) })
	waiting.Wait()
}

// During switches, readers continue on the same connections with their prepared statements, and never see an
// intermediate state.
func TestReadersGoOnThroughSwitches(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	var all []event.Recorded
	for i := range 20 {
		all = append(all, wordEvent(string(rune('a'+i)), 1, "word"))
	}

	apply(t, session(t, sink), batch(0, 5, all...))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	reads := make([]int, 4)
	for i := range reads {
		wg.Go(func() {
			for ctx.Err() == nil {
				var n int
				// The query reads the view twice, and both reads must see the same version.
				err := store.Pool().QueryRow(t.Context(),
					`SELECT count(*) FROM cqrsflow_views.words w JOIN cqrsflow_views.words x USING (stream, version)`).Scan(&n)
				if err != nil || n != len(all) {
					t.Errorf("a reader sees %d rows: %v", n, err)
					return
				}

				reads[i]++
			}
		})
	}

	for range 5 {
		n, s := begin(t, v)
		apply(t, s, batch(0, 5, all...))
		for !switchTo(t, v, n, 5) {
			t.Log("a reader was in the way")
		}
	}

	cancel()
	wg.Wait()
	if slices.Min(reads) == 0 {
		t.Errorf("reads: %v, want at least one for each reader", reads)
	}

	if got := versionStates(t, v); got != "5 retired, 6 active" {
		t.Errorf("got %s, want 5 retired, 6 active, because a rebuild drops retired versions", got)
	}

	if n := count(t, store, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'cqrsflow\_words\_v%'`); n != 2 {
		t.Errorf("got %d schemas, want 2", n)
	}
}

// Privileges granted on the views, and other views based on them, remain after a switch.
func TestGrantsOnViewsStay(t *testing.T) {
	t.Parallel()
	store, _ := open(t, words{})
	v := versions(t, store, words{})
	if _, err := store.Pool().Exec(t.Context(),
		`DO $$ BEGIN CREATE ROLE words_reader; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
		GRANT SELECT ON cqrsflow_views.words TO words_reader; CREATE VIEW mine AS SELECT word FROM cqrsflow_views.words`); err != nil {
		t.Fatal(err)
	}

	n, s := begin(t, v)
	apply(t, s, batch(0, 5, wordEvent("a", 1, "one")))
	if !switchTo(t, v, n, 5) {
		t.Fatal("not switched")
	}

	if n := count(t, store,
		`SELECT count(*) FROM mine WHERE has_table_privilege('words_reader', 'cqrsflow_views.words', 'SELECT')`); n !=
		1 {
		t.Error("the grant, or the view, is gone")
	}
}

func TestCancelAndDrop(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	if _, err := v.Cancel(t.Context()); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("Cancel without a rebuild returned %v, want ErrNotFound", err)
	}

	n, s := begin(t, v)
	apply(t, s, batch(0, 5, wordEvent("a", 1, "one")))
	for version, word := range map[int]string{1: "active", n: "cancel"} {
		if err := v.Drop(t.Context(), version); !errors.Is(err, event.ErrInvalid) ||
			!strings.Contains(err.Error(), word) {
			t.Errorf("drop version %d: %v, want ErrInvalid", version, err)
		}
	}

	if err := v.Drop(t.Context(), 7); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("dropping an unknown version returned %v, want ErrNotFound", err)
	}

	if got, err := v.Cancel(t.Context()); err != nil || got != n {
		t.Fatalf("cancelled %d: %v", got, err)
	}

	if err := s.Apply(t.Context(), batch(5, 6)); !errors.Is(err, wire.ErrFenced) {
		t.Errorf("writing a canceled version returned %v, want ErrFenced", err)
	}

	if _, err := v.Prepare(t.Context(), n); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("preparing a canceled version returned %v, want ErrNotFound", err)
	}

	if got := count(t, store,
		`SELECT (SELECT count(*) FROM cqrsflow_meta.checkpoints) + (SELECT count(*) FROM pg_namespace WHERE nspname = 'cqrsflow_words_v2')`); got != 0 {
		t.Error("something of the cancelled version is left")
	}

	apply(t, session(t, sink), batch(0, 5, wordEvent("a", 1, "one")))
	n, s = begin(t, v)
	if n != 3 {
		t.Errorf("the new version has the number %d, want the unused number 3", n)
	}

	apply(t, s, batch(0, 5, wordEvent("a", 1, "one")))
	if !switchTo(t, v, n, 5) {
		t.Fatal("not switched")
	}

	if err := v.Drop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}

	if got := versionStates(t, v); got != "3 active" {
		t.Errorf("got the versions %s, want 3 active", got)
	}

	if got := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); got != 1 {
		t.Errorf("got %d rows are left of the active version, want 1", got)
	}
}

// The creation of a version's tables holds the version's row, and takes the writers' lock on a second connection. A
// drop must take the locks in the same order.
func TestCancelWhileTablesAreCreated(t *testing.T) {
	store, _ := open(t, words{})
	v := versions(t, store, words{})
	n, _ := begin(t, v)
	making, err := store.Pool().Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = making.Rollback(context.WithoutCancel(t.Context())) }()
	if _, err := making.Exec(t.Context(),
		`SELECT FROM cqrsflow_meta.versions WHERE consumer = 'words' AND version = $1 FOR SHARE`, n); err != nil {
		t.Fatal(err)
	}

	cancelled := make(chan error, 1)
	go func() {
		_, err := v.Cancel(t.Context())
		cancelled <- err
	}()
	for count(t, store,
		`SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()`) == 0 {
		select {
		case err := <-cancelled:
			t.Fatalf("Cancel returned %v without waiting for the lock", err)
		default:
		}
	}

	if count(t, store,
		`SELECT count(*) FROM (SELECT pg_try_advisory_xact_lock(hashtext('words'), $1)) AS l(got) WHERE got`, n) == 0 {
		t.Error("the drop holds a lock that the creation of the tables needs")
	}

	if err := making.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}

	if err := <-cancelled; err != nil {
		t.Error(err)
	}
}

// reshaped is words with other columns, so its view cannot be replaced in place.
type reshaped struct{ words }

func (reshaped) SchemaVersion() int { return 2 }

func (reshaped) Views() map[string]string { return map[string]string{"words": "shorter"} }

func (r reshaped) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if _, err := tx.Exec(ctx, `CREATE OR REPLACE VIEW shorter AS SELECT word FROM words`); err != nil {
		return err
	}

	return r.words.Apply(ctx, tx, b)
}

// A release with a later schema version requests a new version of the read model. Readers see the old version until the
// new one is complete. The old release may still run or restart, and does not interfere.
func TestNewSchemaVersionIsBuiltBeforeReadersSeeIt(t *testing.T) {
	t.Parallel()
	store, sink := open(t, words{})
	url := store.Pool().Config().ConnString()
	apply(t, session(t, sink), batch(0, 5, wordEvent("a", 1, "one")))
	v := versions(t, store, words{})
	if _, _, err := v.Begin(t.Context()); err != nil { // a rebuild of the old schema version that never completes
		t.Fatal(err)
	}

	for range 2 {
		if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, reshaped{}); err != nil {
			t.Fatal(err)
		}
	}

	all, err := v.Versions(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.EqualValues(t, 3, all[1].Number)
	require.EqualValues(t, 2, all[1].SchemaVersion)
	require.Equal(t, operator.VersionBuilding, all[1].State)

	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
		t.Fatal(err)
	}

	if got := versionStates(t, v); got != "1 active, 3 building" {
		t.Errorf("after the old program has started again: %s, want 1 active, 3 building", got)
	}

	apply(t, session(t, sink), batch(5, 6, wordEvent("a", 2, "two")))
	if n := count(t, store, "SELECT count(version) FROM cqrsflow_views.words"); n != 2 {
		t.Errorf("readers see %d rows of the old schema version, want 2", n)
	}

	next, err := store.Versions(reshaped{})
	if err != nil {
		t.Fatal(err)
	}

	s2, err := next.Prepare(t.Context(), 3)
	if err != nil {
		t.Fatal(err)
	}

	s, err := s2.Open(t.Context(), partition)
	if err != nil {
		t.Fatal(err)
	}

	apply(t, s, batch(0, 6, wordEvent("a", 1, "one"), wordEvent("a", 2, "two"), wordEvent("b", 1, "three")))
	if ok, err := next.Switch(t.Context(), 3, upTo(6)); err != nil || !ok {
		t.Fatalf("Switch returned %v, %v, want true", ok, err)
	}

	if n := count(t, store, "SELECT count(*) FROM cqrsflow_views.words"); n != 3 {
		t.Errorf("readers see %d rows of the new schema version, want 3", n)
	}

	if n := count(t, store,
		`SELECT count(*) FROM information_schema.columns WHERE table_schema = 'cqrsflow_views' AND table_name = 'words'`); n != 1 {
		t.Errorf("the view has %d columns, want 1", n)
	}

	if err := postgres.Migrate(t.Context(), postgres.Config{URL: url}, words{}); err != nil {
		t.Fatal(err)
	}

	if got := versionStates(t, v); got != "1 retired, 3 active" {
		t.Errorf("the old program, started after the switch: %s, want 1 retired, 3 active", got)
	}
}
