package counters_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/gateway/internal/counters"
	"github.com/cqrsflow/cqrsflow/gateway/internal/limit"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

// testTimeout is the longest that a test waits. Only a test that fails waits that long.
const testTimeout = time.Minute

const routes = `
limits:
  ten: {requests: 10, window: 1h, by: address, shared: true}
  two: {requests: 2, window: 1h, by: address}
routes:
  - {get: /shared, backend: one, limits: [ten]}
  - {get: /local, backend: one, limits: [two]}
  - {get: /both, backend: one, limits: [ten, two]}
  - {post: /batch, backend: one, limits: [ten], batch: true}
`

var template pgtest.Template

// cluster is a database and the gateways that use it.
type cluster struct {
	t   *testing.T
	url string
	// admin is a connection of the database's owner. Its statements are not counted.
	admin *pgx.Conn
	// statements and fallbacks are the totals of all gateways.
	statements, fallbacks atomic.Int64
	// elapsed is the time on the gateways' clock.
	elapsed atomic.Int64
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	url := template.URL(t, func(url string) error {
		return counters.Migrate(t.Context(), pg.Database{URL: url}, pg.Names{})
	})
	return &cluster{t: t, url: url, admin: connect(t, url)}
}

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// TraceQueryStart implements pgx.QueryTracer.
func (c *cluster) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.statements.Add(1)
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (*cluster) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// advance lets time pass, for the gateways and for the windows in the database.
func (c *cluster) advance(d time.Duration) {
	c.elapsed.Add(int64(d))
	pgtest.Exec(c.t, c.admin, `UPDATE cqrsflow_limits.counters SET expires_at = expires_at - $1::interval`, d)
}

// rows returns the number of counters in the database.
func (c *cluster) rows() (n int) {
	require.NoError(c.t, c.admin.QueryRow(c.t.Context(), `SELECT count(*) FROM cqrsflow_limits.counters`).Scan(&n))
	return n
}

// gateway is a gateway with a separate local limiter and a separate pool, as in a process of its own.
type gateway struct {
	http.Handler
	store *counters.Store
}

// newGateway returns a gateway that connects to url, and waits for a statement for the given time.
func (c *cluster) newGateway(url string, timeout time.Duration) gateway {
	c.t.Helper()
	poolConfig, err := pgxpool.ParseConfig(url)
	require.NoError(c.t, err)
	poolConfig.ConnConfig.Tracer = c

	logger := slog.New(slog.DiscardHandler)
	store, err := counters.Open(c.t.Context(), counters.Config{
		Database:   pg.Database{PoolConfig: poolConfig},
		Secret:     []byte("the same in all gateways"),
		Timeout:    timeout,
		OnFallback: func() { c.fallbacks.Add(1) },
		Logger:     logger,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(store.Close)

	table, err := proxy.ParseTable("routes.yaml", []byte(routes))
	require.NoError(c.t, err)

	backend := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	began := time.Now()
	handler, err := proxy.New(proxy.Config{
		Table:     table,
		Backends:  []proxy.Backend{{Name: "one", Handler: backend}},
		Unguarded: true,
		Limiter:   limit.New(func() time.Time { return began.Add(time.Duration(c.elapsed.Load())) }),
		Counters:  store,
		Logger:    logger,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(handler.Close)
	return gateway{Handler: handler, store: store}
}

func (c *cluster) threeGateways() (gateways []gateway) {
	for range 3 {
		gateways = append(gateways, c.newGateway(c.url, testTimeout))
	}

	return gateways
}

func (g gateway) serve(r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	g.ServeHTTP(response, r)
	return response
}

func (g gateway) get(path string) *httptest.ResponseRecorder {
	return g.serve(httptest.NewRequest(http.MethodGet, path, nil))
}

func (g gateway) postBatch(lines int) *httptest.ResponseRecorder {
	return g.serve(httptest.NewRequest(http.MethodPost, "/batch", strings.NewReader(strings.Repeat("{}\n", lines))))
}

// passed sends n requests, one after the other, and returns how many have reached the backend.
func (g gateway) passed(path string, n int) (passed int) {
	for range n {
		if g.get(path).Code == http.StatusOK {
			passed++
		}
	}

	return passed
}
