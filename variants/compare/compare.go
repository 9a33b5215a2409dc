// Package compare adds the subcommand `compare`, which compares two variants of an aggregate's decisions
// (decider.Variant) on recorded history. It replays the commands in the log against both variants, and reports where
// their decisions differ, how that affects business metrics, and which variant is faster. With --whole, the
// application's reactors and deadlines run, too. It writes nothing to the log.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/compare.md. To compare variants on live traffic,
// use package experiments.
package compare

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// Metric is a number by which variants are compared, such as revenue. The rate of rejections is always compared.
type Metric struct {
	// Aggregate is the aggregate type whose events count, such as "order". With --whole, the metrics of all types are
	// reported, so a metric can count what a saga does to another type than the compared one.
	Aggregate string
	// Name selects the metric in the flag --metric. It must be lower case.
	Name string
	// Title is shown in reports.
	Title string
	// Of returns the amount that the events of one decision add to the metric. It must be pure and safe for concurrent
	// use.
	Of func(events []proto.Message) float64
}

// Part adds the subcommand, for applications that use package cli.
func Part(metrics ...Metric) cqrsflow.Part {
	commands := func(prog *program.Program) []program.Command {
		settings := cmdline.DecryptingSettings(prog, "General", "Kafka")
		return []program.Command{
			{
				Name:    "compare",
				Group:   "Variants",
				Help:    "Compare two variants of an aggregate's decisions on recorded commands.",
				Grammar: &compareCmd{Settings: settings, metrics: metrics},
			},
		}
	}
	return program.FeaturePart(program.Feature{
		Name:        "compare",
		CommandLine: program.CommandLineHooks{Commands: commands},
	})
}

// metricsOf returns the application's metrics of an aggregate type, or all of them with --whole.
func (c *compareCmd) metricsOf(e *cmdline.Env, compared *aggregates.Type) (out []replay.Metric, err error) {
	for _, m := range c.metrics {
		t, known := e.Program.Lookup(m.Aggregate)
		if !known || m.Of == nil {
			return nil, fmt.Errorf(
				"%w: the compare.Metric %q needs Of, and one of the program's aggregate types instead of %q",
				event.ErrConfig, m.Name, m.Aggregate)
		}

		if t.Name == compared.Name || c.Whole {
			metric := replay.Sum(m.Name, m.Title, m.Of)
			metric.Aggregate = t.Name
			out = append(out, metric)
		}
	}

	return out, nil
}
