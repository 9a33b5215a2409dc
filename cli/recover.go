package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/topology"
)

// recoverCmd lets roles continue after the log has lost data, or on a mirrored copy of the log.
type recoverCmd struct {
	cmdline.OutputFlags
	Lost     []string         `placeholder:"TOPIC[/PARTITION]" help:"Also recover from a loss that cannot be detected in Kafka. The error of a stopped partition contains the value to use."`
	Copied   bool             `help:"Treat the topics as copies created by a mirror, and rebuild everything from them."`
	Yes      bool             `help:"With --copied, confirm that the read models are emptied."`
	Settings cmdline.Settings `embed:""`
}

func newRecoverCmd(prog *program.Program) recoverCmd {
	return recoverCmd{
		Settings: cmdline.SettingsOf(prog.Schema, "General", "Kafka", "Postgres", "elasticsearch", "Topology",
			"Operator"),
	}
}

func (c *recoverCmd) Run(env *cmdline.Env) (err error) {
	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return err
	}

	logger := newLogger(settings, env.Renaming(env.Stderr), cmdline.IsTerminal(env.Stderr))
	if feature := env.Program.Feature("embedded"); feature != nil {
		isDev := !settings.Has("kafka.brokers")
		if isDev {
			settings.Operator.By = cmp.Or(settings.Operator.By, cmdline.LocalUser())
		}

		stop, startErr := feature.Embedded.StartKafka(env.Ctx, settings, logger)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, stop()) }()

		if isDev && settings.Has("kafka.brokers") && backup.NeedsPostgres(env.Program) {
			stopPostgres, startErr := feature.Embedded.StartPostgres(env.Ctx, settings, logger)
			if startErr != nil {
				return startErr
			}
			defer func() { err = errors.Join(err, stopPostgres()) }()
		}
	}

	if err := settings.RequireKeys("recover", "kafka.brokers"); err != nil {
		return cmdline.UsageError{Err: err}
	}

	switch {
	case c.Copied && len(c.Lost) > 0:
		return cmdline.UsageErrorf("--copied already covers all topics: leave --lost out")
	case c.Copied && !c.Yes:
		return cmdline.UsageErrorf("recover --copied empties the read models in the configured PostgreSQL and " +
			"Elasticsearch, and everything is rebuilt from the log; add --yes to confirm")
	}

	ctx, err := cmdline.WithAuthor(env.Ctx, "recover", settings.Operator.By)
	if err != nil {
		return err
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	var result *backup.Result
	if c.Copied {
		result, err = backup.RecoverCopy(ctx, settings, env.Program, client, logger)
	} else {
		result, err = backup.Recover(ctx, settings, env.Program, client, c.Lost...)
	}

	if err != nil {
		if result != nil {
			for _, loss := range result.Lost {
				fmt.Fprintf(env.Stderr, "recovered: %s\n", loss)
			}
		}

		return err
	}

	if result.Lost == nil {
		result.Lost = []topology.Loss{}
	}

	return c.Print(env, result, func(w io.Writer) { c.printResult(w, result) })
}

func (c *recoverCmd) printResult(w io.Writer, result *backup.Result) {
	if len(result.Lost) == 0 {
		fmt.Fprintln(w, "Kafka shows no loss; if a stopped partition reports one, add the --lost that it names")
		return
	}

	for _, loss := range result.Lost {
		if c.Copied {
			fmt.Fprintf(w, "copied: %s\n", loss.Topic)
		} else {
			fmt.Fprintf(w, "recovered: %s\n", loss)
		}
	}

	for _, model := range result.Emptied {
		fmt.Fprintf(w, "emptied: %s\n", model)
	}

	if c.Copied {
		fmt.Fprint(w, nextStepsAfterCopy)
	} else {
		fmt.Fprint(w, nextStepsAfterLoss)
	}

	for _, note := range result.Notes {
		fmt.Fprintln(w, note)
	}
}

// These texts explain the operator's next steps after a recovery, without and with --copied.
const (
	nextStepsAfterLoss = `
Now start the roles. Command processors stop using the old local stores of these partitions and continue with the remaining log.
Projections that had read further stay stopped, and keep serving the old rows, until you rebuild them
with ` + "`cqrsflow projection rebuild NAME`" + `.
Before that, ` + "`cqrsflow verify`" + ` names the lost events that the history still has.
Callers must repeat their own commands whose events or outcomes are lost, with the same IDs.
`
	nextStepsAfterCopy = `
Now start the roles. Command processors rebuild their stores, and projections rebuild their rows, from the events.
Callers must repeat their own commands that have no outcome, with the same IDs.
`
)
