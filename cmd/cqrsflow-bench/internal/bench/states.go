package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"

	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

// States contains the inputs of the benchmark "states". All numbers must be at least 1.
type States struct {
	Seats    []int    `json:"seats" default:"10,2000" help:"Sizes of the state, in seats of about 7 bytes."`
	Requests []string `json:"requests" default:"other,other-all-states,other-awaited,target,target-minimal" enum:"other,other-all-states,other-awaited,target,target-minimal" help:"Requests to measure. The state is that of a transaction's other stream, or of a command's target."`
	Clients  int      `json:"clients" default:"32" help:"Clients that each send one command at a time."`
	Commands int      `json:"commands" default:"1000" help:"Number of commands in each measurement."`
	Rounds   int      `json:"rounds" default:"3" help:"How often each size is measured; the figures are medians."`
	List     bool     `json:"list" help:"Also project the state into a list."`
}

// benchStatesCmd is the subcommand "states".
type benchStatesCmd struct {
	benchFlags
	States
	Settings subcommand.Settings `embed:""`
}

func (c *benchStatesCmd) Run(env *subcommand.Env) error {
	if len(c.Seats) == 0 || min(slices.Min(c.Seats), c.Clients, c.Commands, c.Rounds) < 1 {
		return subcommand.UsageErrorf("--seats, --clients, --commands and --rounds must be at least 1")
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench states", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	shop := Shop{Replication: 1}
	if shop.Kafka, err = settings.Kafka.Options(); err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		shop.SQL = SQL{Run: run, URL: settings.Postgres.URL}
		return RunStates(env.Ctx, shop, c.States)
	})
}

// StatesReport is the result of the benchmark "states".
type StatesReport struct {
	Inputs States      `json:"inputs"`
	Costs  []StateCost `json:"costs"`
}

// StateCost is the cost of one kind of request with one size of the state.
type StateCost struct {
	Request string `json:"request"`
	Seats   int    `json:"seats"`
	// CPU is the CPU time of the whole process for each command, in microseconds.
	CPU float64 `json:"cpuUs"`
	// Ratio is CPU divided by the CPU time of the same request with the first size.
	Ratio float64 `json:"ratio"`
}

// Table writes the report as a table.
func (r *StatesReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "request\tseats\tCPU µs\tratio")
	for _, cost := range r.Costs {
		fmt.Fprintf(tw, "%s\t%d\t%.0f\t%.2f\n", cost.Request, cost.Seats, cost.CPU, cost.Ratio)
	}

	return tw.Flush()
}

// stateRequest is a kind of request that changes a concert.
type stateRequest struct {
	// isTransaction is true if the concert is the other stream of a transaction, and false if it is the target.
	isTransaction bool
	header        http.Header
}

// stateRequests contains the values of States.Requests.
var stateRequests = map[string]stateRequest{
	"other":            {isTransaction: true},
	"other-all-states": {isTransaction: true, header: http.Header{"Prefer": {"return=all-states"}}},
	"other-awaited":    {isTransaction: true, header: http.Header{"Cqrs-Await": {"concert.v1.Record"}}},
	"target":           {},
	"target-minimal":   {header: http.Header{"Prefer": {"return=minimal"}}},
}

// statesBench sends the requests of the benchmark "states". The ID of a concert is its number of seats.
type statesBench struct {
	States
	url    string
	client *http.Client
	sent   atomic.Int64
}

// RunStates measures the CPU time that a process with all roles needs for a command over HTTP, by the size of the state
// that the command changes. It uses the servers of cfg.
func RunStates(ctx context.Context, cfg Shop, inputs States) (*StatesReport, error) {
	cfg.Count = 1 // The database needs no log of orders.
	db, err := cfg.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	cfg.Run = db.Run
	roles := []string{"command", "project", "api"}
	running, err := cfg.startApplication(ctx, db, Name("-"), roles, concertParts(inputs.List))
	if err != nil {
		return nil, err
	}
	defer running.stop()

	server := httptest.NewServer(running.App)
	defer server.Close()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: inputs.Clients}}
	defer client.CloseIdleConnections()
	b := &statesBench{States: inputs, url: server.URL, client: client}
	for _, seats := range inputs.Seats {
		err := b.post(ctx, fmt.Sprintf("/v1/concerts/%d/open", seats), fmt.Sprintf(`{"seats":%d}`, seats), nil)
		if err != nil {
			return nil, err
		}
	}

	// The first commands open connections and prepare statements, so their cost is discarded.
	if _, err := b.measure(ctx, stateRequests["other"], inputs.Seats[0]); err != nil {
		return nil, err
	}

	report := &StatesReport{Inputs: inputs}
	for i, name := range inputs.Requests {
		cfg.Progress("requests", i, len(inputs.Requests))
		costs, err := b.compareSizes(ctx, name)
		if err != nil {
			return nil, err
		}

		report.Costs = append(report.Costs, costs...)
	}

	return report, nil
}

// compareSizes measures the sizes in turns, so that a change in the machine's speed affects all of them.
func (b *statesBench) compareSizes(ctx context.Context, request string) ([]StateCost, error) {
	samples := map[int][]float64{}
	for range b.Rounds {
		for _, seats := range b.Seats {
			cpu, err := b.measure(ctx, stateRequests[request], seats)
			if err != nil {
				return nil, err
			}

			samples[seats] = append(samples[seats], cpu)
		}
	}

	var costs []StateCost
	baseline := max(1, median(samples[b.Seats[0]])) // some systems report no CPU time
	for _, seats := range b.Seats {
		cpu := median(samples[seats])
		costs = append(costs, StateCost{Request: request, Seats: seats, CPU: cpu, Ratio: cpu / baseline})
	}

	return costs, nil
}

// measure returns the CPU time for each command, in microseconds.
func (b *statesBench) measure(ctx context.Context, request stateRequest, seats int) (float64, error) {
	before := processCPU()
	_, err := timeCalls(ctx, b.Clients, b.Commands-1, func(ctx context.Context) error {
		return b.holdSeat(ctx, request, seats)
	})
	if err != nil {
		return 0, err
	}

	// The last command waits for the projections, whose work is part of the cost.
	request.header = http.Header{"Cqrs-Wait-For": {"sql, history"}, "Prefer": {"wait=60, return=minimal"}}
	if err := b.holdSeat(ctx, request, seats); err != nil {
		return 0, err
	}

	used := processCPU() - before
	return float64(used.Microseconds()) / float64(b.Commands), nil
}

func (b *statesBench) holdSeat(ctx context.Context, request stateRequest, seats int) error {
	number := int(b.sent.Add(1))
	seat := number % seats
	if request.isTransaction {
		body := fmt.Sprintf(`{"concert":"%d","seat":%d}`, seats, seat)
		return b.post(ctx, fmt.Sprintf("/v1/purchases/%d/buy", number), body, request.header)
	}

	return b.post(ctx, fmt.Sprintf("/v1/concerts/%d/hold", seats), fmt.Sprintf(`{"seat":%d}`, seat), request.header)
}

// post sends a command. It fails if the command is not accepted, or if a requested read model is behind.
func (b *statesBench) post(ctx context.Context, path, body string, header http.Header) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, b.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}

	request.Header = header.Clone()
	response, err := b.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK || bytes.Contains(text, []byte(`behind":`)) {
		return fmt.Errorf("POST %s: %s: %.500s", path, response.Status, text)
	}

	return nil
}
