package cli

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

type serveCmd struct {
	Settings cmdline.Settings `embed:""`
}

func newServeCmd(prog *program.Program) serveCmd {
	return serveCmd{Settings: allSettings(prog, "embedded", "Operator", "Migrate")}
}

// allSettings returns the flags of a subcommand that runs roles: the flags of all sections except the named sections.
func allSettings(prog *program.Program, except ...string) cmdline.Settings {
	var sections []string
	for _, section := range prog.Schema.Sections {
		if !slices.Contains(except, section.Name) {
			sections = append(sections, section.Name)
		}
	}

	return cmdline.SettingsOf(prog.Schema, sections...)
}

func (c *serveCmd) Run(env *cmdline.Env) error {
	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return err
	}

	if err := settings.RequireKeys("serve", "roles"); err != nil {
		return cmdline.UsageError{Err: err}
	}

	application, err := app.New(env.Program, settings, app.Options{
		Standalone: true,
		Logger:     newLogger(settings, env.Renaming(env.Stderr), cmdline.IsTerminal(env.Stderr)),
	})
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	return application.Run(env.Ctx)
}
