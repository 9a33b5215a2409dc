package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/cli/internal/doctor"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/topology"
)

// doctorCmd has the same settings as serve, so that "doctor" can replace "serve" in any command line.
type doctorCmd struct {
	cmdline.OutputFlags
	Settings cmdline.Settings `embed:""`
}

func newDoctorCmd(prog *program.Program) doctorCmd {
	return doctorCmd{Settings: allSettings(prog, "embedded", "Operator", "Migrate")}
}

func (c *doctorCmd) Run(env *cmdline.Env) error {
	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return err
	}

	// Check all roles unless the settings select some.
	if !settings.Has("roles") {
		settings.Roles.Roles = env.Program.Schema.RoleNames()
	}

	// Other subcommands use a running dev if they have no settings, so a user may expect that here, too.
	if runningDev, _ := datadir.FindDevFile(settings.General.Data); runningDev != nil &&
		!settings.Has("kafka.brokers") {
		fmt.Fprintf(env.Stderr, "%s: doctor checks the settings for real servers, and ignores the running dev; "+
			"`ready` and `smoke` check dev.\n", env.Name())
	}

	checks := doctor.Run(env.Ctx, env.Program, settings)
	if err := env.Ctx.Err(); err != nil {
		return err
	}

	var findings []topology.Finding
	for _, check := range checks {
		findings = append(findings, check.Findings...)
	}

	return c.PrintCheck(env, checks, !hasProblem(findings), func(w io.Writer) {
		for _, check := range checks {
			verdict := "ok"
			if hasProblem(check.Findings) {
				verdict = "NOT ok"
			}

			fmt.Fprintf(w, "%s: %s\n", check.Subject, verdict)
			for _, finding := range check.Findings {
				fmt.Fprintln(w, " ", strings.ReplaceAll(finding.String(), "\n", "\n    "))
			}
		}
	})
}
