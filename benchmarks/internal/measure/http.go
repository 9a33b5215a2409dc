package measure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// queries measures queries through the gateway, beside a handler that was written by hand.
func (b *bench) queries(ctx context.Context) error {
	var report struct {
		Results []struct {
			Query, Server string
			Rate, Ratio   float64
		}
	}
	err := b.runBenchTool(ctx, &report, "queries", "--orders", strconv.Itoa(b.QueryOrders),
		"--rounds", strconv.Itoa(2*b.Rounds+1), "--turn", (b.Turn / 10).String())
	if err != nil {
		return err
	}

	var count int
	for _, query := range report.Results {
		if query.Server != "gateway" || query.Ratio == 0 {
			continue
		}

		count++
		figure := results.Figure{Part: results.PartQueries, Case: query.Query, Program: results.Cqrsflow}
		if err := b.record(results.Result{Figure: figure, Rate: query.Rate, Ratio: query.Ratio}); err != nil {
			return err
		}
	}
	if count == 0 {
		return errors.New("cqrsflow-bench has compared no query through the gateway")
	}

	return nil
}

// table measures HTTP commands under light load, beside a table of events in PostgreSQL.
func (b *bench) table(ctx context.Context) error {
	var report struct {
		Contenders []struct {
			Name  string
			Loads []struct {
				Load  struct{ Rate int }
				P50Ms float64
			}
		}
	}
	turn := (b.Turn * 3 / 10).String()
	err := b.runBenchTool(ctx, &report, "shop",
		"--contenders", results.Cqrsflow+","+results.Table, "--loads", "1,100/s",
		"--rounds", strconv.Itoa(b.Rounds), "--turns", "1", "--turn", turn, "--warm-up", turn,
		"--replication", strconv.Itoa(b.servers.replication))
	if err != nil {
		return err
	}

	for _, contender := range report.Contenders {
		for _, measured := range contender.Loads {
			figure := results.Figure{Part: results.PartTable, Case: "One client", Program: contender.Name}
			if measured.Load.Rate > 0 {
				figure.Case = fmt.Sprint(measured.Load.Rate, " commands per second")
			}

			if err := b.record(results.Result{Figure: figure, Median: measured.P50Ms}); err != nil {
				return err
			}
		}
	}

	return nil
}

// runBenchTool runs a subcommand of cqrsflow-bench, and decodes its report.
func (b *bench) runBenchTool(ctx context.Context, report any, args ...string) error {
	log.Print("running cqrsflow-bench ", args)
	cmd := exec.CommandContext(ctx, b.built("cqrsflow-bench"), append(args, "--json")...)
	cmd.Env = b.servers.environment(b.servers.postgres)
	cmd.Stderr = os.Stderr

	// The tool cleans up after one interrupt, but not after two. In its own process group, it gets none from Ctrl-C.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Minute

	text, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("cqrsflow-bench %s: %w", args[0], err)
	}

	return json.Unmarshal(text, report)
}
