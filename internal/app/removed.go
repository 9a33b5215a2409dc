package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// removedEvery is how often a process looks whether projections that its program does not have are still fed.
const removedEvery = 5 * time.Second

// removed returns the versions of the projections and subscribers that the database has, but this program does not, and
// the names of those that a process of another release still feeds, as during a rolling update.
func (p *Process) removed(ctx context.Context) (all []pgstore.Recorded, fed map[string]bool, err error) {
	if all, err = p.Store.Others(ctx, p.Program.consumerNames(p.Settings)); err != nil || len(all) == 0 {
		return nil, nil, err
	}

	groups := make([]string, len(all))
	for i, v := range all {
		groups[i] = runner.GroupID(p.Settings.General.Prefix, v.Projection, v.Version)
	}

	described, err := p.admin.DescribeGroups(ctx, groups...)
	fed = map[string]bool{}
	for i, v := range all {
		g := described[groups[i]]
		if unknown(g.Err) {
			err = g.Err
		}

		fed[v.Projection] = fed[v.Projection] || len(g.Members) > 0
	}

	if err != nil {
		return nil, nil, fmt.Errorf("%w: describe the consumer groups: %w", event.ErrUnavailable, err)
	}

	return all, fed, nil
}

// withdrawRemoved withdraws the views of removed projections once nobody feeds them. It looks twice, because a process
// that has just started needs a moment to join its groups, and returns when there is nothing left to withdraw.
func (p *Process) withdrawRemoved(ctx context.Context) error {
	var before map[string]bool
	for {
		all, fed, err := p.removed(ctx)
		all = slices.DeleteFunc(all, func(v pgstore.Recorded) bool { return v.Withdrawn })
		if err == nil && len(all) == 0 {
			return nil
		}

		for _, v := range slices.CompactFunc(all, func(a, b pgstore.Recorded) bool {
			return a.Projection == b.Projection
		}) {
			if was, seen := before[v.Projection]; !seen || was || fed[v.Projection] {
				continue
			}

			if err = p.Store.Withdraw(ctx, v.Projection); err == nil {
				p.Log.Warn("a read model or subscriber is no longer part of the program: its views refuse to be "+
					"read; to delete its tables, run `cqrsflow projection drop "+v.Projection+"`",
					"projection", v.Projection)
			}
		}

		if err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot withdraw read models that were removed from the program; trying again", "error", err)
		}

		before = fed
		if backoff.Sleep(ctx, removedEvery) != nil {
			return nil
		}
	}
}

// dropRemoved drops a projection that this program does not have, with all its versions. It reports whether there is
// one.
func (p *Process) dropRemoved(ctx context.Context, name string) (found bool, err error) {
	if p.Store == nil {
		return false, nil
	}

	all, fed, err := p.removed(ctx)
	running, found := fed[name]
	switch {
	case err != nil || !found:
		return false, err
	case running:
		return true, fmt.Errorf("%w: a process of another release still feeds %s; stop it first",
			event.ErrInvalid, name)
	}

	if err := p.Store.Remove(ctx, name); err != nil {
		return true, err
	}

	for _, v := range all {
		if v.Projection == name {
			p.deleteGroup(ctx, name, v.Version)
		}
	}

	return true, nil
}
