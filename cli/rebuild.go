package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type rebuildCmd struct {
	cmdline.OpsFlags
	Projections []string `arg:"" optional:"" name:"projection" help:"The projections, such as orders; 'cqrsflow projection list' shows their names."`
	All         bool     `help:"Rebuild all projections."`
	NoWait      bool     `name:"no-wait" help:"Do not wait until the new versions are live."`
}

// rebuildResult is the result of a rebuild.
type rebuildResult struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	// State is active, or building if the subcommand did not wait.
	State operator.VersionState `json:"state"`
	// DeadLetters is the number of events that the version has dead-lettered.
	DeadLetters int `json:"deadLetters"`
	// Tables compares the numbers of rows with those of the version that was replaced.
	Tables []operator.RowCount `json:"tables,omitempty"`
}

const (
	// pollInterval is the time between two checks of the progress.
	pollInterval = 250 * time.Millisecond
	// unavailableTimeout is how long the queried process may be unavailable. The process may be restarting.
	unavailableTimeout = time.Minute
	// unavailableWarningDelay is how long the queried process may be unavailable before a warning is printed.
	unavailableWarningDelay = 3 * time.Second
	// noBuilderWarningDelay is how long a rebuild may wait for a process that builds it before a warning is printed.
	noBuilderWarningDelay = 15 * time.Second
)

func (c *rebuildCmd) Run(env *cmdline.Env) error {
	hasNames := len(c.Projections) > 0
	if c.All == hasNames { // Exactly one of the two is required.
		return cmdline.UsageErrorf("name projections, or use --all")
	}

	api, err := c.Pipeline(env, "projection rebuild")
	if err != nil {
		return err
	}

	names := c.Projections
	if c.All {
		versions, err := fetchProjectionVersions(env.Ctx, api)
		if err != nil {
			return err
		}

		for _, v := range versions {
			if !slices.Contains(names, v.Projection) {
				names = append(names, v.Projection)
			}
		}
	}

	results := make([]*rebuildResult, len(names))
	for i, name := range names {
		response, err := operatorapi.Rebuild.Call(env.Ctx, api, operator.VersionRequest{Projection: name})
		if err != nil {
			return fmt.Errorf("rebuild %s: %w", name, err)
		}

		results[i] = &rebuildResult{Projection: name, Version: response.Version, State: operator.VersionBuilding}
		if !response.Began {
			fmt.Fprintf(env.Stderr, "%s: version %d was already being built\n", name, response.Version)
		}
	}

	return reportRebuilds(c.OpsFlags, env, api, results, !c.NoWait)
}

type rollbackCmd struct {
	cmdline.OpsFlags
	Projection string `arg:"" help:"Name of the projection."`
}

func (c *rollbackCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "projection rollback")
	if err != nil {
		return err
	}

	response, err := operatorapi.RollBack.Call(env.Ctx, api, operator.VersionRequest{Projection: c.Projection})
	if err != nil {
		return fmt.Errorf("roll back %s: %w", c.Projection, err)
	}

	result := &rebuildResult{Projection: c.Projection, Version: response.Version, State: operator.VersionBuilding}
	const wait = true
	return reportRebuilds(c.OpsFlags, env, api, []*rebuildResult{result}, wait)
}

// reportRebuilds prints the state of the requested versions. If wait is true, it first waits until they are live.
func reportRebuilds(
	flags cmdline.OpsFlags,
	env *cmdline.Env,
	api cmdline.Pipeline,
	results []*rebuildResult,
	wait bool,
) error {
	if wait {
		if err := awaitRebuilds(env, api, results); err != nil {
			if env.Ctx.Err() != nil {
				printUnfinished(env, results)
				return cmdline.Failed{}
			}

			return err
		}

		if err := addCounts(env, api, results); err != nil {
			return err
		}
	}

	return flags.Print(env, results, func(w io.Writer) {
		for _, result := range results {
			switch {
			case result.State == operator.VersionBuilding:
				fmt.Fprintf(w, "%s: version %d is being built; `cqrsflow projection list` shows its progress\n",
					result.Projection, result.Version)
			case result.DeadLetters > 0:
				fmt.Fprintf(w, "%s: readers now see version %d; %d of its events are dead-lettered, "+
					"see `cqrsflow jobs list --consumer %s`\n",
					result.Projection, result.Version, result.DeadLetters, result.Projection)
			default:
				fmt.Fprintf(w, "%s: readers now see version %d\n", result.Projection, result.Version)
			}

			result.printTables(w)
		}
	})
}

// addCounts adds the numbers of dead letters and rows to the results. If rows cannot be counted, it only
// prints a warning.
func addCounts(env *cmdline.Env, api cmdline.Pipeline, results []*rebuildResult) error {
	for _, result := range results {
		filter := jobs.Filter{Consumer: result.Projection, States: []jobs.State{jobs.Dead, jobs.Blocked}}
		letters, err := fetchAllJobs(env, api, filter)
		if err != nil {
			return err
		}

		for _, letter := range letters.Items {
			if result.Version == letter.Version {
				result.DeadLetters++
			}
		}

		counts, err := operatorapi.CountRows.Call(env.Ctx, api, operator.VersionRequest{Projection: result.Projection})
		if err != nil {
			fmt.Fprintf(env.Stderr, "%s: its rows could not be counted: %v\n", result.Projection, err)
		}

		result.Tables = counts.Items
	}

	return nil
}

// printTables prints how the row counts have changed. It warns about lost rows: a rebuild can apply the events of
// different streams in another order, and a projection that depends on that order may then create fewer rows.
func (r *rebuildResult) printTables(w io.Writer) {
	hasFewerRows := false
	for _, table := range r.Tables {
		fmt.Fprintf(w, "  %s has %d rows; version %d had %d (%+d)\n",
			table.Table, table.Rows, table.FormerVersion, table.Former, table.Rows-table.Former)
		hasFewerRows = hasFewerRows || table.Rows < table.Former
	}

	if len(r.Tables) == 0 {
		return
	}

	if hasFewerRows {
		fmt.Fprintln(w, "  WARNING: there are FEWER rows than before. "+
			"Check them now: the next rebuild deletes the former version.")
	}

	fmt.Fprintf(w, "  `cqrsflow projection rollback %s` goes back to version %d\n",
		r.Projection, r.Tables[0].FormerVersion)
}

// printUnfinished explains that rebuilds continue although the subcommand has been interrupted.
func printUnfinished(env *cmdline.Env, results []*rebuildResult) {
	var names []string
	for _, r := range results {
		if r.State == operator.VersionBuilding {
			names = append(names, r.Projection)
		}
	}

	fmt.Fprintf(env.Renaming(env.Stderr), "%s: the rebuild of %s continues.\n"+
		"  `cqrsflow projection list` shows its progress, `cqrsflow projection cancel %s` cancels it.\n",
		env.Name(), strings.Join(names, ", "), names[0])
}

// awaitRebuilds waits until queries read the new version of every projection in results, and updates the states and
// the version numbers in results.
func awaitRebuilds(env *cmdline.Env, api cmdline.Pipeline, results []*rebuildResult) error {
	display := cmdline.NewDisplay(env.Stderr)
	bars := make([]*cmdline.Bar, len(results))
	lastSeen := make([]operator.ProjectionVersion, len(results))
	for i, result := range results {
		lastSeen[i] = operator.ProjectionVersion{Projection: result.Projection, Version: result.Version}
		bars[i] = display.Bar(result.Projection, 0)
		defer bars[i].Abandon()
	}

	stalls := make([]stallReporter, len(results))
	lastResponse := time.Now()
	lastBuilderSeen := time.Now()
	var warnedUnavailable, warnedNoBuilder bool
	for {
		versions, err := fetchProjectionVersions(env.Ctx, api)
		switch {
		case err == nil:
			lastResponse = time.Now()
			warnedUnavailable = false
		case env.Ctx.Err() != nil || !isTransient(err) || time.Since(lastResponse) > unavailableTimeout:
			return err
		case !warnedUnavailable && time.Since(lastResponse) > unavailableWarningDelay:
			warnedUnavailable = true
			fmt.Fprintf(display, "No response from %s; trying again for %v.\n", api.Base, unavailableTimeout)
		}

		pending := 0
		allHaveBuilders := true
		for i, result := range results {
			if result.State == operator.VersionActive {
				continue
			}

			if err != nil {
				pending++
				continue
			}

			version, found := followVersion(versions, lastSeen[i])
			if !found {
				return fmt.Errorf("the rebuild of %s was cancelled: version %d is no longer being built",
					result.Projection, result.Version)
			}

			lastSeen[i] = version
			if version.Version != result.Version {
				fmt.Fprintf(display, "%s: the rebuild has started again as version %d\n",
					result.Projection, version.Version)
				result.Version = version.Version
			}

			if version.NewDeadLetters > 0 {
				return operator.ExplainNewDeadLetters(result.Projection, version.NewDeadLetters)
			}

			if version.Total != operator.Unknown {
				bars[i].Set(version.Done, version.Total)
			}

			if version.State == operator.VersionBuilding {
				pending++
				// A process that cannot prepare the version has a problem, but has not joined the group.
				allHaveBuilders = allHaveBuilders && (version.Members != 0 || version.Problem != "")
				stalls[i].report(env.Renaming(display), version, time.Now())
				continue
			}

			result.State = operator.VersionActive // A later rebuild may already have retired the version.
			bars[i].Done()
		}

		if pending == 0 {
			return nil
		}
		if allHaveBuilders {
			lastBuilderSeen = time.Now()
		}

		if !warnedNoBuilder && time.Since(lastBuilderSeen) > noBuilderWarningDelay {
			warnedNoBuilder = true
			fmt.Fprintln(display, "No process is building the new version yet. "+
				"The rebuild needs a process with the projection's role and the same schema version.")
		}

		if backoff.Sleep(env.Ctx, pollInterval) != nil {
			return context.Cause(env.Ctx)
		}
	}
}

// followVersion returns the current state of a version that was being built, or of the version that has replaced it.
// It returns false if the rebuild was cancelled.
func followVersion(
	versions []operator.ProjectionVersion, last operator.ProjectionVersion,
) (operator.ProjectionVersion, bool) {
	for _, v := range versions { // The versions of a projection are listed oldest first.
		switch {
		case v.Projection != last.Projection:
		case v.Version == last.Version:
			return v, !wasRetiredUnfinished(v)
		case isRestartOf(v, last):
			return v, true
		}
	}

	return operator.ProjectionVersion{}, false
}

// wasRetiredUnfinished reports whether a version was retired without having become active since it was last requested.
// That happens to a cancelled rollback, and to a version that the deployment of another release has abandoned.
func wasRetiredUnfinished(v operator.ProjectionVersion) bool {
	return v.State == operator.VersionRetired && (v.Switched == nil || v.Switched.Before(v.Began))
}

// isRestartOf reports whether a version does the work of a dropped one. A search index starts again under a new number
// when a rebuilt list becomes active, because it may have copied rows that the rebuild has corrected.
func isRestartOf(v, dropped operator.ProjectionVersion) bool {
	isUpdated := v.State == operator.VersionBuilding || v.State == operator.VersionActive
	// The schema version is unknown if the version was dropped before the first check.
	isSameRelease := dropped.SchemaVersion == 0 || v.SchemaVersion == dropped.SchemaVersion
	wasRollback := dropped.Switched != nil
	return v.Version > dropped.Version && isUpdated && isSameRelease && !wasRollback
}

// isTransient reports whether a retry may help.
func isTransient(err error) bool {
	var problem *cmdline.Refusal
	return errors.Is(err, event.ErrUnavailable) || (errors.As(err, &problem) && problem.Code == "unavailable")
}
