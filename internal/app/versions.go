package app

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
)

// ProjectionVersion is a version of a projection in the operations port's API.
type ProjectionVersion struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	// SchemaVersion is the schema version of the program that feeds it.
	SchemaVersion int           `json:"schemaVersion"`
	State         rebuild.State `json:"state"`
	// Done and Total are numbers of records in the log, including transaction markers, according to the store's
	// checkpoints. Lag is the difference. The group's committed offsets are from another moment, and would not match
	// during many writes.
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
	Lag   int64 `json:"lag"`
	// Group is the consumer group that feeds the version, with its state and number of members.
	Group      string     `json:"group"`
	GroupState string     `json:"groupState"`
	Members    int        `json:"members"`
	Began      time.Time  `json:"beganAt"`
	Switched   *time.Time `json:"switchedAt,omitempty"`
	// Subscriber is true for a subscriber, which cannot be rebuilt.
	Subscriber bool `json:"subscriber,omitempty"`
	// Removed is true if the program no longer has the projection. Then only its name, version and state are set.
	Removed bool `json:"removed,omitempty"`
}

// VersionRequest names a projection, and the version to drop. One that the program no longer has is dropped as a whole.
type VersionRequest struct {
	Projection string `json:"projection"`
	Version    int    `json:"version,omitempty"`
}

// VersionResult is the version that was requested, cancelled or dropped. Began is false if it was already being built.
type VersionResult struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	Began      bool   `json:"began,omitempty"`
}

// handleVersions adds the endpoints for rebuilding to the operations port. They record requests in the
// store, for the processes that feed it. This process need not be one of them.
func (p *Process) handleVersions() {
	p.Ops.Handle("GET /projections", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		list, err := p.projectionVersions(r.Context())
		reply(w, list, err)
	}))
	handle(p, "POST /projections/rebuild", p.beginVersion)
	handle(p, "POST /projections/rollback", p.rollBack)
	handle(p, "POST /projections/count", p.countRows)
	handle(p, "POST /projections/cancel", p.cancelVersion)
	handle(p, "POST /projections/drop", p.dropVersion)
}

// handle adds an endpoint that reads and returns JSON.
func handle[In, Out any](p *Process, pattern string, do func(context.Context, In) (Out, error)) {
	p.Ops.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in In
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 8<<20))
		if err == nil {
			err = strictjson.Decode(body, &in)
		}

		if err != nil {
			reply(w, nil, fmt.Errorf("%w: %w", event.ErrMalformed, err))
			return
		}

		out, err := do(r.Context(), in)
		reply(w, out, err)
	}))
}

// find returns a projection whose store this process has.
func (p *Process) find(name string) (*projection, error) {
	var names []string
	for i := range p.projections {
		if x := &p.projections[i]; x.runner.Name == name {
			return x, nil
		}

		names = append(names, p.projections[i].runner.Name)
	}

	if name == "" {
		return nil, fmt.Errorf("%w: projection is missing", event.ErrInvalid)
	}

	return nil, fmt.Errorf("%w: this process has no projection %q; it has %s",
		event.ErrNotFound, name, strings.Join(names, ", "))
}

func (p *Process) projectionVersions(ctx context.Context) ([]ProjectionVersion, error) {
	out := []ProjectionVersion{}
	var groups []string
	for i := range p.projections {
		x := &p.projections[i]
		versions, err := x.store.Versions(ctx)
		if err != nil {
			return nil, err
		}

		ends, err := x.runner.Ends(ctx, p.admin)
		if err != nil {
			return nil, err
		}

		for _, v := range versions {
			one := ProjectionVersion{
				Projection:    x.runner.Name,
				Version:       v.Number,
				SchemaVersion: v.SchemaVersion,
				State:         v.State,
				Began:         v.Began.UTC(),
				Group:         runner.GroupID(x.runner.Prefix, x.runner.Name, v.Number),
				Subscriber:    x.kind == Subscriber,
			}
			if !v.Switched.IsZero() {
				at := v.Switched.UTC()
				one.Switched = &at
			}

			// A version that is just being created or dropped may have no checkpoints.
			checkpoints, err := x.store.Checkpoints(ctx, v.Number)
			if err != nil && v.State == rebuild.Active {
				return nil, err
			}

			one.Done, one.Total = rebuild.Progress(ends, checkpoints)
			one.Lag = one.Total - one.Done
			out = append(out, one)
			groups = append(groups, one.Group)
		}
	}

	described, err := p.admin.DescribeGroups(ctx, groups...)
	if err != nil {
		return nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	for i := range out {
		g := described[out[i].Group]
		if unknown(g.Err) {
			return nil, fmt.Errorf("%w: describe the consumer group %s: %w", event.ErrUnavailable, out[i].Group, g.Err)
		}

		out[i].GroupState, out[i].Members = cmp.Or(g.State, "Dead"), len(g.Members)
	}

	if p.Store == nil {
		return out, nil
	}

	removed, err := p.Store.Others(ctx, p.Program.consumerNames(p.Settings))
	for _, v := range removed {
		out = append(out, ProjectionVersion{
			Projection: v.Projection,
			Version:    v.Version,
			State:      v.State,
			Removed:    true,
		})
	}

	return out, err
}

func (p *Process) rollBack(ctx context.Context, r VersionRequest) (VersionResult, error) {
	x, err := p.find(r.Projection)
	if err != nil {
		return VersionResult{}, err
	}

	n, err := x.store.Rollback(ctx)
	p.wake(r.Projection)
	return VersionResult{r.Projection, n, true}, err
}

func (p *Process) countRows(ctx context.Context, r VersionRequest) ([]pgstore.Count, error) {
	if x, err := p.find(r.Projection); err != nil || x.kind == Index { // the table of a search index only has its name
		return nil, err
	}

	return p.Store.Counts(ctx, r.Projection)
}

func (p *Process) beginVersion(ctx context.Context, r VersionRequest) (VersionResult, error) {
	x, err := p.find(r.Projection)
	if err != nil {
		return VersionResult{}, err
	}

	v, began, err := x.store.Begin(ctx)
	p.wake(r.Projection)
	return VersionResult{r.Projection, v.Number, began}, err
}

func (p *Process) cancelVersion(ctx context.Context, r VersionRequest) (VersionResult, error) {
	x, err := p.find(r.Projection)
	if err != nil {
		return VersionResult{}, err
	}

	n, err := x.store.Cancel(ctx)
	p.wake(r.Projection)
	return VersionResult{Projection: r.Projection, Version: n}, err
}

func (p *Process) dropVersion(ctx context.Context, r VersionRequest) (VersionResult, error) {
	x, err := p.find(r.Projection)
	if err != nil && r.Version == 0 {
		if found, err := p.dropRemoved(ctx, r.Projection); found || err != nil {
			return VersionResult{Projection: r.Projection}, err
		}
	}

	if err != nil {
		return VersionResult{}, fmt.Errorf("%w; one that was removed from the program is dropped without --version",
			err)
	}

	if r.Version == 0 {
		return VersionResult{}, fmt.Errorf(
			"%w: %s is part of the program, so only a retired version can be dropped: name it with --version",
			event.ErrInvalid, r.Projection)
	}

	if err := x.store.Drop(ctx, r.Version); err != nil {
		return VersionResult{}, err
	}

	p.deleteGroup(ctx, r.Projection, r.Version)
	return VersionResult{Projection: r.Projection, Version: r.Version}, nil
}

// deleteGroup deletes the consumer group of a dropped version. If that fails, Kafka removes it after a while.
func (p *Process) deleteGroup(ctx context.Context, projection string, version int) {
	group := runner.GroupID(p.Settings.General.Prefix, projection, version)
	if _, err := p.admin.DeleteGroup(ctx, group); err != nil {
		p.Log.Debug("the consumer group of a dropped version is left", "group", group, "error", err)
	}
}

// wake makes this process's driver check for requests immediately. Other processes check periodically.
func (p *Process) wake(projection string) {
	if i := slices.IndexFunc(p.drivers, func(d *rebuild.Driver) bool { return d.Name() == projection }); i >= 0 {
		p.drivers[i].Wake()
	}
}
