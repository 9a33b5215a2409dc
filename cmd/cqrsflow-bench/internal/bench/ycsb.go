package bench

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// The benchmark "ycsb" is YCSB-T as in Psarakis et al., "Styx: Transactional Stateful Functions on Streaming
// Dataflows" (SIGMOD 2025): serializable transfers between two accounts, in an open loop from Kafka to Kafka.

// YCSBReport is the result of the benchmark "ycsb". There is a report only if all balances were correct.
type YCSBReport struct {
	Bench  string         `json:"bench"`
	Inputs map[string]any `json:"inputs"`
	Turns  []YCSBTurn     `json:"turns"`
}

// YCSBTurn is one measurement. Its Rate includes the wait for the last outcome.
type YCSBTurn struct {
	// Zipf is the exponent of the distribution of creditors. 0 is uniform.
	Zipf float64 `json:"zipf"`
	// Offered is the number of transfers that are due in each second.
	Offered int `json:"offered"`
	// Killed is true if the processor was killed and restarted in the middle of the turn.
	Killed bool `json:"killed"`
	Figures
	MaxMs int64 `json:"maxMs"`
}

// Table writes the report as a table.
func (r *YCSBReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "Zipf\toffered/s\tkilled\trate/s\tp50 ms\tp99 ms\tmax ms")
	for _, t := range r.Turns {
		fmt.Fprintf(tw, "%g\t%d\t%t\t%.0f\t%.1f\t%.1f\t%d\n",
			t.Zipf, t.Offered, t.Killed, t.Rate, t.P50Ms, t.P99Ms, t.MaxMs)
	}

	fmt.Fprintln(tw, "\nAfter each turn, all accounts had the correct balance and number of events.")
	return tw.Flush()
}

// benchYCSBCmd is the subcommand "ycsb".
type benchYCSBCmd struct {
	childFlags
	Accounts int                 `default:"10000" help:"Number of accounts."`
	Rates    []int               `default:"1000,5000,10000" help:"Transfers per second, without waiting for outcomes. A last turn repeats the first rate, and kills the processor."`
	Zipf     []float64           `default:"0,0.999" help:"Exponents of the distribution of creditors, from 0 (uniform) to 2. Debtors are uniform."`
	Turn     time.Duration       `default:"30s" help:"Duration of each measurement."`
	Settings subcommand.Settings `embed:""`
}

func (c *benchYCSBCmd) Run(env *subcommand.Env) error {
	switch {
	case c.Accounts < 2:
		return subcommand.UsageErrorf("--accounts is %d; it must be at least 2", c.Accounts)
	case len(c.Rates) == 0 || slices.Min(c.Rates) < 1:
		return subcommand.UsageErrorf("--rates is %v; each rate must be at least 1", c.Rates)
	case len(c.Zipf) == 0 || math.IsNaN(slices.Min(c.Zipf)) || slices.Min(c.Zipf) < 0 || slices.Max(c.Zipf) > 2:
		return subcommand.UsageErrorf("--zipf is %v; each exponent must be from 0 to 2", c.Zipf)
	case c.Turn < time.Second:
		return subcommand.UsageErrorf("--turn is %v; it must be at least 1s", c.Turn)
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench ycsb", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	parts := []cqrsflow.Part{cqrsflow.Aggregate(accountAggregate)}
	if c.Child != "" {
		return c.runChild(env, settings, parts...)
	}

	return c.Measure(env, func(run Run) (Result, error) {
		report := c.plan()
		on := servers{Run: run, parent: env, settings: settings, parts: parts}
		err := on.inSandbox(env.Ctx, func(ctx context.Context, s *sandbox) error {
			return c.measure(ctx, s, report.Turns)
		})
		return report, err
	})
}

// plan returns a report whose turns have no figures yet.
func (c *benchYCSBCmd) plan() *YCSBReport {
	report := &YCSBReport{Bench: "ycsb", Inputs: map[string]any{"accounts": c.Accounts, "seconds": c.Turn.Seconds()}}
	for _, exponent := range c.Zipf {
		for _, offered := range c.Rates {
			report.Turns = append(report.Turns, YCSBTurn{Zipf: exponent, Offered: offered})
		}
	}

	report.Turns = append(report.Turns, YCSBTurn{Zipf: c.Zipf[0], Offered: c.Rates[0], Killed: true})
	return report
}

// measure runs the turns, and fills in their figures.
func (c *benchYCSBCmd) measure(ctx context.Context, s *sandbox, turns []YCSBTurn) error {
	processor, err := s.startRole(ctx, "command")
	if err != nil {
		return err
	}
	defer func() { processor.close() }()

	killAndRestart := func() error {
		if err := backoff.Sleep(ctx, c.Turn/2); err != nil {
			return err
		}

		processor.kill()
		restarted, err := s.startRole(ctx, "command")
		if err != nil {
			s.fail(err) // the transfers must not wait for their outcomes
			return err
		}

		processor = restarted
		return nil
	}

	accounts, err := openLedger(ctx, s.env, c.Accounts)
	if err != nil {
		return err
	}
	defer accounts.close()

	for i := range turns {
		s.Progress("measuring", i, len(turns))
		var group errgroup.Group
		group.Go(func() error { return c.runTurn(ctx, accounts, &turns[i]) })
		if turns[i].Killed {
			group.Go(killAndRestart)
		}
		if err := group.Wait(); err != nil {
			return err
		}

		if err := accounts.verify(ctx); err != nil {
			return err
		}
	}

	return nil
}

func (c *benchYCSBCmd) runTurn(ctx context.Context, accounts *ledger, turn *YCSBTurn) error {
	random := rand.New(rand.NewPCG(1, uint64(turn.Offered)))
	creditors := newZipf(c.Accounts, turn.Zipf)
	latencies := make([]time.Duration, int(c.Turn.Seconds()*float64(turn.Offered)))
	began := time.Now()
	err := pace(ctx, turn.Offered, len(latencies), func(i int, due time.Time) error {
		creditor := creditors.next(random)
		debtor := (creditor + 1 + random.IntN(c.Accounts-1)) % c.Accounts // any other account
		return accounts.transfer(ctx, debtor, creditor, func() { latencies[i] = time.Since(due) })
	})
	if err != nil {
		return err
	}

	if err := accounts.awaitOutcomes(); err != nil {
		return err
	}

	took := time.Since(began)
	turn.Figures = percentiles(latencies)
	turn.Rate = rate(len(latencies), took)
	turn.MaxMs = slices.Max(latencies).Milliseconds()
	return nil
}

// zipf contains the cumulative weights of a Zipf distribution. rand.Zipf supports only exponents above 1.
type zipf []float64

func newZipf(n int, exponent float64) zipf {
	cumulative := make(zipf, n)
	sum := 0.0
	for i := range cumulative {
		sum += math.Pow(float64(i+1), -exponent)
		cumulative[i] = sum
	}

	return cumulative
}

// next returns a number from 0 to n-1. The most frequent number is 0.
func (z zipf) next(random *rand.Rand) int {
	i, _ := slices.BinarySearch(z, random.Float64()*z[len(z)-1])
	return i
}
