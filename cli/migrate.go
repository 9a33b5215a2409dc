package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

type migrateCmd struct {
	NoTopics bool             `name:"no-topics" help:"Do not create or change topics, because they are managed elsewhere."`
	Settings cmdline.Settings `embed:""`
}

func newMigrateCmd(prog *program.Program) migrateCmd {
	return migrateCmd{Settings: allSettings(prog, "embedded", "Operator")}
}

func (c *migrateCmd) Run(env *cmdline.Env) error {
	settings, err := c.Settings.Find(env, "migrate", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	settings.Roles.Roles = []string{config.RoleProject} // so that the secrets of other roles are not required
	application, err := app.New(env.Program, settings, app.Options{
		Standalone: true,
		Logger:     newLogger(settings, env.Renaming(env.Stderr), cmdline.IsTerminal(env.Stderr)),
	})
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	report, err := application.Migrate(env.Ctx, c.NoTopics)
	if env.Ctx.Err() != nil && errors.Is(err, context.Canceled) {
		fmt.Fprintf(env.Stderr, "%s: stopped; readers still see the active versions, and the next migrate continues\n",
			env.Name())
		return cmdline.Failed{}
	}
	if err != nil {
		return err
	}

	fmt.Fprintln(env.Renaming(env.Stdout), report)
	return nil
}
