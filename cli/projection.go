package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
)

type projectionCmd struct {
	List     projectionListCmd   `cmd:"" help:"Show the versions of each projection and their progress."`
	Verify   projectionVerifyCmd `cmd:"" help:"Rebuild projections in a temporary schema and compare them with the live read models. Exits with 1 if they differ."`
	Rebuild  rebuildCmd          `cmd:"" help:"Rebuild read models from the log without downtime, and wait until the new versions are live."`
	Rollback rollbackCmd         `cmd:"" help:"Switch back to the version that the last rebuild replaced, without downtime."`
	Cancel   projectionCancelCmd `cmd:"" help:"Cancel a running rebuild."`
	Drop     projectionDropCmd   `cmd:"" help:"Delete a retired version."`
}

func newProjectionCmd(program *app.Program) projectionCmd {
	return projectionCmd{
		List:     projectionListCmd{OpsFlags: newOpsFlags()},
		Verify:   projectionVerifyCmd{OpsFlags: newEventReaderFlags(program, "Postgres")},
		Rebuild:  rebuildCmd{OpsFlags: newOpsFlags()},
		Rollback: rollbackCmd{OpsFlags: newOpsFlags()},
		Cancel:   projectionCancelCmd{OpsFlags: newOpsFlags()},
		Drop:     projectionDropCmd{OpsFlags: newOpsFlags()},
	}
}

type projectionListCmd struct {
	subcommand.OpsFlags
}

func (c *projectionListCmd) Run(env *subcommand.Env) error {
	api, err := c.Ops(env, "projection list")
	if err != nil {
		return err
	}

	versions, err := fetchProjectionVersions(env.Ctx, api)
	if err != nil {
		return err
	}

	return c.Print(env, versions, func(w io.Writer) {
		fmt.Fprintln(w, "PROJECTION\tVERSION\tSTATE\tGROUP\tGROUP IS\tMEMBERS\tDONE\tLAG")
		for _, version := range versions {
			state := string(version.State)
			if version.State == rebuild.Building {
				state = fmt.Sprintf("%s, %d %%", version.State, percentDone(version))
			}

			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%d\t%d of %d\t%d\n",
				version.Projection, version.Version, state, version.Group, version.GroupState, version.Members,
				version.Done, version.Total, version.Lag)
		}

		if slices.ContainsFunc(versions, func(v consumeradmin.ProjectionVersion) bool { return v.Lag > 0 }) {
			fmt.Fprintln(w, "\nLAG includes records that a projection skips, such as Kafka's transaction markers.\n"+
				"A small lag can therefore remain until the projection applies its next event.")
		}
	})
}

func percentDone(v consumeradmin.ProjectionVersion) int64 { return v.Done * 100 / max(v.Total, 1) }

func fetchProjectionVersions(ctx context.Context, api subcommand.Client) ([]consumeradmin.ProjectionVersion, error) {
	var versions []consumeradmin.ProjectionVersion
	err := api.Call(ctx, http.MethodGet, "/projections", nil, nil, &versions)
	return versions, err
}

type projectionCancelCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"Name of the projection."`
}

func (c *projectionCancelCmd) Run(env *subcommand.Env) error {
	request := consumeradmin.VersionRequest{Projection: c.Projection}
	return postVersionRequest(c.OpsFlags, env, "cancel", request,
		"%s: the rebuild of version %d is cancelled; readers keep seeing the active version\n")
}

type projectionDropCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"Name of the projection."`
	Version    int    `required:"" help:"The retired version to delete."`
}

func (c *projectionDropCmd) Run(env *subcommand.Env) error {
	request := consumeradmin.VersionRequest{Projection: c.Projection, Version: c.Version}
	return postVersionRequest(c.OpsFlags, env, "drop", request, "%s: version %d is removed\n")
}

// postVersionRequest sends a request to the operations port, and prints the result. format is a Printf format whose
// arguments are the projection's name and version.
func postVersionRequest(
	flags subcommand.OpsFlags,
	env *subcommand.Env,
	action string,
	request consumeradmin.VersionRequest,
	format string,
) error {
	api, err := flags.Ops(env, "projection "+action)
	if err != nil {
		return err
	}

	var result consumeradmin.VersionResult
	if err := api.Post(env.Ctx, "/projections/"+action, request, &result); err != nil {
		return err
	}

	return flags.Print(env, result, func(w io.Writer) { fmt.Fprintf(w, format, result.Projection, result.Version) })
}

type projectionVerifyCmd struct {
	subcommand.OpsFlags
	Projections []string `arg:"" optional:"" name:"projection" help:"Verify only these projections, such as orders. 'cqrsflow projection list' shows their names."`
	Heal        bool     `help:"Rebuild the projections that differ."`
}

func (c *projectionVerifyCmd) Run(env *subcommand.Env) error {
	localSettings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return err
	}

	selected, err := c.selectProjections(env.Program.Verifiable(localSettings))
	if err != nil {
		return subcommand.UsageError{Err: err}
	}

	requiredKeys := []string{"kafka.brokers", "postgres.url"}
	if c.Heal {
		requiredKeys = append(requiredKeys, "ops.url", "token")
	}

	settings, err := c.Settings.Find(env, "projection verify", requiredKeys...)
	if err != nil {
		return err
	}

	comparisons, err := verifyAll(env, settings, selected)
	if err != nil {
		return err
	}

	// A projection has drifted if its rows differ from the rows that a rebuild from the log produces.
	var drifted []string
	for _, comparison := range comparisons {
		if comparison.Drift > 0 {
			drifted = append(drifted, comparison.Projection)
		}
	}

	err = c.Print(env, comparisons, func(w io.Writer) {
		fmt.Fprintln(w, "PROJECTION\tROWS\tDRIFT\tROWS THAT READERS SEE")
		for _, comparison := range comparisons {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\n",
				comparison.Projection, comparison.Rows, comparison.Drift, comparison.Seen)
		}
	})
	if !c.JSON {
		for _, comparison := range comparisons {
			for _, difference := range comparison.Differences {
				fmt.Fprintf(env.Stdout, "%s: %s\n", comparison.Projection, difference)
			}

			if more := comparison.Drift - int64(len(comparison.Differences)); more > 0 {
				fmt.Fprintf(env.Stdout, "%s: … and %d more\n", comparison.Projection, more)
			}
		}
	}

	if err != nil {
		return err
	}
	if len(drifted) == 0 {
		return nil
	}

	if !c.Heal {
		fmt.Fprintf(env.Stderr,
			"%s: `%[1]s projection rebuild %s` replaces the rows with those from the log.\n",
			env.Name(), strings.Join(drifted, " "))
		return subcommand.Failed{}
	}

	heal := rebuildCmd{OpsFlags: c.OpsFlags, Projections: drifted}
	if !c.JSON {
		return heal.Run(env)
	}

	// The standard output already contains the JSON document, so the rebuild reports to the standard error.
	heal.JSON = false
	healEnv := *env
	healEnv.Stdout = env.Stderr
	return heal.Run(&healEnv)
}

// selectProjections returns the projections that the arguments name, or all projections if there are no arguments.
func (c *projectionVerifyCmd) selectProjections(all []pgmodel.Projection) ([]pgmodel.Projection, error) {
	if len(c.Projections) == 0 {
		return all, nil
	}

	var names []string
	for _, projection := range all {
		names = append(names, projection.Model.Name())
	}

	for _, name := range c.Projections {
		mirrored, isMirror := strings.CutSuffix(name, pgmodel.MirrorSuffix)
		if isMirror && slices.Contains(names, mirrored) {
			return nil, fmt.Errorf(
				"%s only mirrors %s: verify the mirrored projection, or run `cqrsflow projection rebuild %s`",
				name, mirrored, name)
		}

		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("unknown projection %q; there are %s", name, strings.Join(names, ", "))
		}
	}

	return slices.DeleteFunc(all, func(projection pgmodel.Projection) bool {
		return !slices.Contains(c.Projections, projection.Model.Name())
	}), nil
}

// verifyAll compares projections with the log, one after the other.
func verifyAll(
	env *subcommand.Env,
	settings *config.Settings,
	selected []pgmodel.Projection,
) ([]pgstore.Comparison, error) {
	discardLogger := slog.New(slog.DiscardHandler)
	store, err := pgstore.Open(env.Ctx, deployment.StoreConfig(settings, discardLogger))
	if err != nil {
		return nil, err
	}
	defer store.Close()
	kafkaOptions, err := settings.Kafka.Options()
	if err != nil {
		return nil, err
	}

	cipher, release, err := env.Program.OpenCipher(settings)
	if err != nil {
		return nil, subcommand.UsageError{Err: err}
	}
	defer release()

	runnerConfig := runner.Config{
		Prefix:     settings.General.Prefix,
		Client:     kafkaOptions,
		Aggregates: env.Program.ByName(),
		Cipher:     cipher,
		Logger:     discardLogger,
	}
	comparisons := []pgstore.Comparison{}
	display := progress.New(env.Stderr)
	for _, projection := range selected {
		bar := display.Bar(projection.Model.Name(), 0)
		comparison, err := store.Verify(env.Ctx, projection, runnerConfig, bar.Set)
		if err != nil {
			bar.Abandon()
			return nil, fmt.Errorf("verify %s: %w", projection.Model.Name(), err)
		}

		bar.Done()
		comparisons = append(comparisons, comparison)
	}

	return comparisons, nil
}
