package httpapi_test

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/outage"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// report is what the callers of a failed query must be told.
type report struct {
	status       int
	code, detail string
	category     error
}

var (
	reportTimeout = report{504, "query_timeout", "time limit", query.ErrTimeout}
	reportDenied  = report{500, "misconfigured", "denies this application access", event.ErrConfig}
)

func reportUnavailable(detail string) report {
	return report{503, "unavailable", detail, event.ErrUnavailable}
}

func (want report) assertResponse(t *testing.T, got apitest.Reply) {
	t.Helper()
	problem := got.Want(want.status).Problem()
	assert.Equal(t, want.code, problem.Code)
	assert.Contains(t, problem.Detail, want.detail)
	assert.NotContains(t, got.Body, "SQLSTATE")
	isWorthRetrying := want.status == http.StatusServiceUnavailable
	assert.Equal(t, isWorthRetrying, got.Header.Get("Retry-After") != "", "whether there is a Retry-After")
}

func (want report) assertError(t *testing.T, err error) {
	t.Helper()
	require.Error(t, err)
	assert.Contains(t, api.ProblemOf(err).Detail, want.detail)
	if want.category != nil {
		assert.ErrorIs(t, err, want.category)
	}

	if want.status != http.StatusServiceUnavailable {
		assert.NotErrorIs(t, err, event.ErrUnavailable)
		assert.NotContains(t, err.Error(), "unavailable")
	}
}

// newFaulty returns an API whose queries use a pool with a changed configuration, and that pool. Its custom query is
// /v1/faulty.
func newFaulty(
	t *testing.T, change func(*pgxpool.Config), handle func(context.Context, *query.Request) (int, error),
) (*live, pg.DB) {
	t.Helper()
	var db pg.DB
	l := newLiveWith(t, func(cfg *queryserver.Config) {
		poolConfig := cfg.Pool.Config()
		change(poolConfig)
		pool, err := pgxpool.NewWithConfig(t.Context(), poolConfig)
		require.NoError(t, err)
		t.Cleanup(pool.Close)
		cfg.Pool.Pool = pool
		db = cfg.Pool
		spec := query.Spec[int]{Path: "/v1/faulty", Model: apitest.SalesModel.Name, Summary: "Fails.", Handle: handle}
		cfg.Queries = []queryserver.Query{
			{Operation: queryserver.OperationOf(spec), Reads: apitest.SalesModel, Action: "daily_sales.read"},
		}
	})
	return l, db
}

func (l *live) runFaulty(ctx context.Context) error {
	l.t.Helper()
	custom, err := l.service.FindCustomQuery("/v1/faulty")
	require.NoError(l.t, err)
	_, err = l.service.RunCustomQuery(ctx, reads.Request{}, custom, reads.Arguments{})
	return err
}

func execute(sql string) func(context.Context, *query.Request) (int, error) {
	return func(ctx context.Context, r *query.Request) (int, error) {
		_, err := r.Tx.Exec(ctx, sql)
		return 0, err
	}
}

func withSetting(name, value string) func(*pgxpool.Config) {
	return func(cfg *pgxpool.Config) { cfg.ConnConfig.RuntimeParams[name] = value }
}

func unchanged(*pgxpool.Config) {}

func TestEveryQueryNamesTheFaultOfPostgreSQL(t *testing.T) {
	t.Parallel()
	lockTables := func(t *testing.T, l *live) {
		tx, err := l.side.Pool().Begin(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
		_, err = tx.Exec(t.Context(),
			`LOCK TABLE cqrsflow_views.orders, cqrsflow_views.daily_sales, cqrsflow_views.history_events`)
		require.NoError(t, err)
	}
	addRole := func(options string) func(*testing.T, *live) {
		return func(t *testing.T, l *live) {
			role := pgx.Identifier{t.Name()}.Sanitize()
			pgtest.Exec(t, l.side.Pool(), `DROP ROLE IF EXISTS `+role+`; CREATE ROLE `+role+` `+options)
		}
	}
	for name, fault := range map[string]struct {
		change func(*pgxpool.Config)
		inject func(*testing.T, *live)
		want   report
	}{
		"statement": {withSetting("statement_timeout", "200"), lockTables, reportTimeout},
		"lock":      {withSetting("lock_timeout", "10"), lockTables, reportUnavailable("has locked")},
		"privilege": {nil, addRole("LOGIN"), reportDenied},
		"login":     {nil, addRole("NOLOGIN"), reportDenied},
		"limit":     {nil, addRole("LOGIN CONNECTION LIMIT 0"), reportUnavailable("too many connections")},
		"refused": {
			func(cfg *pgxpool.Config) { cfg.ConnConfig.Port = 1 },
			func(*testing.T, *live) {},
			reportUnavailable("cannot be reached"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if fault.change == nil {
				fault.change = func(cfg *pgxpool.Config) { cfg.ConnConfig.User = t.Name() }
			}

			l, _ := newFaulty(t, fault.change, execute(`SELECT FROM cqrsflow_views.daily_sales`))
			fault.inject(t, l)

			for _, path := range []string{
				"/v1/orders", "/v1/orders?q=blue", "/v1/orders/o1", "/v1/orders/o1/events", "/v1/orders/o1/state",
				"/v1/faulty",
			} {
				fault.want.assertResponse(t, l.get(path))
			}

			err := l.runFaulty(t.Context())
			fault.want.assertError(t, err)
			assert.True(t, outage.Is(err), "a subscriber must wait, instead of using up its attempts")
		})
	}
}

func TestCustomQueryNamesTheFaultOfItsStatement(t *testing.T) {
	t.Parallel()
	idle := func(ctx context.Context, r *query.Request) (int, error) {
		if _, err := r.Tx.Exec(ctx, `SET LOCAL idle_in_transaction_session_timeout = 1`); err != nil {
			return 0, err
		}

		_, err := r.Tx.Conn().WaitForNotification(ctx) // returns when the server ends the session
		return 0, err
	}
	for name, fault := range map[string]struct {
		handle func(context.Context, *query.Request) (int, error)
		want   report
	}{
		"idle transaction": {idle, reportTimeout},
		"canceled": {
			execute(`SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(10)`),
			reportUnavailable("has canceled"),
		},
		"full disk": {
			execute(`DO $$ BEGIN RAISE disk_full; END $$`),
			reportUnavailable("disk space"),
		},
		"temporary files": {
			execute(`SET LOCAL temp_file_limit = 0; SET LOCAL work_mem = 64; SELECT * FROM generate_series(1, 100000)`),
			report{422, "query_too_large", "temporary space", event.ErrInvalid},
		},
		"write": {execute(`CREATE TABLE written ()`), report{500, "internal", "went wrong", nil}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, _ := newFaulty(t, unchanged, fault.handle)
			fault.want.assertResponse(t, l.get("/v1/faulty"))
			fault.want.assertError(t, l.runFaulty(t.Context()))
		})
	}
}

func TestQueryThatRunsOutOfTimeSaysWhatItWaitedFor(t *testing.T) {
	t.Parallel()
	oneConnection := func(cfg *pgxpool.Config) { cfg.MaxConns = 1 }
	l, db := newFaulty(t, oneConnection, execute(`SELECT pg_sleep(10)`))
	run := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return l.runFaulty(ctx)
	}

	conn, err := db.Acquire(t.Context())
	require.NoError(t, err)
	err = run()
	conn.Release()
	reportUnavailable("No connection").assertError(t, err)

	err = run()
	reportTimeout.assertError(t, err)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestQueryThatItsCallerCancelsBlamesNoServer(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l, _ := newFaulty(t, unchanged, func(ctx context.Context, r *query.Request) (int, error) {
		cancel()
		return execute(`SELECT 1`)(ctx, r)
	})

	err := l.runFaulty(ctx)

	require.ErrorIs(t, err, context.Canceled)
	assert.NotErrorIs(t, err, event.ErrUnavailable)
	assert.NotErrorIs(t, err, query.ErrTimeout)
}

// A query first needs the checkpoints, so a fault that affects all connections ends it before its own statement.
func TestQueryNamesTheFaultThatHidesTheCheckpoints(t *testing.T) {
	t.Parallel()
	_, db := newFaulty(t, func(cfg *pgxpool.Config) { cfg.ConnConfig.User = "nobody" }, execute(`SELECT 1`))
	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{Pool: db, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = waiter.Run(t.Context()) })
	t.Cleanup(running.Wait)
	l := newLive(t, func(s *apitest.Setup) { s.Progress[apitest.SalesModel.Name] = waiter.Of(apitest.SalesModel) })

	_, _, err = l.service.BeginRead(t.Context(), reads.Request{Timeout: 2 * time.Second}, apitest.SalesModel)

	reportDenied.assertError(t, err)
}
