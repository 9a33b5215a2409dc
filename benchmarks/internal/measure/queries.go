package measure

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// queryClients is the number of concurrent clients. Each is a clerk with a session.
const queryClients = 16

// queryServers are the processes that are compared. All run at the same time, because they read the same table.
var queryServers = []string{results.Handler, results.WithoutGateway, results.Cqrsflow}

// gatewayRoutes has a rate limit that is checked, but never reached.
const gatewayRoutes = `
builtin: false
limits:
  bench: {requests: 1000000, window: 1s, by: principal}
routes:
  - {get: /v1/orders, backend: api, limits: [bench], waits: true}
  - {get: "/v1/orders/{id}", backend: api, limits: [bench], waits: true}
`

// query is a kind of request.
type query struct {
	name string
	path func() string
}

// queries measures the queries of a list, beside a handler that was written by hand.
func (b *bench) queries(ctx context.Context) error {
	return b.withPipeline(ctx, cqrsflowProgram(), results.PartQueries, func(ctx context.Context, p *pipeline) error {
		series, err := p.fillList(ctx)
		if err != nil {
			return err
		}

		anyOrder := func() string { return "/v1/orders/" + series + "-" + strconv.Itoa(rand.IntN(p.QueryOrders)) }
		tokens, err := p.startQueryServers(ctx, anyOrder())
		if err != nil {
			return err
		}

		for _, q := range []query{
			{"row", anyOrder},
			{"customer", func() string {
				return "/v1/orders?customer=" + customerID(rand.IntN(min(p.QueryOrders, customers)))
			}},
			{"page", func() string { return "/v1/orders?status=paid" }},
		} {
			if err := p.compareQuery(ctx, q, tokens); err != nil {
				return fmt.Errorf("the query %q: %w", q.name, err)
			}
		}

		return nil
	})
}

// fillList creates a series of paid orders, and stops the program. It leaves nothing for autovacuum to do.
func (p *pipeline) fillList(ctx context.Context) (series string, err error) {
	series = p.newSeries()
	load := workload{events: 2 * p.QueryOrders, paymentDelay: promptPaymentDelay}
	if err := p.publish(ctx, load.commands(series)); err != nil {
		return "", err
	}

	if _, err := p.drain(ctx); err != nil {
		return "", err
	}

	if err := p.verifyRows(ctx); err != nil {
		return "", err
	}

	p.kill()
	_, err = p.db.Exec(ctx, "VACUUM ANALYZE")
	p.checkpoint(ctx)
	return series, err
}

// startQueryServers starts the servers, and checks their access control on the path of a row.
func (p *pipeline) startQueryServers(ctx context.Context, row string) (*tokenIssuer, error) {
	keys, routes := filepath.Join(p.dir, "token-keys"), filepath.Join(p.dir, "routes.yaml")
	tokens, err := newTokenIssuer(keys)
	if err != nil {
		return nil, err
	}

	if err := os.WriteFile(routes, []byte(gatewayRoutes), 0o600); err != nil {
		return nil, err
	}

	if err := p.reserveAddresses(queryServers...); err != nil {
		return nil, err
	}

	p.environ = append(p.environ,
		"BENCHORDERS_GATEWAY=true", "CQRSFLOW_IDENTITY_ISSUER="+issuerURL, "CQRSFLOW_IDENTITY_TOKEN_KEYS="+keys)
	if err := p.applyTopology(ctx); err != nil {
		return nil, err
	}

	if err := p.startProcesses(map[string][]string{
		results.Cqrsflow: p.serve("gateway,api", "--http", p.addresses[results.Cqrsflow],
			"--gateway-routes", routes),
		results.WithoutGateway: p.serve("api", "--http", p.addresses[results.WithoutGateway]),
		results.Handler: {
			p.built(results.Handler), "-http", p.addresses[results.Handler], "-postgres", p.database.String(),
			"-table", p.list, "-issuer", issuerURL, "-key", hex.EncodeToString(tokens.public),
		},
	}); err != nil {
		return nil, err
	}

	if err := p.startSessions(ctx); err != nil {
		return nil, err
	}

	return tokens, p.checkAccess(ctx, tokens, row)
}

// compareQuery measures a query on all servers in turns, after one round for warming up. For each server of cqrsflow,
// it records the turn with the median rate, and the median of the ratios to the handler's rate in the same round.
func (p *pipeline) compareQuery(ctx context.Context, q query, tokens *tokenIssuer) error {
	if err := p.checkAgreement(ctx, q.path(), tokens); err != nil {
		return err
	}

	rounds := 2*p.Rounds + 1
	turns := map[string][]results.Result{}
	for i, server := range alternate(queryServers, 1+rounds) {
		turn, err := p.timeQuery(ctx, q, server, tokens)
		if err != nil {
			return err
		}
		if i >= len(queryServers) {
			turns[server] = append(turns[server], turn)
		}
	}

	for _, server := range queryServers {
		result := medianTurn(turns[server], turns[results.Handler])
		log.Printf("%s, %s: %.0f responses per second, or %.2f times the handler; CPU time in µs: %v",
			server, q.name, result.Rate, result.Ratio, result.CPU)
		if server == results.Handler {
			continue
		}

		if err := p.record(result); err != nil {
			return err
		}
	}

	return nil
}

// medianTurn returns the turn with the median rate. Its Ratio is the median of the ratios of the rounds.
func medianTurn(turns, ofHandler []results.Result) results.Result {
	var ratios []float64
	for round, turn := range turns {
		ratios = append(ratios, turn.Rate/ofHandler[round].Rate)
	}

	byRate := func(a, b results.Result) int { return cmp.Compare(a.Rate, b.Rate) }
	median := slices.SortedFunc(slices.Values(turns), byRate)[len(turns)/2]
	median.Ratio = results.Round(results.Percentile(ratios, 50), 3)
	return median
}

// timeQuery measures one turn.
func (p *pipeline) timeQuery(ctx context.Context, q query, server string, tokens *tokenIssuer) (results.Result, error) {
	var responses atomic.Int64
	before := p.cpuTimes()
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for clerk := range queryClients {
		group.Go(func() error {
			r := request{process: server, header: tokens.header(clerk, clerkRole)}
			for {
				r.path = q.path()
				_, err := p.call(ctx, r, http.StatusOK, io.Discard)
				responses.Add(1)
				if err != nil || time.Since(began) >= p.Turn/10 {
					return err
				}
			}
		})
	}

	err := group.Wait()
	return results.Result{
		Figure: results.Figure{Part: results.PartQueries, Case: q.name, Program: server},
		Flags:  p.CqrsflowFlags,
		Rate:   results.Round(float64(responses.Load())/time.Since(began).Seconds(), 1),
		CPU:    p.cpuPerCommand(before, int(responses.Load())),
	}, err
}

// checkAgreement returns an error unless all servers respond with the same orders, and with the same total for a page.
func (p *pipeline) checkAgreement(ctx context.Context, path string, tokens *tokenIssuer) error {
	var first string
	for _, server := range queryServers {
		var body bytes.Buffer
		r := request{process: server, path: path, header: tokens.header(0, clerkRole)}
		if _, err := p.call(ctx, r, http.StatusOK, &body); err != nil {
			return err
		}

		var response struct {
			ID    string
			Items []struct{ ID string }
			Total json.RawMessage
		}
		if err := json.Unmarshal(body.Bytes(), &response); err != nil {
			return err
		}

		// In the response for one order, the total is a field of that order.
		summary := cmp.Or(response.ID, fmt.Sprintf("%v of %s", response.Items, response.Total))
		if first = cmp.Or(first, summary); summary != first {
			return fmt.Errorf("%s responds with %s, but %s with %s", queryServers[0], first, server, summary)
		}
	}

	return nil
}
