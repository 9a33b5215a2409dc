package cli

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

type serveCmd struct {
	Settings subcommand.Settings `embed:""`
}

func newServeCmd(p *app.Program) serveCmd { return serveCmd{Settings: allSettings(p, "embedded")} }

// allSettings returns the flags of a command that runs roles: those of all sections but some.
func allSettings(p *app.Program, except ...string) subcommand.Settings {
	var sections []string
	for _, s := range p.Schema.Sections {
		if !slices.Contains(except, s.Name) {
			sections = append(sections, s.Name)
		}
	}

	return subcommand.SettingsOf(p.Schema, sections...)
}

func (c *serveCmd) Run(e *subcommand.Env) error {
	s, err := c.Settings.Load(e, false)
	if err != nil {
		return err
	}

	if err := s.RequireKeys("serve", "roles"); err != nil {
		return subcommand.UsageError{Err: err}
	}

	a, err := app.New(e.Program, s, app.Options{
		Standalone: true,
		Logger:     newLogger(s, e.Stderr, progress.IsTerminal(e.Stderr)),
	})
	if err != nil {
		return subcommand.UsageError{Err: err}
	}

	return a.Run(e.Ctx)
}
