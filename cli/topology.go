package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/topology"
)

type topologyCmd struct {
	Plan   planCmd   `cmd:"" help:"Show what apply would change."`
	Apply  applyCmd  `cmd:"" help:"Create missing topics and correct their settings. Never deletes topics or changes the number of partitions."`
	Verify verifyCmd `cmd:"" help:"Check all settings that durability depends on; exit code 1 if something is wrong."`
}

func newTopologyCmd() topologyCmd {
	s := func() topologyFlags {
		return topologyFlags{Settings: subcommand.NewSettings("General", "Kafka", "Topology", "Schemas")}
	}
	return topologyCmd{Plan: planCmd{s()}, Apply: applyCmd{s()}, Verify: verifyCmd{s()}}
}

type topologyFlags struct {
	subcommand.OutputFlags
	Settings subcommand.Settings `embed:""`
}

// open connects to Kafka. closeFn must be called at the end.
func (f *topologyFlags) open(
	e *subcommand.Env,
	what string,
) (t *topology.Topology, c *config.Settings, closeFn func(), err error) {
	c, err = f.Settings.Find(e, what, "kafka.brokers")
	if err != nil {
		return nil, nil, nil, err
	}

	client, err := subcommand.Kafka(c)
	if err != nil {
		return nil, nil, nil, err
	}

	return e.Program.Topology(client, c), c, client.Close, nil
}

type planCmd struct{ topologyFlags }

func (c *planCmd) Run(e *subcommand.Env) error {
	t, s, done, err := c.open(e, "topology plan")
	if err != nil {
		return err
	}
	defer done()
	p, err := deployment.PlanTopology(e.Ctx, s, t, e.Program.Logs)
	if err != nil {
		return err
	}

	return c.report(e, p, "nothing to change")
}

type applyCmd struct{ topologyFlags }

func (c *applyCmd) Run(e *subcommand.Env) error {
	t, s, done, err := c.open(e, "topology apply")
	if err != nil {
		return err
	}
	defer done()
	p, err := deployment.ApplyTopology(e.Ctx, s, t, e.Program.Logs)
	if errors.Is(err, event.ErrConfig) && !errors.Is(err, event.ErrUnavailable) {
		return subcommand.UsageError{Err: err} // retrying does not help, which this exit code tells the chart's Job
	}
	if err != nil {
		return err
	}

	return c.report(e, p, "nothing to change")
}

// report prints a plan. It returns failed if the plan has problems.
func (f *topologyFlags) report(e *subcommand.Env, p topology.Plan, nothing string) error {
	err := f.Print(e, p, func(w io.Writer) {
		for _, change := range p.Changes {
			fmt.Fprintln(w, change)
		}

		if len(p.Changes) == 0 {
			fmt.Fprintln(w, nothing)
		}

		for _, problem := range p.Problems {
			fmt.Fprintln(w, problem)
		}
	})
	return failIf(err, p.Problems)
}

type verifyCmd struct{ topologyFlags }

func (c *verifyCmd) Run(e *subcommand.Env) error {
	t, _, done, err := c.open(e, "topology verify")
	if err != nil {
		return err
	}
	defer done()
	found, err := t.Verify(e.Ctx)
	if err != nil {
		return err
	}
	if found == nil {
		found = []topology.Finding{}
	}

	err = c.Print(e, found, func(w io.Writer) {
		for _, f := range found {
			fmt.Fprintln(w, f)
		}

		if len(found) == 0 {
			fmt.Fprintln(w, "no problems found")
		}
	})
	return failIf(err, found)
}

func failIf(err error, found []topology.Finding) error {
	if err == nil && slices.ContainsFunc(found, func(f topology.Finding) bool { return f.Level == topology.Problem }) {
		return subcommand.Failed{}
	}

	return err
}
