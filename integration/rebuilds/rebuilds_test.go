//go:build full

// Package rebuilds_test measures how several processes share the rebuild of a list, and kills a process while it
// creates an index.
package rebuilds_test

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	partitions = 8
	// timeout only ends a test that hangs.
	timeout = 10 * time.Minute
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

// system has one process with the role project, which has filled and indexed the list of orders.
type system struct {
	*harness.System
	t     *testing.T
	db    *pgx.Conn
	first *harness.Role
	// version is the active version of the list.
	version int
}

func newSystem(t *testing.T, orders int, isPooled bool) *system {
	containers.Require(t)
	servers := harness.Servers{
		Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres: containers.Postgres(t).URL,
		Pooled:   isPooled,
	}
	s := &system{t: t, version: 1}
	s.System = harness.NewSystem(t, servers, fmt.Sprint("CQRSFLOW_PARTITIONS=", partitions))
	s.db = s.connect()

	// The work of autovacuum and of the other read models would count for whichever rebuild runs at that time.
	harness.Exec(t, s.Postgres, "ALTER SYSTEM SET autovacuum = off")
	harness.Exec(t, s.Postgres, "SELECT pg_reload_conf()")
	s.Fill(t, partitions, orders)
	s.first = s.Serve(t, "project")
	s.await(fmt.Sprintf(`SELECT count(*) > 0 FROM %s_meta.checkpoints WHERE consumer = 'orders'`, s.Prefix))
	s.Settings = append(s.Settings, "CQRSFLOW_OPS_URL="+s.first.Ops)
	s.Must(t, "consumer", "pause", "history")
	s.Must(t, "consumer", "pause", "daily_sales")

	s.await(s.isLastIndexValid())
	return s
}

// lastIndex returns the name of the index that the first version gets last.
func (s *system) lastIndex() string { return s.Prefix + "_orders_v1.states_words_idx" }

// isLastIndexValid returns a query, which has no row if the index does not exist.
func (s *system) isLastIndexValid() string {
	return `SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('` + s.lastIndex() + `')`
}

func (s *system) connect() *pgx.Conn {
	conn, err := s.SQL(s.t.Context())
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close(s.t.Context()) })
	return conn
}

// await waits until a query returns true.
func (s *system) await(query string) {
	poll.Eventually(s.t, timeout, query, func() error {
		return s.db.QueryRow(s.t.Context(), "SELECT WHERE ("+query+")").Scan()
	})
}

// databaseCPU returns the CPU time of all processes in PostgreSQL's container, including those that have ended.
func (s *system) databaseCPU() time.Duration {
	const tick = 10 * time.Millisecond
	var ticks int64
	const query = `SELECT sum(ticks::bigint)::bigint
		FROM (SELECT pid FROM pg_ls_dir('/proc') AS pid WHERE pid ~ '^[0-9]+$') AS processes,
		unnest((string_to_array(pg_read_file('/proc/' || pid || '/stat', 0, 1000, true), ' '))[14:17]) AS ticks`
	poll.Eventually(s.t, harness.Timeout, "no process ends while its CPU time is read", func() error {
		return s.db.QueryRow(s.t.Context(), query).Scan(&ticks)
	})
	return time.Duration(ticks) * tick
}

// rebuild rebuilds the list, and returns PostgreSQL's CPU time for that.
func (s *system) rebuild(description string) time.Duration {
	harness.Exec(s.t, s.Postgres, "CHECKPOINT")
	began := time.Now()
	before := s.databaseCPU()
	s.Must(s.t, "projection", "rebuild", "orders", "--no-wait")
	s.version++
	s.await(fmt.Sprintf(`SELECT active_version = %d FROM %s_meta.consumers WHERE consumer = 'orders'`,
		s.version, s.Prefix))

	used := s.databaseCPU() - before
	s.t.Logf("%s: %.1f s; PostgreSQL's CPU time is %v", description, time.Since(began).Seconds(), used)
	return used
}

// awaitReady tolerates the paused consumers, unlike harness.AwaitReady.
func awaitReady(t *testing.T, opsURL string) {
	poll.Eventually(t, harness.Timeout, "a process becomes ready", func() error {
		response, err := harness.Request(t.Context(), http.MethodGet, opsURL+"/readyz", "")
		if err == nil && response.Status != http.StatusOK {
			return fmt.Errorf("not ready: %s", response.Body)
		}

		return err
	})
}

var appliedMetric = regexp.MustCompile(`cqrsflow_consumer_applied_total\{consumer="orders",source="events"} (\S+)`)

// applied returns how many events a process has applied to the list. Each row has two events.
func applied(t *testing.T, process *harness.Role) float64 {
	response, err := harness.Request(t.Context(), http.MethodGet, process.Ops+"/metrics", "")
	require.NoError(t, err)
	match := appliedMetric.FindSubmatch(response.Body)
	require.NotNil(t, match, "the process has applied no events")
	events, err := strconv.ParseFloat(string(match[1]), 64)
	require.NoError(t, err)
	return events
}

func TestFourProcessesShareARebuild(t *testing.T) {
	// The rebuild must take much longer than the processes need to divide the partitions.
	events, err := strconv.Atoi(cmp.Or(os.Getenv("CQRSFLOW_EVENTS"), "300000"))
	require.NoError(t, err, "CQRSFLOW_EVENTS")
	s := newSystem(t, events/2, false)

	var ratios []float64
	for range 3 {
		alone := s.rebuild("one process")

		others := []*harness.Role{s.Serve(t, "project"), s.Serve(t, "project"), s.Serve(t, "project")}
		for _, process := range others {
			awaitReady(t, process.Ops)
		}

		before := applied(t, s.first)
		together := s.rebuild("four processes")
		ratios = append(ratios, together.Seconds()/alone.Seconds())

		shares := []float64{(applied(t, s.first) - before) / float64(events)}
		for _, process := range others {
			shares = append(shares, applied(t, process)/float64(events))
			process.Stop(t)
		}

		t.Logf("shares of the rows: %.2f", shares)
		assert.GreaterOrEqual(t, slices.Min(shares), 0.15, "the smallest share of the rows")
	}

	slices.Sort(ratios)
	t.Logf("PostgreSQL's CPU time, four processes to one: %.2f", ratios)
	assert.LessOrEqual(t, ratios[1], 1.2, "the median ratio")
}

// On a small machine, PostgreSQL limits a rebuild. With a tenth of a core for each process, the processes do.
func TestLimitedProcessesRebuildFasterTogether(t *testing.T) {
	s := newSystem(t, 50_000, false)
	s.first.Stop(t)
	addAndRebuild := func(count int, description string) time.Duration {
		added := make([]*harness.Limited, count)
		for i := range added {
			added[i] = s.Limited(t, 1<<30, "project")
			added[i].Cores = 0.1
			added[i].Start(t)
		}

		for _, process := range added {
			awaitReady(t, process.Ops)
		}

		s.Settings = append(s.Settings, "CQRSFLOW_OPS_URL="+added[0].Ops)
		began := time.Now()
		s.rebuild(description)
		return time.Since(began)
	}

	alone := addAndRebuild(1, "one process")
	together := addAndRebuild(3, "four processes")
	assert.Less(t, together, alone)
}

func TestAProcessIsKilledWhileItCreatesAnIndexThroughPgBouncer(t *testing.T) {
	s := newSystem(t, 4000, true)
	s.first.Stop(t)
	harness.Exec(t, s.Postgres, "DROP INDEX "+s.lastIndex())

	// A concurrent build cannot end before this transaction.
	reader := s.connect()
	_, err := reader.Exec(t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	require.NoError(t, err)
	s.first.Start(t)
	s.await(`SELECT NOT (` + s.isLastIndexValid() + `)`)

	require.NoError(t, s.first.Kill9())
	harness.Exec(t, s.Postgres, "SELECT pg_terminate_backend(pid) FROM pg_stat_progress_create_index")
	require.NoError(t, reader.Close(t.Context()))
	s.first.Start(t)
	s.await(s.isLastIndexValid())
}
