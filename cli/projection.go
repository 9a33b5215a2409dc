package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

type projectionCmd struct {
	List     projectionListCmd   `cmd:"" help:"Show the versions of each projection and their progress."`
	Verify   projectionVerifyCmd `cmd:"" help:"Compare what readers see with the log, by building it again beside; exit code 1 if it differs."`
	Rebuild  rebuildCmd          `cmd:"" help:"Rebuild read models from the log without downtime, and wait until readers see them."`
	Rollback rollbackCmd         `cmd:"" help:"Go back to the version that the last rebuild has replaced, without downtime."`
	Cancel   projectionCancelCmd `cmd:"" help:"Cancel a rebuild that is not complete."`
	Drop     projectionDropCmd   `cmd:"" help:"Remove a version that a rebuild has replaced, or a read model that the program no longer has."`
}

func newProjectionCmd() projectionCmd {
	return projectionCmd{
		List: projectionListCmd{subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}},
		Verify: projectionVerifyCmd{
			OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client", "Kafka", "Postgres")},
		},
		Rebuild:  newRebuildCmd(),
		Rollback: rollbackCmd{OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}},
		Cancel: projectionCancelCmd{
			OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")},
		},
		Drop: projectionDropCmd{
			OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")},
		},
	}
}

type projectionListCmd struct {
	subcommand.OpsFlags
}

func (c *projectionListCmd) Run(e *subcommand.Env) error {
	api, err := c.Ops(e, "projection list")
	if err != nil {
		return err
	}

	list, err := projectionVersions(e.Ctx, api)
	if err != nil {
		return err
	}

	return c.Print(e, list, func(w io.Writer) {
		fmt.Fprintln(w, "PROJECTION\tVERSION\tSTATE\tGROUP\tGROUP IS\tMEMBERS\tDONE\tLAG")
		for _, v := range list {
			if v.Removed {
				fmt.Fprintf(w, "%s\t%d\tremoved from the program\t-\t-\t-\t-\t-\n", v.Projection, v.Version)
				continue
			}

			state := string(v.State)
			if v.State == rebuild.Building {
				state = fmt.Sprintf("%s, %d %%", v.State, percent(v))
			}

			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%d\t%d of %d\t%d\n",
				v.Projection, v.Version, state, v.Group, v.GroupState, v.Members, v.Done, v.Total, v.Lag)
		}
	})
}

func percent(v consumeradmin.ProjectionVersion) int64 { return v.Done * 100 / max(v.Total, 1) }

func projectionVersions(
	ctx context.Context,
	api subcommand.Client,
) (list []consumeradmin.ProjectionVersion, err error) {
	return list, api.Call(ctx, http.MethodGet, "/projections", nil, nil, &list)
}

type projectionCancelCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection."`
}

func (c *projectionCancelCmd) Run(e *subcommand.Env) error {
	api, err := c.Ops(e, "projection cancel")
	if err != nil {
		return err
	}

	return ask(c.OpsFlags, e, api, "/projections/cancel", consumeradmin.VersionRequest{Projection: c.Projection},
		"%s: the rebuild of version %d is cancelled; readers keep seeing the active version\n")
}

type projectionDropCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection."`
	Version    int    `help:"The version to remove. It must be retired. Leave it out to remove all of a read model that the program no longer has."`
}

func (c *projectionDropCmd) Run(e *subcommand.Env) error {
	api, err := c.Ops(e, "projection drop")
	if err != nil {
		return err
	}

	done := "%s: version %d is removed\n"
	if c.Version == 0 {
		done = "%[1]s: its tables, views and checkpoints are removed\n"
	}

	return ask(c.OpsFlags, e, api, "/projections/drop", consumeradmin.VersionRequest{
		Projection: c.Projection,
		Version:    c.Version,
	}, done)
}

func ask(
	f subcommand.OpsFlags,
	e *subcommand.Env,
	api subcommand.Client,
	path string,
	r consumeradmin.VersionRequest,
	done string,
) error {
	var result consumeradmin.VersionResult
	if err := api.Post(e.Ctx, path, r, &result); err != nil {
		return err
	}

	return f.Print(e, result, func(w io.Writer) { fmt.Fprintf(w, done, result.Projection, result.Version) })
}

type projectionVerifyCmd struct {
	subcommand.OpsFlags
	Projections []string `arg:"" optional:"" name:"projection" help:"Only these projections, such as orders; 'cqrsflow projection list' shows their names."`
	Heal        bool     `help:"Rebuild the projections that differ."`
}

func (c *projectionVerifyCmd) Run(e *subcommand.Env) error {
	given, err := c.Settings.Load(e, false)
	if err != nil {
		return err
	}

	chosen := e.Program.Verifiable(given)
	if len(c.Projections) > 0 {
		var names []string
		for _, p := range chosen {
			names = append(names, p.Model.Name())
		}

		for _, name := range c.Projections {
			if rows, mirror := strings.CutSuffix(name, pgmodel.MirrorSuffix); mirror && slices.Contains(names, rows) {
				return subcommand.UsageError{
					Err: fmt.Errorf(
						"%s has no data of its own, but mirrors %s: verify that, or `cqrsflow projection rebuild %s`",
						name, rows, name),
				}
			}

			if !slices.Contains(names, name) {
				return subcommand.UsageError{
					Err: fmt.Errorf("unknown projection %q; there are %s", name, strings.Join(names, ", ")),
				}
			}
		}

		chosen = slices.DeleteFunc(chosen, func(p pgmodel.Projection) bool {
			return !slices.Contains(c.Projections, p.Model.Name())
		})
	}

	keys := []string{"kafka.brokers", "postgres.url"}
	if c.Heal {
		keys = append(keys, "ops.url", "token")
	}

	s, err := c.Settings.Find(e, "projection verify", keys...)
	if err != nil {
		return err
	}

	found, err := verifyAll(e, s, chosen)
	if err != nil {
		return err
	}

	var drifted []string
	for _, f := range found {
		if f.Drift > 0 {
			drifted = append(drifted, f.Projection)
		}
	}

	err = c.Print(e, found, func(w io.Writer) {
		fmt.Fprintln(w, "PROJECTION\tROWS\tDRIFT\tROWS THAT READERS SEE")
		for _, f := range found {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\n", f.Projection, f.Rows, f.Drift, f.Seen)
		}
	})
	if !c.JSON {
		for _, f := range found {
			for _, d := range f.Differences {
				fmt.Fprintf(e.Stdout, "%s: %s\n", f.Projection, d)
			}

			if more := f.Drift - int64(len(f.Differences)); more > 0 {
				fmt.Fprintf(e.Stdout, "%s: … and %d more\n", f.Projection, more)
			}
		}
	}

	switch {
	case err != nil || len(drifted) == 0:
		return err
	case !c.Heal:
		fmt.Fprintf(e.Stderr,
			"cqrsflow: `cqrsflow projection rebuild %s` replaces the rows with those from the log.\n",
			strings.Join(drifted, " "))
		return subcommand.Failed{}
	}

	return (&rebuildCmd{
		OpsFlags:    subcommand.OpsFlags{OutputFlags: subcommand.OutputFlags{JSON: c.JSON}, Settings: c.Settings},
		Projections: drifted,
	}).Run(e)
}

// verifyAll compares projections with the log, one after the other.
func verifyAll(e *subcommand.Env, s *config.Settings, chosen []pgmodel.Projection) ([]pgstore.Comparison, error) {
	quiet := slog.New(slog.DiscardHandler)
	store, err := pgstore.Open(e.Ctx, deployment.StoreConfig(s, quiet))
	if err != nil {
		return nil, err
	}
	defer store.Close()
	kafka, err := s.Kafka.Options()
	if err != nil {
		return nil, err
	}

	base := runner.Config{Prefix: s.General.Prefix, Client: kafka, Aggregates: e.Program.ByName(), Logger: quiet}
	out := []pgstore.Comparison{}
	display := progress.New(e.Stderr)
	for _, p := range chosen {
		bar := display.Bar(p.Model.Name(), 0)
		found, err := store.Verify(e.Ctx, p, base, bar.Set)
		if err != nil {
			bar.Abandon()
			return nil, fmt.Errorf("verify %s: %w", p.Model.Name(), err)
		}

		bar.Done()
		out = append(out, found)
	}

	return out, nil
}
