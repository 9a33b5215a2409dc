// Package measure runs cqrsflow and its peers on real servers. It treats all of them as black boxes: it publishes
// commands as any Kafka or HTTP client would, and watches the rows arrive in PostgreSQL.
//
// Only one program exists at a time. Each measurement has new topics, a new database and a new process, and ends with
// a check of the rows. See benchmarks/README.md.
//
// A warm-up ends when the compiler threads are quiet, and not after a fixed time. A backlog is published to a running
// program, because only a running JVM can be warm.
package measure

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// These parts have no results of their own.
const (
	// partBuild only builds the programs, which every other part also does.
	partBuild = "build"
	// partReplicated measures the latency of the exactly-once programs on three brokers.
	partReplicated = "three-brokers"
)

// Parts returns the names of the parts, in the order in which they run.
func Parts() []string {
	return []string{
		partBuild, results.PartBacklog, results.PartLatency, results.PartTable, results.PartKills, results.PartQueries,
		results.PartSums, partReplicated,
	}
}

// Config selects the measurements. The flags of the command describe the fields.
type Config struct {
	// Root is the absolute path of the repository.
	Root        string
	ResultsFile string
	Parts       []string
	Programs    []string
	Backlogs    []string

	// Brokers and Postgres are the addresses of the servers. If one is empty, the server is started in Docker.
	Brokers, Postgres string
	// Replication is the number of replicas on Brokers. The default is the number of brokers, but at most 3.
	Replication int

	Rounds, Backlog, KillEvents, QueryOrders, SumEvents int
	Rates                                               []int
	Turn, WarmUp, BrokerWarmUp                          time.Duration
	CqrsflowFlags, StreamsSettings                      []string
	SkipBuild                                           bool

	// commit describes the source that is measured. Run sets it.
	commit string
}

func (c Config) has(part string) bool { return slices.Contains(c.Parts, part) }

// built returns the path of a file that the build produces.
func (c Config) built(name string) string { return filepath.Join(c.Root, "dist", "benchmarks", name) }

// bench runs measurements on one set of servers.
type bench struct {
	Config
	servers *servers
	began   time.Time
}

// Run measures the selected parts, and appends each result to the file as soon as it is known. It removes its
// processes, topics, databases and containers before it returns, also if ctx is canceled.
func Run(ctx context.Context, cfg Config) error {
	if !slices.ContainsFunc(Parts(), cfg.has) {
		return nil
	}
	if runtime.GOOS != "linux" {
		return errors.New("the measurements need Linux, because they read CPU times from /proc")
	}

	// The first result changes a file of the clone, after which Git would call the commit dirty.
	cfg.commit = describeCommit(ctx, cfg.Root)
	began := time.Now().UTC().Truncate(time.Second)
	if !cfg.SkipBuild {
		if err := build(ctx, cfg); err != nil {
			return err
		}
	}

	if err := runParts(ctx, cfg, began, 1, []part{
		{results.PartBacklog, (*bench).backlogs},
		{results.PartLatency, func(b *bench, ctx context.Context) error { return b.latencies(ctx, b.programs()) }},
		{results.PartTable, (*bench).table},
		{results.PartKills, (*bench).kills},
		{results.PartQueries, (*bench).queries},
		{results.PartSums, (*bench).sums},
	}); err != nil {
		return err
	}

	return runParts(ctx, cfg, began, 3, []part{
		{partReplicated, func(b *bench, ctx context.Context) error { return b.latencies(ctx, b.exactlyOnce()) }},
	})
}

// describeCommit returns the commit of a clone, with the suffix "-dirty" if files have changed, or "unknown" if the
// folder is not a clone.
func describeCommit(ctx context.Context, root string) string {
	commit, err := output(ctx, "git", "-C", root, "describe", "--always", "--dirty")
	if err != nil {
		return "unknown"
	}

	return commit
}

type part struct {
	name string
	run  func(*bench, context.Context) error
}

// runParts runs those of the parts that are selected, on servers with at least the given number of brokers.
func runParts(ctx context.Context, cfg Config, began time.Time, brokers int, parts []part) error {
	parts = slices.DeleteFunc(parts, func(p part) bool { return !cfg.has(p.name) })
	if len(parts) == 0 {
		return nil
	}

	on, err := openServers(ctx, cfg, brokers)
	if err != nil {
		return err
	}
	defer on.close()

	log.Print(on.description)
	b := &bench{Config: cfg, servers: on, began: began}
	for _, p := range parts {
		partBegan := time.Now()
		if err := p.run(b, ctx); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}

		log.Printf("the part %s took %s", p.name, time.Since(partBegan).Round(time.Second))
	}

	return nil
}

// alternate returns the turns of all rounds. Every second round has the reverse order, so that a machine that slowly
// becomes faster or slower favors no program.
func alternate[T any](programs []T, rounds int) []T {
	var turns []T
	order := slices.Clone(programs)
	for range rounds {
		turns = append(turns, order...)
		slices.Reverse(order)
	}

	return turns
}

// record completes a result, and appends it to the file.
func (b *bench) record(result results.Result) error {
	result.Run = b.began
	result.Brokers = b.servers.brokerCount
	result.Commit = b.commit
	result.Environment = b.servers.description
	return results.Append(b.ResultsFile, result)
}

// poll calls isDone until it returns true or an error. The pause grows with the time that has passed, so that a long
// wait takes little CPU time, and still ends less than 1% late.
func poll(ctx context.Context, isDone func() (bool, error)) error {
	for began := time.Now(); ; {
		if done, err := isDone(); done || err != nil {
			return err
		}

		if err := sleep(ctx, max(5*time.Millisecond, time.Since(began)/400)); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(duration):
		return nil
	}
}

// cleanUp runs a step that must also run after Ctrl-C, and logs its error.
func cleanUp(what string, step func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	if err := step(ctx); err != nil {
		log.Printf("could not %s: %v", what, err)
	}
}
