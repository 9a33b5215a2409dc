package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/recovery"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/topology"
)

// recoverCmd lets roles continue after the log has lost data, or on a copy of it.
type recoverCmd struct {
	subcommand.OutputFlags
	Lost     []string            `placeholder:"TOPIC[/PARTITION]" help:"Also recover from this loss, which Kafka itself does not show. A partition that has stopped reports the value to use."`
	Copied   bool                `help:"The topics are copies that a mirror has made. Everything is rebuilt from them."`
	Yes      bool                `help:"With --copied, confirm that the read models are emptied."`
	Settings subcommand.Settings `embed:""`
}

func newRecoverCmd(p *app.Program) recoverCmd {
	return recoverCmd{
		Settings: subcommand.SettingsOf(p.Schema, "General", "Kafka", "Postgres", "elasticsearch", "Topology"),
	}
}

func (c *recoverCmd) Run(e *subcommand.Env) (err error) {
	s, err := c.Settings.Load(e, false)
	if err != nil {
		return err
	}

	log := newLogger(s, e.Stderr, progress.IsTerminal(e.Stderr))
	if f := e.Program.Feature("embedded"); f != nil {
		stop, failed := f.Offline(e.Ctx, s, log)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, stop()) }()
	}

	if err := s.RequireKeys("recover", "kafka.brokers"); err != nil {
		return subcommand.UsageError{Err: err}
	}

	switch {
	case c.Copied && len(c.Lost) > 0:
		return subcommand.UsageError{Err: errors.New("--copied already covers all topics: leave --lost out")}
	case c.Copied && !c.Yes:
		return subcommand.UsageError{
			Err: errors.New("recover --copied empties the read models in the configured PostgreSQL and " +
				"Elasticsearch, and everything is rebuilt from the log; add --yes to confirm"),
		}
	}

	client, err := subcommand.Kafka(s)
	if err != nil {
		return err
	}
	defer client.Close()
	var done *recovery.Result
	if c.Copied {
		done, err = recovery.RecoverCopy(e.Ctx, s, e.Program, client, log)
	} else {
		done, err = recovery.Recover(e.Ctx, s, e.Program, client, c.Lost...)
	}

	if err != nil {
		if done != nil {
			for _, l := range done.Lost {
				fmt.Fprintf(e.Stderr, "recovered: %s\n", l)
			}
		}

		return err
	}

	if done.Lost == nil {
		done.Lost = []topology.Loss{}
	}

	return c.Print(e, done, func(w io.Writer) {
		if len(done.Lost) == 0 {
			fmt.Fprintln(w, "Kafka shows no loss; if a stopped partition reports one, add the --lost that it names")
			return
		}

		for _, l := range done.Lost {
			if c.Copied {
				fmt.Fprintf(w, "copied: %s\n", l.Topic)
			} else {
				fmt.Fprintf(w, "recovered: %s\n", l)
			}
		}

		for _, model := range done.Emptied {
			fmt.Fprintf(w, "emptied: %s\n", model)
		}

		if c.Copied {
			fmt.Fprint(w, afterCopy)
		} else {
			fmt.Fprint(w, afterLoss)
		}
	})
}

// afterLoss and afterCopy explain the next steps.
const (
	afterLoss = `
Now start the roles. Command processors set aside the local stores of these partitions, and continue with the remaining log.
Projections that had read further stay stopped, and keep serving the old rows, until you rebuild them:
  cqrsflow projection rebuild NAME
Reactors that read these partitions start only with serve --from start or --from end.
Commands that were published since the loss and have no outcome must be published again, with the same IDs.
`
	afterCopy = `
Now start the roles. Command processors rebuild their stores and projections their rows from the events.
Start reactors with serve --from end, since the results of their earlier work have been copied, too.
Publish commands that have no outcome again, with the same IDs.
`
)
