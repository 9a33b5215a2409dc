package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/cli/progress"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

type rebuildCmd struct {
	subcommand.OpsFlags
	Projections []string `arg:"" optional:"" name:"projection" help:"The projections, such as orders; 'cqrsflow projection list' shows their names."`
	All         bool     `help:"Rebuild all projections."`
	NoWait      bool     `name:"no-wait" help:"Do not wait until readers see the new versions."`
}

func newRebuildCmd() rebuildCmd {
	return rebuildCmd{OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}}
}

// rebuilt is the result of a rebuild.
type rebuilt struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	// State is active, or building if the command did not wait.
	State rebuild.State `json:"state"`
	// Parked is the number of events that the version has parked.
	Parked int `json:"parked"`
	// Tables compares the numbers of rows with those of the version that was replaced.
	Tables []pgstore.Count `json:"tables,omitempty"`
}

const (
	// watchEvery is how often the progress is checked.
	watchEvery = 250 * time.Millisecond
	// absence is how long the queried process may be unavailable, since it may be restarting.
	absence = time.Minute
	// restart is how long that is not reported.
	restart = 3 * time.Second
)

func (c *rebuildCmd) Run(e *subcommand.Env) error {
	if c.All == (len(c.Projections) > 0) {
		return subcommand.UsageError{Err: errors.New("name projections, or use --all")}
	}

	api, err := c.Ops(e, "projection rebuild")
	if err != nil {
		return err
	}

	names := c.Projections
	if c.All {
		list, err := projectionVersions(e.Ctx, api)
		if err != nil {
			return err
		}

		for _, v := range list {
			if !v.Subscriber && !v.Removed && !slices.Contains(names, v.Projection) {
				names = append(names, v.Projection)
			}
		}
	}

	asked := make([]*rebuilt, len(names))
	for i, name := range names {
		var r consumeradmin.VersionResult
		if err := api.Post(e.Ctx, "/projections/rebuild", consumeradmin.VersionRequest{Projection: name},
			&r); err != nil {
			return fmt.Errorf("rebuild %s: %w", name, err)
		}

		asked[i] = &rebuilt{Projection: name, Version: r.Version, State: rebuild.Building}
		if !r.Began {
			fmt.Fprintf(e.Stderr, "%s: version %d was already being built\n", name, r.Version)
		}
	}

	return report(c.OpsFlags, e, api, asked, !c.NoWait)
}

type rollbackCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection."`
}

func (c *rollbackCmd) Run(e *subcommand.Env) error {
	api, err := c.Ops(e, "projection rollback")
	if err != nil {
		return err
	}

	var r consumeradmin.VersionResult
	if err := api.Post(e.Ctx, "/projections/rollback", consumeradmin.VersionRequest{
		Projection: c.Projection,
	}, &r); err != nil {
		return fmt.Errorf("roll back %s: %w", c.Projection, err)
	}

	return report(c.OpsFlags, e, api, []*rebuilt{
		{Projection: c.Projection, Version: r.Version, State: rebuild.Building},
	}, true)
}

// report prints what has become of the requested versions; with wait, once readers see them.
func report(f subcommand.OpsFlags, e *subcommand.Env, api subcommand.Client, asked []*rebuilt, wait bool) error {
	if wait {
		if err := watch(e, api, asked); err != nil {
			if e.Ctx.Err() != nil {
				unfinished(e.Stderr, asked)
				return subcommand.Failed{}
			}

			return err
		}

		parked, err := parked(e, api, func(consumeradmin.DeadLetter) bool { return true })
		if err != nil {
			return err
		}

		for _, p := range parked {
			for _, r := range asked {
				if r.Projection == p.Projection && r.Version == p.Version {
					r.Parked++
				}
			}
		}

		for _, r := range asked {
			if err := api.Post(e.Ctx, "/projections/count", consumeradmin.VersionRequest{Projection: r.Projection},
				&r.Tables); err != nil {
				fmt.Fprintf(e.Stderr, "%s: its rows could not be counted: %v\n", r.Projection, err)
			}
		}
	}

	return f.Print(e, asked, func(w io.Writer) {
		for _, r := range asked {
			switch {
			case r.State == rebuild.Building:
				fmt.Fprintf(w, "%s: version %d is being built; `cqrsflow projection list` shows its progress\n",
					r.Projection, r.Version)
			case r.Parked > 0:
				fmt.Fprintf(
					w, "%s: readers now see version %d; %d of its events are parked, see `cqrsflow dead-letters "+
						"list %s`\n",
					r.Projection, r.Version, r.Parked, r.Projection)
			default:
				fmt.Fprintf(w, "%s: readers now see version %d\n", r.Projection, r.Version)
			}

			r.printTables(w)
		}
	})
}

// printTables says how the numbers of rows have changed. A read model whose statements depend on the order of different
// streams can come out of a replay with fewer rows than it had.
func (r *rebuilt) printTables(w io.Writer) {
	fewer := false
	for _, t := range r.Tables {
		fmt.Fprintf(w, "  %s has %d rows; version %d had %d (%+d)\n",
			t.Table, t.Rows, t.FormerVersion, t.Former, t.Rows-t.Former)
		fewer = fewer || t.Rows < t.Former
	}

	if len(r.Tables) == 0 {
		return
	}

	if fewer {
		fmt.Fprint(
			w, "  WARNING: there are FEWER rows than before. Check them now: the next rebuild deletes the former "+
				"version.\n")
	}

	fmt.Fprintf(w, "  `cqrsflow projection rollback %s` goes back to version %d\n",
		r.Projection, r.Tables[0].FormerVersion)
}

// unfinished explains that rebuilds continue although the command has been interrupted.
func unfinished(w io.Writer, asked []*rebuilt) {
	var names []string
	for _, r := range asked {
		if r.State == rebuild.Building {
			names = append(names, r.Projection)
		}
	}

	fmt.Fprintf(
		w, "cqrsflow: the rebuild of %s continues.\n  `cqrsflow projection list` shows its progress, `cqrsflow "+
			"projection cancel %s` cancels it.\n",
		strings.Join(names, ", "), names[0])
}

// watch waits until readers see all versions.
func watch(e *subcommand.Env, api subcommand.Client, asked []*rebuilt) error {
	display := progress.New(e.Stderr)
	bars := make([]*progress.Bar, len(asked))
	for i, r := range asked {
		bars[i] = display.Bar(r.Projection, 0)
		defer bars[i].Abandon()
	}

	seen, alone := time.Now(), time.Now()
	for warned, missed := false, false; ; {
		list, err := projectionVersions(e.Ctx, api)
		switch {
		case err == nil:
			seen, missed = time.Now(), false
		case e.Ctx.Err() != nil || !transient(err) || time.Since(seen) > absence:
			return err
		case !missed && time.Since(seen) > restart:
			missed = true
			fmt.Fprintf(display, "No answer from %s; trying again for %v.\n", api.Base, absence)
		}

		left, fed := 0, true
		for i, r := range asked {
			if r.State == rebuild.Active {
				continue
			}

			if err != nil {
				left++
				continue
			}

			v, there := find(list, r)
			if !there {
				return fmt.Errorf("the rebuild of %s was cancelled: version %d no longer exists",
					r.Projection, r.Version)
			}

			bars[i].Set(v.Done, v.Total)
			if v.State == rebuild.Building {
				left++
				fed = fed && v.Members > 0
				continue
			}

			r.State = rebuild.Active // or retired by a rebuild after this one
			bars[i].Done()
		}

		if left == 0 {
			return nil
		}
		if fed {
			alone = time.Now()
		}

		if !warned && time.Since(alone) > 15*time.Second {
			warned = true
			fmt.Fprintln(display,
				"No process is building it yet. It needs a process with the projection's role and the same schema "+
					"version.")
		}

		if backoff.Sleep(e.Ctx, watchEvery) != nil {
			return context.Cause(e.Ctx)
		}
	}
}

func find(list []consumeradmin.ProjectionVersion, r *rebuilt) (consumeradmin.ProjectionVersion, bool) {
	i := slices.IndexFunc(list, func(v consumeradmin.ProjectionVersion) bool {
		return v.Projection == r.Projection && v.Version == r.Version
	})
	if i < 0 {
		return consumeradmin.ProjectionVersion{}, false
	}

	return list[i], true
}

// transient reports whether a retry may help.
func transient(err error) bool {
	var p *subcommand.Problem
	return errors.Is(err, event.ErrUnavailable) || errors.As(err, &p) && p.Code == "unavailable"
}
