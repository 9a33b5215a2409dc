package bench

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// The values of PipelineRun.Name.
const (
	liveRun    = "live"
	rebuildRun = "rebuild"
)

// PipelineReport is the result of the benchmark "pipeline".
type PipelineReport struct {
	Bench  string         `json:"bench"`
	Inputs map[string]any `json:"inputs"`
	// Runs are in the order in which they were measured.
	Runs []PipelineRun `json:"runs"`
}

// PipelineRun is one pass through a backlog.
type PipelineRun struct {
	// Name is "live" or "rebuild".
	Name string `json:"name"`
	// Rate is in commands per second.
	Rate float64 `json:"rate"`
	// CPU is the CPU time for a command in µs, by process and server.
	CPU map[string]float64 `json:"cpuUs"`
	// HistoryBytes and ListBytes are the sizes of the tables with their indexes, for each command.
	HistoryBytes int64 `json:"historyBytes"`
	ListBytes    int64 `json:"listBytes"`
}

// Table writes the report as a table.
func (r *PipelineReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "pipeline\tcommands/s\thistory bytes\tlist bytes\tCPU µs")
	for _, run := range r.Runs {
		var cpu []string
		for _, name := range slices.Sorted(maps.Keys(run.CPU)) {
			cpu = append(cpu, fmt.Sprintf("%s %.0f", name, run.CPU[name]))
		}

		fmt.Fprintf(tw, "%s\t%.0f\t%d\t%d\t%s\n",
			run.Name, run.Rate, run.HistoryBytes, run.ListBytes, strings.Join(cpu, ", "))
	}

	return tw.Flush()
}

// benchPipelineCmd is the subcommand "pipeline".
type benchPipelineCmd struct {
	childFlags
	Orders       int                 `default:"300000" help:"Number of orders. Each has two commands."`
	PaymentDelay uint32              `default:"1000" help:"Number of orders between an order and its payment."`
	Rounds       int                 `default:"2" help:"How often the backlog is measured."`
	Search       bool                `help:"Also project the orders into Elasticsearch."`
	Settings     subcommand.Settings `embed:""`
}

// Help implements kong.HelpProvider.
func (*benchPipelineCmd) Help() string {
	return `With --payment-delay=100000, each row is written twice.`
}

func (c *benchPipelineCmd) Run(env *subcommand.Env) error {
	if c.Orders < 1 || c.Rounds < 1 {
		return subcommand.UsageErrorf("--orders is %d and --rounds is %d; both must be at least 1", c.Orders, c.Rounds)
	}

	required := []string{"kafka.brokers", "postgres.url"}
	if c.Search {
		required = append(required, "elasticsearch.url")
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench pipeline", required...)
	if err != nil {
		return err
	}

	parts := []cqrsflow.Part{orderPart()}
	if c.Search {
		parts = append(parts, config.Of[elasticsearch.Config](settings).Part())
	}
	if c.Child != "" {
		return c.runChild(env, settings, parts...)
	}

	return c.Measure(env, func(run Run) (Result, error) {
		return c.measureRounds(env.Ctx, servers{Run: run, parent: env, settings: settings, parts: parts})
	})
}

// measureRounds measures each round with a new backlog and a new database.
func (c *benchPipelineCmd) measureRounds(ctx context.Context, on servers) (*PipelineReport, error) {
	report := &PipelineReport{
		Bench:  "pipeline",
		Inputs: map[string]any{"orders": c.Orders, "rounds": c.Rounds, "search": c.Search, "apart": c.PaymentDelay},
	}
	for range c.Rounds {
		err := on.inSandbox(ctx, func(ctx context.Context, s *sandbox) error {
			published, err := publishBacklog(ctx, s, c.Orders, int(c.PaymentDelay))
			if err != nil {
				return err
			}

			runs, err := c.measureRound(ctx, published)
			report.Runs = append(report.Runs, runs...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}

	return report, nil
}

func (c *benchPipelineCmd) measureRound(ctx context.Context, b *backlog) ([]PipelineRun, error) {
	if c.Search {
		server, err := newSearchServer(b.settings)
		if err != nil {
			return nil, err
		}
		defer b.removeIndexes(ctx, server)
	}
	defer b.stopProcesses()

	live, err := b.measureLive(ctx, c.Search)
	if err != nil {
		return nil, err
	}

	rebuild, err := b.measureRebuild(ctx)
	return []PipelineRun{live, rebuild}, err
}
