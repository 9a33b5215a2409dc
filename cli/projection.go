package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

type projectionCmd struct {
	List     projectionListCmd   `cmd:"" help:"Show the versions of each projection, with their progress and their problems."`
	Diff     projectionDiffCmd   `cmd:"" help:"Show what this release changes in a read model. Run it after migrate and before the deployment, while the system runs."`
	Rebuild  rebuildCmd          `cmd:"" help:"Rebuild read models from the log without downtime, and wait until the new versions are live."`
	Rollback rollbackCmd         `cmd:"" help:"Switch back to the version that the last rebuild replaced, without downtime."`
	Cancel   projectionCancelCmd `cmd:"" help:"Cancel a running rebuild."`
	Drop     projectionDropCmd   `cmd:"" help:"Delete a retired version."`
}

func newProjectionCmd(prog *program.Program) projectionCmd {
	return projectionCmd{
		List:     projectionListCmd{OpsFlags: newOperatorFlags()},
		Diff:     newProjectionDiffCmd(prog),
		Rebuild:  rebuildCmd{OpsFlags: newOperatorFlags()},
		Rollback: rollbackCmd{OpsFlags: newOperatorFlags()},
		Cancel:   projectionCancelCmd{OpsFlags: newOperatorFlags()},
		Drop:     projectionDropCmd{OpsFlags: newOperatorFlags()},
	}
}

type projectionListCmd struct {
	cmdline.OpsFlags
}

func (c *projectionListCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "projection list")
	if err != nil {
		return err
	}

	versions, err := fetchProjectionVersions(env.Ctx, api)
	if err != nil {
		return err
	}

	return c.Print(env, versions, func(w io.Writer) {
		fmt.Fprintln(w, "PROJECTION\tVERSION\tSTATE\tGROUP\tGROUP IS\tMEMBERS\tDONE\tLAG\tPROBLEM")
		for _, version := range versions {
			printVersion(w, version)
		}

		if slices.ContainsFunc(versions, func(v operator.ProjectionVersion) bool { return v.Lag > 0 }) {
			fmt.Fprintln(w, "\nLAG includes records that a projection skips, such as Kafka's transaction markers.\n"+
				"A small lag can therefore remain until the projection applies its next event.")
		}
	})
}

func printVersion(w io.Writer, version operator.ProjectionVersion) {
	state := string(version.State)
	done := "unknown"
	if version.Total != operator.Unknown {
		done = fmt.Sprintf("%d of %d", version.Done, version.Total)
		if version.State == operator.VersionBuilding {
			state = fmt.Sprintf("%s, %d %%", version.State, percentDone(version))
		}
	}

	printRow(w, version.Projection, version.Version, state, version.Group, version.GroupState,
		operator.FormatCount(version.Members), done, operator.FormatCount(version.Lag),
		withUnknown(version.Problem, version.Unknown))
}

func percentDone(v operator.ProjectionVersion) int64 { return v.Done * 100 / max(v.Total, 1) }

func fetchProjectionVersions(ctx context.Context, api cmdline.Pipeline) ([]operator.ProjectionVersion, error) {
	list, err := operatorapi.ListVersions.Call(ctx, api, operatorapi.None{})
	return list.Items, err
}

type projectionCancelCmd struct {
	cmdline.OpsFlags
	Projection string `arg:"" help:"Name of the projection."`
}

func (c *projectionCancelCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "projection cancel")
	if err != nil {
		return err
	}

	result, err := operatorapi.CancelRebuild.Call(env.Ctx, api, operator.VersionRequest{Projection: c.Projection})
	if err != nil {
		return err
	}

	return c.Print(env, result, func(w io.Writer) {
		fmt.Fprintf(w, "%s: the rebuild of version %d is cancelled; readers keep seeing the active version\n",
			result.Projection, result.Version)
	})
}

type projectionDropCmd struct {
	cmdline.OpsFlags
	Projection string `arg:"" help:"Name of the projection."`
	Version    int    `required:"" help:"The retired version to delete."`
}

func (c *projectionDropCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "projection drop")
	if err != nil {
		return err
	}

	request := operator.VersionRequest{Projection: c.Projection, Version: c.Version}
	result, err := operatorapi.DropVersion.Call(env.Ctx, api, request)
	if err != nil {
		return err
	}

	return c.Print(env, result, func(w io.Writer) {
		fmt.Fprintf(w, "%s: version %d is removed\n", result.Projection, result.Version)
	})
}
