package bench

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"text/tabwriter"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// apiRole is the child that serves queries without a gateway and without policies.
const apiRole = "api"

// userOfConnection makes each client a user with its own share of the connections to PostgreSQL.
func userOfConnection(r *http.Request) (principal.Principal, error) {
	_, port, err := net.SplitHostPort(r.RemoteAddr)
	return principal.Principal{Kind: principal.User, ID: port}, err
}

// QueriesReport is the result of the benchmark "queries".
type QueriesReport struct {
	Bench   string         `json:"bench"`
	Inputs  map[string]any `json:"inputs"`
	Results []QueryResult  `json:"results"`
}

// QueryResult contains the medians of the turns of one query on one server.
type QueryResult struct {
	Query string `json:"query"`
	// Server is "peer", "api" or "gateway".
	Server string `json:"server"`
	// Rate is in responses per second.
	Rate float64 `json:"rate"`
	// Ratio is the median of the rates, each divided by the peer's rate in the same round. It is 0 without a peer.
	Ratio float64 `json:"ratio,omitempty"`
	// ClientCPU, ProgramCPU and PostgresCPU are in µs for each response.
	ClientCPU   float64 `json:"clientCpuUs"`
	ProgramCPU  float64 `json:"programCpuUs"`
	PostgresCPU float64 `json:"postgresCpuUs"`
}

// Table writes the report as a table.
func (r *QueriesReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "query\tserver\tper second\tclient µs\tprogram µs\tPostgreSQL µs\tto peer")
	for _, q := range r.Results {
		fmt.Fprintf(tw, "%s\t%s\t%.1f\t%.0f\t%.0f\t%.0f\t",
			q.Query, q.Server, q.Rate, q.ClientCPU, q.ProgramCPU, q.PostgresCPU)
		if q.Ratio > 0 {
			fmt.Fprintf(tw, "%.2f", q.Ratio)
		}

		fmt.Fprintln(tw)
	}

	return tw.Flush()
}

// benchQueriesCmd is the subcommand "queries".
type benchQueriesCmd struct {
	childFlags
	Orders   int              `default:"200000" help:"Number of orders, of 20,000 customers."`
	Clients  int              `default:"16" help:"Number of concurrent HTTP clients. A search has only one."`
	Rounds   int              `default:"7" help:"How often each server is measured. Every second round has the reverse order."`
	Turn     time.Duration    `default:"1s" help:"Duration of one measurement."`
	Settings cmdline.Settings `embed:""`
}

func (c *benchQueriesCmd) Run(env *cmdline.Env) error {
	if c.Orders < 1 || c.Clients < 1 || c.Rounds < 1 || c.Turn <= 0 {
		return cmdline.UsageErrorf("--orders, --clients, --rounds and --turn must be positive")
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench queries", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}
	if c.Child != "" {
		return c.runChild(env, settings, orderPart())
	}

	return c.Measure(env, func(run Run) (Result, error) {
		inputs := map[string]any{"orders": c.Orders, "clients": c.Clients, "rounds": c.Rounds, "turn": c.Turn.String()}
		report := &QueriesReport{Bench: "queries", Inputs: inputs}
		on := servers{Run: run, parent: env, settings: settings, parts: []cqrsflow.Part{orderPart()}}
		return report, on.inSandbox(env.Ctx, func(ctx context.Context, s *sandbox) (err error) {
			report.Results, err = c.measure(ctx, s)
			return err
		})
	})
}

// benchQuery is a kind of request.
type benchQuery struct {
	name    string
	path    func() string
	servers []string
	clients int
}

var queryServers = []string{peerRun, apiRole, gatewayRole}

func (c *benchQueriesCmd) queries() []benchQuery {
	compared := func(name string, path func() string) benchQuery {
		return benchQuery{name: name, path: path, servers: queryServers, clients: c.Clients}
	}
	alone := func(name, path string) benchQuery {
		return benchQuery{name: name, path: func() string { return path }, servers: []string{apiRole}, clients: 1}
	}
	return []benchQuery{
		compared("row", func() string { return fmt.Sprintf("/v1/orders/order-%d", 1+rand.IntN(c.Orders)) }),
		compared("customer", func() string {
			return "/v1/orders?customer=" + shoptest.CustomerID(rand.IntN(shoptest.Customers))
		}),
		compared("page", func() string { return "/v1/orders?status=paid" }),
		alone("search, all rows", "/v1/orders?q=sku"),
		alone("search, a tenth", "/v1/orders?q="+shoptest.Words[0]),
		alone("search, few rows", "/v1/orders?q=00042"),
		alone("facet", "/v1/orders?facets=status"),
	}
}

func (c *benchQueriesCmd) measure(ctx context.Context, s *sandbox) (results []QueryResult, err error) {
	b, err := fillList(ctx, s, c.Orders)
	if err != nil {
		return nil, err
	}
	defer b.stopProcesses()

	issuer, err := prepareGateway(ctx, s)
	if err != nil {
		return nil, err
	}

	for _, server := range queryServers {
		if err := b.runRole(ctx, server); err != nil {
			return nil, err
		}
	}

	if err := startSessions(ctx, s, c.Clients); err != nil {
		return nil, err
	}

	load := queryLoad{backlog: b, issuer: issuer, rounds: c.Rounds, turn: c.Turn}
	if err := load.checkAccess(ctx, c.Clients); err != nil { // The clients are the clerks before this one.
		return nil, err
	}

	for _, q := range c.queries() {
		measured, err := load.compare(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("the query %q: %w", q.name, err)
		}

		results = append(results, measured...)
	}

	return results, nil
}

// fillList creates the rows of paid orders. It leaves nothing for autovacuum to do during the measurement.
func fillList(ctx context.Context, s *sandbox, orders int) (*backlog, error) {
	b, err := publishBacklog(ctx, s, orders)
	if err != nil {
		return nil, err
	}
	defer b.stopProcesses()

	if err := b.process(ctx); err != nil {
		return nil, err
	}

	_, err = s.db.Store.Pool().Exec(ctx, "VACUUM ANALYZE")
	s.db.checkpoint(ctx)
	return b, err
}
