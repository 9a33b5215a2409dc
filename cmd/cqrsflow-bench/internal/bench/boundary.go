package bench

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// wallets is how many streams the deposits and the transfers are among.
const wallets = 1_000

// BoundaryReport is the result of the benchmark "boundary".
type BoundaryReport struct {
	// Command is a deposit into one wallet, Transaction a transfer between two, Unique a new student with a unique
	// address.
	Command     Figures `json:"command"`
	Transaction Figures `json:"transaction"`
	Unique      Figures `json:"unique"`
	// Ratio is the CPU time of a transaction divided by that of a command.
	Ratio float64 `json:"ratio"`
	// Values is the number of unique values. RestoreSeconds is how long a processor without a store then took to answer
	// a command.
	Values         int     `json:"values"`
	RestoreSeconds float64 `json:"restoreSeconds"`
}

// Table writes the report as a table.
func (r *BoundaryReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintf(tw,
		"one tenant\trate/s\tCPU µs\ncommand\t%.0f\t%.1f\ntransaction over two streams\t%.0f\t%.1f\ncommand with a "+
			"unique value\t%.0f\t%.1f\n",
		r.Command.Rate, r.Command.CPU, r.Transaction.Rate, r.Transaction.CPU, r.Unique.Rate, r.Unique.CPU)
	fmt.Fprintf(tw,
		"\nA transaction takes %.2f times the CPU time of a command. The restore with %d unique values took "+
			"%.1f s.\n", r.Ratio, r.Values, r.RestoreSeconds)
	return tw.Flush()
}

// RunBoundary measures the single writer of one tenant of the sample school, on a backlog: c.Count commands and as many
// transactions in alternating rounds, then that many unique values, and then a restore of it all.
func RunBoundary(ctx context.Context, c Commands, values int) (*BoundaryReport, error) {
	c = c.withDefaults()
	c.Partitions, c.Workers = 1, 1
	deposits := school.Wallets.With(decider.Handle(func(
		_ decider.Command,
		_ *schoolv1.Wallet,
		cmd *schoolv1.Credited,
	) (decider.Events, error) {
		return decider.Events{cmd}, nil
	}))
	types := []*aggregates.Type{new(*aggregates.MustTypeOf(deposits)), new(*aggregates.MustTypeOf(school.Students))}
	types[0].Tenanted, types[1].Tenanted = true, true
	logs, err := aggregates.Logs(types)
	if err != nil {
		return nil, err
	}

	b, err := c.lay(ctx, c.Kafka, logs[0], c.Partitions, c.Replication)
	if err != nil {
		return nil, err
	}
	defer b.close()
	t := &traffic{bed: b, Commands: c}
	random := rand.New(rand.NewPCG(1, 2))
	t.Count = wallets + 2*c.Count + values + 1
	// measure has n commands decided. It does nothing after an error.
	measure := func(n int, of *aggregates.Type, next func(i int) (stream int, body proto.Message)) (f Figures) {
		first, before := t.published, t.cpu
		t.source = func() (event.Command, proto.Message) {
			stream, body := next(t.published - first - 1)
			return event.Command{
				Tenant:    "acme",
				Boundary:  of.Boundary,
				Aggregate: of.Name,
				Stream:    event.StreamID(strconv.Itoa(stream)),
				Type:      schemas.Name(body),
			}, body
		}
		if err == nil {
			err = t.publish(ctx, first+n)
		}
		if err == nil {
			f.Rate, err = t.decide(ctx)
		}

		f.CPU = perRecord(t.cpu-before, n)
		return f
	}
	measure(wallets, types[0], func(i int) (int, proto.Message) { return i, &schoolv1.OpenWallet{Balance: 1_000_000} })
	var single, double []Figures
	for range c.Rounds {
		single = append(single, measure(max(1, c.Count/c.Rounds), types[0], func(int) (int, proto.Message) {
			return random.IntN(wallets), &schoolv1.Credited{Amount: 1}
		}))
		double = append(double, measure(max(1, c.Count/c.Rounds), types[0], func(int) (int, proto.Message) {
			return random.IntN(wallets), &schoolv1.Transfer{To: strconv.Itoa(random.IntN(wallets)), Amount: 1}
		}))
	}

	student := func(id, address int) (int, proto.Message) {
		return id, &schoolv1.RegisterStudent{Name: "Student", Email: fmt.Sprintf("student-%d@example.org", address)}
	}
	r := &BoundaryReport{
		Command: medians(single), Transaction: medians(double), Values: values,
		Unique: measure(values, types[1], func(i int) (int, proto.Message) { return student(i, i) }),
	}
	r.Ratio = math.Round(100*r.Transaction.CPU/max(r.Command.CPU, 0.1)) / 100
	if err == nil {
		err = os.RemoveAll(b.dir)
	}

	began := time.Now()
	measure(1, types[1], func(int) (int, proto.Message) { return student(values, values/2) })
	r.RestoreSeconds = math.Round(10*time.Since(began).Seconds()) / 10
	if refused := t.refused.Load(); err == nil && refused != 1 {
		err = fmt.Errorf(
			"%d commands were refused, but only the duplicate address after the restore should have been", refused)
	}

	return r, err
}

func medians(all []Figures) Figures {
	var rates, cpus []float64
	for _, f := range all {
		rates = append(rates, f.Rate)
		cpus = append(cpus, f.CPU)
	}

	return Figures{Rate: median(rates), CPU: median(cpus)}
}

type benchBoundaryCmd struct {
	benchFlags
	Commands int                 `default:"300000" help:"Number of commands, and of transactions."`
	Values   int                 `default:"1000000" help:"Number of unique values."`
	Rounds   int                 `default:"3" help:"How often commands and transactions are measured; the figures are medians."`
	Settings subcommand.Settings `embed:""`
}

func (c *benchBoundaryCmd) Run(e *subcommand.Env) error {
	if err := positive(map[string]int{
		"--commands": c.Commands,
		"--values":   c.Values,
		"--rounds":   c.Rounds,
	}); err != nil {
		return err
	}

	s, err := c.Settings.Find(e, "cqrsflow-bench boundary", "kafka.brokers")
	if err != nil {
		return err
	}

	opts, err := s.Kafka.Options()
	if err != nil {
		return err
	}

	return c.Measure(e, func(run Run) (Result, error) {
		return RunBoundary(e.Ctx, Commands{
			Run:    run,
			Kafka:  opts,
			Count:  c.Commands,
			Rounds: c.Rounds,
		}, max(1, c.Values))
	})
}
