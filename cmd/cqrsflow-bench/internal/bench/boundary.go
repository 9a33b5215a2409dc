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
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// wallets is the number of streams that the deposits and the transfers are spread over.
const wallets = 1_000

// BoundaryReport is the result of the benchmark "boundary".
type BoundaryReport struct {
	// Command measures a deposit into one wallet. Transaction measures a transfer between two wallets. Unique measures
	// the registration of a student with a unique address.
	Command     Figures `json:"command"`
	Transaction Figures `json:"transaction"`
	Unique      Figures `json:"unique"`
	// Ratio is the CPU time of a transaction divided by that of a command.
	Ratio float64 `json:"ratio"`
	// Values is the number of unique values. RestoreSeconds is the time that a processor needed to restore all these
	// values, starting without a local store, and to decide one command.
	Values         int     `json:"values"`
	RestoreSeconds float64 `json:"restoreSeconds"`
}

// Table writes the report as a table.
func (r *BoundaryReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "one tenant\trate/s\tCPU µs")
	fmt.Fprintf(tw, "command\t%.0f\t%.1f\n", r.Command.Rate, r.Command.CPU)
	fmt.Fprintf(tw, "transaction over two streams\t%.0f\t%.1f\n", r.Transaction.Rate, r.Transaction.CPU)
	fmt.Fprintf(tw, "command with a unique value\t%.0f\t%.1f\n", r.Unique.Rate, r.Unique.CPU)
	fmt.Fprintf(tw,
		"\nA transaction takes %.2f times the CPU time of a command. The restore with %d unique values took "+
			"%.1f s.\n", r.Ratio, r.Values, r.RestoreSeconds)
	return tw.Flush()
}

// RunBoundary measures how fast the processor works through a backlog of one tenant of the sample school. All streams
// of that tenant are in one partition, so one worker decides all commands. It alternates between commands and
// transactions, cfg.Count of each. It then registers the given number of unique values, and finally measures a restore
// of the whole state.
func RunBoundary(ctx context.Context, cfg Commands, values int) (*BoundaryReport, error) {
	cfg = cfg.withDefaults()
	cfg.Partitions, cfg.Workers = 1, 1
	deposit := func(_ decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.Credited) (decider.Events, error) {
		return decider.Events{cmd}, nil
	}

	// Copy the types, because Tenanted is changed.
	walletType := new(*aggregates.MustTypeOf(school.Wallets.With(decider.Handle(deposit))))
	walletType.Tenanted = true
	studentType := new(*aggregates.MustTypeOf(school.Students))
	studentType.Tenanted = true
	studentType.Personal = false // The benchmark "personal" measures the encryption, which needs PostgreSQL.
	logs, err := aggregates.Logs([]*aggregates.Type{walletType, studentType})
	if err != nil {
		return nil, err
	}

	env, err := cfg.newEnvironment(ctx, cfg.Kafka, logs[0], cfg.Partitions, cfg.Replication)
	if err != nil {
		return nil, err
	}
	defer env.close()

	load := &traffic{environment: env, Commands: cfg}
	// The total is only used to show progress: opening the wallets, the deposits and transfers, the students, and the
	// duplicate.
	load.Count = wallets + 2*cfg.Count + values + 1
	report := &BoundaryReport{Values: values}
	if err := load.measureWallets(ctx, report, walletType, max(1, cfg.Count/cfg.Rounds)); err != nil {
		return nil, err
	}

	if err := load.measureStudents(ctx, report, studentType); err != nil {
		return nil, err
	}

	if n := load.unsuccessful.Load(); n != 1 {
		return nil, fmt.Errorf("%d commands were not accepted, want 1: the duplicate address after the restore", n)
	}

	return report, nil
}

// measureWallets opens the wallets, and then alternates between batches of deposits and batches of transfers.
func (t *traffic) measureWallets(
	ctx context.Context,
	report *BoundaryReport,
	typ *aggregates.Type,
	batchSize int,
) error {
	random := rand.New(rand.NewPCG(1, 2))
	open := func(i int) (int, proto.Message) { return i, &schoolv1.OpenWallet{Balance: 1_000_000} }
	deposit := func(int) (int, proto.Message) { return random.IntN(wallets), &schoolv1.Credited{Amount: 1} }
	transfer := func(int) (int, proto.Message) {
		return random.IntN(wallets), &schoolv1.Transfer{To: strconv.Itoa(random.IntN(wallets)), Amount: 1}
	}
	if _, err := t.measureBacklog(ctx, wallets, typ, open); err != nil {
		return err
	}

	var deposits, transfers []Figures
	for range t.Rounds {
		figures, err := t.measureBacklog(ctx, batchSize, typ, deposit)
		if err != nil {
			return err
		}

		deposits = append(deposits, figures)
		figures, err = t.measureBacklog(ctx, batchSize, typ, transfer)
		if err != nil {
			return err
		}

		transfers = append(transfers, figures)
	}

	report.Command = medians(deposits)
	report.Transaction = medians(transfers)
	report.Ratio = math.Round(100*report.Transaction.CPU/max(report.Command.CPU, 0.1)) / 100
	return nil
}

// measureStudents registers report.Values students with unique addresses. It then deletes the local store and measures
// how long the processor needs to decide one more registration, which has a duplicate address.
func (t *traffic) measureStudents(ctx context.Context, report *BoundaryReport, typ *aggregates.Type) error {
	register := func(address int) proto.Message {
		return &schoolv1.RegisterStudent{Name: "Student", Email: fmt.Sprintf("student-%d@example.org", address)}
	}
	unique := func(i int) (int, proto.Message) { return i, register(i) }
	duplicate := func(int) (int, proto.Message) { return report.Values, register(report.Values / 2) }

	figures, err := t.measureBacklog(ctx, report.Values, typ, unique)
	if err != nil {
		return err
	}

	report.Unique = figures
	if err := os.RemoveAll(t.dir); err != nil {
		return err
	}

	began := time.Now()
	if _, err := t.measureBacklog(ctx, 1, typ, duplicate); err != nil {
		return err
	}

	report.RestoreSeconds = math.Round(10*time.Since(began).Seconds()) / 10
	return nil
}

// measureBacklog publishes n commands for one tenant and measures how fast the processor decides them. next returns the
// stream and the body of the command with index i.
func (t *traffic) measureBacklog(
	ctx context.Context,
	n int,
	typ *aggregates.Type,
	next func(i int) (stream int, body proto.Message),
) (Figures, error) {
	first := t.published
	cpuBefore := t.cpu
	t.source = func() (wire.Command, proto.Message) {
		stream, body := next(t.published - first - 1)
		return wire.Command{
			Tenant:    "acme",
			Boundary:  typ.Boundary,
			Aggregate: typ.Name,
			Stream:    event.StreamID(strconv.Itoa(stream)),
			Type:      codec.Name(body),
		}, body
	}
	if err := t.publish(ctx, first+n); err != nil {
		return Figures{}, err
	}

	perSecond, err := t.decide(ctx)
	if err != nil {
		return Figures{}, err
	}

	return Figures{Rate: perSecond, CPU: perRecord(t.cpu-cpuBefore, n)}, nil
}

// medians returns the median rate and the median CPU time of several measurements.
func medians(all []Figures) Figures {
	var rates, cpus []float64
	for _, f := range all {
		rates = append(rates, f.Rate)
		cpus = append(cpus, f.CPU)
	}

	return Figures{Rate: median(rates), CPU: median(cpus)}
}

// benchBoundaryCmd is the subcommand "boundary".
type benchBoundaryCmd struct {
	benchFlags
	Commands int                 `default:"300000" help:"Number of commands, and of transactions."`
	Values   int                 `default:"1000000" help:"Number of unique values."`
	Rounds   int                 `default:"3" help:"How often commands and transactions are measured; the figures are medians."`
	Settings subcommand.Settings `embed:""`
}

func (c *benchBoundaryCmd) Run(env *subcommand.Env) error {
	err := checkNotNegative(map[string]int{"--commands": c.Commands, "--values": c.Values, "--rounds": c.Rounds})
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench boundary", "kafka.brokers")
	if err != nil {
		return err
	}

	opts, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		return RunBoundary(env.Ctx, Commands{
			Run:    run,
			Kafka:  opts,
			Count:  c.Commands,
			Rounds: c.Rounds,
		}, max(1, c.Values))
	})
}
