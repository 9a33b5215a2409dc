// Command benchmarks compares cqrsflow with pipelines on Kafka Streams, Watermill and sarama, and writes the figures of
// the README. Run it in the root of a clone:
//
//	go run -C benchmarks .
//
// README.md in this folder describes the method, and the flag -help lists the options.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/measure"
	"github.com/cqrsflow/cqrsflow/benchmarks/internal/report"
	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// partReport writes the tables and the chart. The package measure has all other parts.
const partReport = "report"

func main() {
	log.SetFlags(log.Ltime)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	cfg, err := parseFlags(args)
	if err != nil {
		return err
	}

	if err := measure.Run(ctx, cfg); err != nil {
		return err
	}

	measured, err := results.Read(cfg.ResultsFile)
	if err != nil {
		return err
	}

	fmt.Print(report.Summary(measured))
	if !slices.Contains(cfg.Parts, partReport) {
		return nil
	}

	return report.Write(cfg.Root, measured)
}

func parseFlags(args []string) (measure.Config, error) {
	root, err := filepath.Abs("..")
	if err != nil {
		return measure.Config{}, err
	}
	if _, err := os.Stat(filepath.Join(root, "benchmarks", "go.mod")); err != nil {
		return measure.Config{}, errors.New("run this command in the root of a clone, as `go run -C benchmarks .`")
	}

	cfg := measure.Config{
		Root:     root,
		Parts:    append(measure.Parts(), partReport),
		Programs: measure.Programs(),
		Backlogs: results.Backlogs(),
		Rates:    []int{1000, 100, 10},
		Brokers:  os.Getenv("CQRSFLOW_KAFKA_BROKERS"),
		Postgres: os.Getenv("CQRSFLOW_POSTGRES_URL"),
	}
	flags := flag.NewFlagSet("benchmarks", flag.ExitOnError)
	choiceFlag(flags, &cfg.Parts, "parts")
	choiceFlag(flags, &cfg.Programs, "programs")
	choiceFlag(flags, &cfg.Backlogs, "backlogs")
	flags.StringVar(&cfg.ResultsFile, "results", filepath.Join(root, report.ResultsFile),
		"the `file` to which each measurement is appended")
	flags.IntVar(&cfg.Rounds, "rounds", 2, "how often each program is timed; every second round has the reverse order")
	flags.IntVar(&cfg.Backlog, "backlog", 1_500_000, "the number of commands in a backlog")
	flags.IntVar(&cfg.KillEvents, "kill-events", 30_000, "the number of events during the three kills")
	flags.IntVar(&cfg.QueryOrders, "query-orders", 200_000, "the number of orders that are queried")
	flags.IntVar(&cfg.SumEvents, "sum-events", 3_000_000, "the number of events that are summed up")
	flags.DurationVar(&cfg.Turn, "turn", 10*time.Second, "how long the latency is measured at each rate")
	flags.DurationVar(&cfg.WarmUp, "warm-up", time.Minute, "the limit for the warm-up of a program; 0 for none")
	flags.DurationVar(&cfg.BrokerWarmUp, "broker-warm-up", 3*time.Minute,
		"the limit for the warm-up of the brokers before latencies are measured; 0 for none")
	flags.BoolVar(&cfg.SkipBuild, "skip-build", false, "use the programs that are already in dist/benchmarks")
	flags.Func("rates", "commands per second, separated by commas (default 1000,100,10)", func(text string) error {
		cfg.Rates, err = parseRates(text)
		return err
	})
	flags.Func("cqrsflow", "more `flags` for cqrsflow, such as '--workers 2'", func(text string) error {
		cfg.CqrsflowFlags = strings.Fields(text)
		return nil
	})
	flags.Func("kafka-streams", "more `settings` for Kafka Streams, such as 'poll.ms=5'", func(text string) error {
		cfg.StreamsSettings = strings.Fields(text)
		return nil
	})
	_ = flags.Parse(args) // exits on an error

	if flags.NArg() > 0 {
		return cfg, fmt.Errorf("unexpected argument %q; select parts with -parts", flags.Arg(0))
	}
	if min(cfg.Rounds, cfg.QueryOrders) < 1 || min(cfg.Backlog, cfg.KillEvents, cfg.SumEvents) < 100 ||
		cfg.Turn < time.Second {
		return cfg, errors.New("-rounds and -query-orders must be at least 1, " +
			"-backlog, -kill-events and -sum-events at least 100, and -turn at least 1s")
	}
	if text := os.Getenv("CQRSFLOW_REPLICATION"); text != "" {
		if cfg.Replication, err = strconv.Atoi(text); err != nil || cfg.Replication < 1 {
			return cfg, fmt.Errorf("CQRSFLOW_REPLICATION is %q; it must be a positive number", text)
		}
	}

	return cfg, nil
}

// choiceFlag defines a flag that selects some of the values in *values. The default is all of them.
func choiceFlag(flags *flag.FlagSet, values *[]string, name string) {
	all := *values
	usage := "some of " + strings.Join(all, ",") + " (default all)"
	flags.Func(name, usage, func(text string) error {
		*values = strings.Split(text, ",")
		for _, value := range *values {
			if !slices.Contains(all, value) {
				return fmt.Errorf("%q is unknown", value)
			}
		}

		return nil
	})
}

func parseRates(text string) ([]int, error) {
	var rates []int
	for field := range strings.SplitSeq(text, ",") {
		rate, err := strconv.Atoi(field)
		if err != nil || rate < 2 {
			return nil, fmt.Errorf("%q is not a number of at least 2", field)
		}

		rates = append(rates, rate)
	}

	return rates, nil
}
