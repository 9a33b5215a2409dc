package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

type topologyCmd struct {
	Plan   topologyPlanCmd   `cmd:"" help:"Show what apply would change."`
	Apply  topologyApplyCmd  `cmd:"" help:"Create missing topics and correct their settings. Never deletes topics or changes the number of partitions."`
	Verify topologyVerifyCmd `cmd:"" help:"Verify all settings that durability depends on. Exits with 1 if there is a problem."`
}

func newTopologyCmd() topologyCmd {
	newFlags := func() topologyFlags {
		return topologyFlags{Settings: cmdline.NewSettings("General", "Kafka", "Topology", "Schemas")}
	}
	return topologyCmd{
		Plan:   topologyPlanCmd{newFlags()},
		Apply:  topologyApplyCmd{topologyFlags: newFlags()},
		Verify: topologyVerifyCmd{newFlags()},
	}
}

type topologyFlags struct {
	cmdline.OutputFlags
	Settings cmdline.Settings `embed:""`
}

// open connects to Kafka. subcommandName is used in error messages. The caller must call closeClient when it is done.
func (f *topologyFlags) open(
	env *cmdline.Env,
	subcommandName string,
) (topics *topology.Topology, settings *config.Settings, closeClient func(), err error) {
	settings, err = f.Settings.Find(env, subcommandName, "kafka.brokers")
	if err != nil {
		return nil, nil, nil, err
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return nil, nil, nil, err
	}

	return env.Program.Topology(client, settings), settings, client.Close, nil
}

type topologyPlanCmd struct{ topologyFlags }

func (c *topologyPlanCmd) Run(env *cmdline.Env) error {
	topics, settings, closeClient, err := c.open(env, "topology plan")
	if err != nil {
		return err
	}
	defer closeClient()
	plan, err := process.PlanTopology(env.Ctx, settings, topics, env.Program.Logs)
	if err != nil {
		return err
	}

	return c.report(env, plan)
}

type topologyApplyCmd struct {
	topologyFlags
	Reopen bool `help:"Also open the commands topics that 'backup --final' has closed."`
}

func (c *topologyApplyCmd) Run(env *cmdline.Env) error {
	topics, settings, closeClient, err := c.open(env, "topology apply")
	if err != nil {
		return err
	}
	defer closeClient()
	plan, err := process.ApplyTopology(env.Ctx, settings, topics, env.Program.Logs)
	if errors.Is(err, event.ErrConfig) && !errors.Is(err, event.ErrUnavailable) {
		// A retry cannot fix the configuration. The exit code of a UsageError stops the Helm chart's Job from retrying.
		return cmdline.UsageError{Err: err}
	}

	if err != nil {
		return err
	}

	if c.Reopen {
		opened, err := topics.OpenCommands(env.Ctx)
		for _, topic := range opened {
			fmt.Fprintln(env.Stderr, "opened topic", topic)
		}

		if err != nil {
			return err
		}
	}

	return c.report(env, plan)
}

// report prints a plan. It returns cmdline.Failed if the plan has problems.
func (f *topologyFlags) report(env *cmdline.Env, plan topology.Plan) error {
	return f.PrintCheck(env, plan, !hasProblem(plan.Problems), func(w io.Writer) {
		for _, change := range plan.Changes {
			fmt.Fprintln(w, change)
		}

		if len(plan.Changes) == 0 {
			fmt.Fprintln(w, "nothing to change")
		}

		for _, problem := range plan.Problems {
			fmt.Fprintln(w, problem)
		}
	})
}

type topologyVerifyCmd struct{ topologyFlags }

func (c *topologyVerifyCmd) Run(env *cmdline.Env) error {
	topics, _, closeClient, err := c.open(env, "topology verify")
	if err != nil {
		return err
	}
	defer closeClient()
	findings, err := topics.Verify(env.Ctx)
	if err != nil {
		return err
	}
	if findings == nil {
		findings = []topology.Finding{}
	}

	return c.PrintCheck(env, findings, !hasProblem(findings), func(w io.Writer) {
		for _, f := range findings {
			fmt.Fprintln(w, f)
		}

		if len(findings) == 0 {
			fmt.Fprintln(w, "no problems found")
		}
	})
}

func hasProblem(findings []topology.Finding) bool {
	return slices.ContainsFunc(findings, func(f topology.Finding) bool { return f.Level == topology.Problem })
}
