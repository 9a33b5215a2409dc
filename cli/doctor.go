package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/doctor"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/topology"
)

// doctorCmd has the settings of serve, so that it can take its place in any command line.
type doctorCmd struct {
	subcommand.OutputFlags
	Settings subcommand.Settings `embed:""`
}

func newDoctorCmd(p *app.Program) doctorCmd { return doctorCmd{Settings: allSettings(p, "embedded")} }

func (c *doctorCmd) Run(e *subcommand.Env) error {
	s, err := c.Settings.Load(e, false)
	if err != nil {
		return err
	}

	if !s.Has("roles") {
		for _, r := range e.Program.Schema.Roles {
			s.Roles.Roles = append(s.Roles.Roles, r.Name)
		}
	}

	all := doctor.Run(e.Ctx, e.Program, s)
	if err := e.Ctx.Err(); err != nil {
		return err
	}

	var found []topology.Finding
	for _, d := range all {
		found = append(found, d.Findings...)
	}

	return failIf(c.Print(e, all, func(w io.Writer) {
		for _, d := range all {
			verdict := "ok"
			if failIf(nil, d.Findings) != nil {
				verdict = "NOT ok"
			}

			fmt.Fprintf(w, "%s: %s\n", d.Subject, verdict)
			for _, f := range d.Findings {
				fmt.Fprintln(w, " ", strings.ReplaceAll(f.String(), "\n", "\n    "))
			}
		}
	}), found)
}
