package bench

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// benchCmd contains the subcommands of cqrsflow-bench.
type benchCmd struct {
	Commands benchCommandsCmd `cmd:"" help:"Measure exactly-once commands per second, compared with a bare transaction loop. With --latency or --rate, measure their latency instead."`
	Shop     benchShopCmd     `cmd:"" help:"Measure the sample shop from HTTP to its rows, against a table of events with an outbox."`
	Queries  benchQueriesCmd  `cmd:"" help:"Measure queries of a list over HTTP, against a pgx handler on the same rows."`
}

// Grammar returns the kong grammar of cqrsflow-bench.
func Grammar(prog *program.Program) any {
	return &benchCmd{
		Queries:  benchQueriesCmd{Settings: cmdline.NewSettings("General", "Kafka", "Postgres")},
		Commands: benchCommandsCmd{Settings: cmdline.NewSettings("General", "Kafka")},
		Shop:     benchShopCmd{Settings: cmdline.NewSettings("General", "Kafka", "Postgres")},
	}
}

// benchFlags are the flags of all benchmarks.
type benchFlags struct {
	cmdline.OutputFlags
	CPUProfile string `name:"cpu-profile" placeholder:"FILE" help:"Write a CPU profile of this program, for go tool pprof. A child process writes FILE.ROLE."`
}

// Result is a report, which is written as a table or as JSON.
type Result interface{ Table(io.Writer) error }

// Measure runs a benchmark. Only the report goes to standard output; progress and logs go to standard error.
func (f *benchFlags) Measure(env *cmdline.Env, run func(Run) (Result, error)) error {
	stopProfile, err := f.startProfile("")
	if err != nil {
		return err
	}
	defer stopProfile()

	bars := cmdline.NewDisplay(env.Stderr).Steps()
	defer bars.End()
	show := func(step string, done, total int) { bars.Show(step, int64(min(done, total)), int64(total)) }
	result, err := run(Run{Progress: show, Logger: newLogger(bars.Display)})
	if err != nil {
		return err
	}

	bars.End()
	var tableErr error
	if err := f.Print(env, result, func(w io.Writer) { tableErr = result.Table(w) }); err != nil {
		return err
	}

	return tableErr
}

// startProfile starts the CPU profile if it is requested. The suffix is appended to the name of its file.
func (f *benchFlags) startProfile(suffix string) (stop func(), err error) {
	if f.CPUProfile == "" {
		return func() {}, nil
	}

	file, err := os.Create(f.CPUProfile + suffix)
	if err != nil {
		return nil, err
	}

	if err := pprof.StartCPUProfile(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}

	return func() {
		pprof.StopCPUProfile()
		_ = file.Close() // the writes were not buffered
	}, nil
}

func newLogger(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// checkNotNegative returns a usage error if a flag is negative. Zero selects the default.
func checkNotNegative(flags map[string]int) error {
	for name, v := range flags {
		if v < 0 {
			return cmdline.UsageErrorf("%s is %d; it must be at least 1", name, v)
		}
	}

	return nil
}

// benchCommandsCmd is the subcommand "commands".
type benchCommandsCmd struct {
	benchFlags
	Commands    int              `help:"Number of commands. The default is 1,000,000, or with --rate the number that is sent in 20 s."`
	Rate        int              `xor:"latency" help:"Measure latency at this many commands per second, without waiting for earlier responses (an open loop)."`
	Latency     int              `xor:"latency" help:"Measure the latency of this many commands, with one in flight at a time."`
	Guarded     bool             `help:"Sign the commands as a user, so that the processor verifies the signature and the permission of each command."`
	Permanent   bool             `help:"Give the commands permanent IDs, like those of reactors and subscribers."`
	Partitions  int              `default:"2" help:"Partitions of each topic."`
	Workers     int              `default:"1" help:"Concurrent transactions of the processor."`
	Replication int              `default:"1" help:"Replicas of the benchmark's topics."`
	Rounds      int              `default:"3" help:"How often each side is measured; the figures are medians."`
	Limit       time.Duration    `default:"3m" help:"Time limit of the whole benchmark. If it is too short, fewer commands are measured."`
	Settings    cmdline.Settings `embed:""`
}

func (c *benchCommandsCmd) Run(env *cmdline.Env) error {
	err := checkNotNegative(map[string]int{
		"--commands":   c.Commands,
		"--partitions": c.Partitions,
		"--workers":    c.Workers,
		"--rounds":     c.Rounds,
		"--latency":    c.Latency,
		"--rate":       c.Rate,
	})
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench commands", "kafka.brokers")
	if err != nil {
		return err
	}

	opts, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		return RunCommands(env.Ctx, Commands{
			Run: run, Kafka: opts, Count: c.Commands, Partitions: c.Partitions,
			Workers: c.Workers, Replication: int16(c.Replication), Rounds: c.Rounds,
			Limit: c.Limit, Latency: c.Latency, Rate: c.Rate, Guarded: c.Guarded, Permanent: c.Permanent,
		})
	})
}

// benchShopCmd is the subcommand "shop".
type benchShopCmd struct {
	benchFlags
	Contenders       []string         `default:"cqrsflow,table" enum:"cqrsflow,table,policies,shop,large,pipeline" help:"Programs to measure: cqrsflow (orders and their list), table (the same on a table of events), policies (cqrsflow with policies), shop (the whole shop), large (20 aggregate types and 10 reactors), pipeline (a bare pipeline through Kafka)."`
	Loads            []string         `default:"1,100/s,32,512,128/stream" help:"Loads: N (clients that each send one command at a time), N/stream (the same on one stream), N/s (commands per second, without waiting for responses), idle."`
	Rounds           int              `default:"1" help:"How often each contender is set up. Every second round has the reverse order."`
	Turns            int              `default:"2" help:"How often a contender is measured at each load in each round."`
	Turn             time.Duration    `default:"5s" help:"Duration of each measurement."`
	WarmUp           time.Duration    `default:"3s" help:"Duration of the unmeasured load after each set-up."`
	Partitions       int              `help:"Default number of partitions of a topic. Overrides the setting of cqrsflow."`
	Workers          int              `help:"Concurrent transactions of the processor. Overrides the setting of cqrsflow."`
	Replication      int              `help:"Replicas of the benchmark's topics. The default is the number of brokers, but at most 3."`
	TableConnections int              `default:"8" help:"Size of the pool of connections of the table of events."`
	Settings         cmdline.Settings `embed:""`
}

func (c *benchShopCmd) Run(env *cmdline.Env) error {
	err := checkNotNegative(map[string]int{
		"--turns":             c.Turns,
		"--turn":              int(c.Turn),
		"--warm-up":           int(c.WarmUp),
		"--rounds":            c.Rounds,
		"--partitions":        c.Partitions,
		"--workers":           c.Workers,
		"--table-connections": c.TableConnections,
	})
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench shop", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	shop := Shop{
		Contenders:       c.Contenders,
		Turns:            c.Turns,
		Turn:             c.Turn,
		WarmUp:           c.WarmUp,
		Replication:      int16(c.Replication),
		TopicPartitions:  c.Partitions,
		Workers:          c.Workers,
		TableConnections: c.TableConnections,
	}
	if shop.Kafka, err = settings.Kafka.Options(); err != nil {
		return err
	}

	for _, text := range c.Loads {
		load, err := parseLoad(text)
		if err != nil {
			return cmdline.UsageErrorf("--loads: %w", err)
		}

		shop.Loads = append(shop.Loads, load)
	}

	// Experiments are the only feature that takes part in processing the shop's commands.
	shop.Features = slices.DeleteFunc(slices.Clone(env.Program.Features), func(f *program.Feature) bool {
		return f.Name != "experiments"
	})
	return c.Measure(env, func(run Run) (Result, error) {
		shop.SQL = SQL{Run: run, URL: settings.Postgres.URL}
		shop.Rounds = c.Rounds
		return RunShop(env.Ctx, shop)
	})
}
