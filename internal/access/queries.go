package access

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Permission is a kind of access to the streams of an aggregate type.
type Permission string

const (
	// Read permits reading the current state.
	Read Permission = "read"
	// ReadHistory permits reading events, outcomes and earlier states.
	ReadHistory Permission = "history"
)

// Action returns the name that policies use for the permission, such as "orders.read".
func (p Permission) Action(typ *aggregates.Type) string { return typ.Plural + "." + string(p) }

// Scope returns which rows a principal may see with an action.
func (g *Guard) Scope(caller principal.Principal, action string) policy.Scope {
	if !g.HasPolicies() {
		return policy.All()
	}

	return g.cfg.Policies.Scope(caller, action)
}

// ScopeOf returns the streams of an aggregate type for which the caller has a permission.
func (g *Guard) ScopeOf(ctx context.Context, typ *aggregates.Type, permission Permission) policy.Scope {
	return g.Scope(typ.Caller(principal.FromContext(ctx)), permission.Action(typ))
}

// RequireScope returns the rows that the caller may see with an action. It returns a *DeniedError if there are
// none.
func (g *Guard) RequireScope(ctx context.Context, origin Origin, action string) (policy.Scope, error) {
	scope := g.Scope(g.CallerFor(ctx, action), action)
	if scope.IsNone() {
		return scope, g.DenyByPolicy(ctx, origin, action)
	}

	return scope, nil
}

// RequireScopeOfQuery is RequireScope for a list or a custom query, which can be declared public.
func (g *Guard) RequireScopeOfQuery(
	ctx context.Context, origin Origin, action string, isPublic bool,
) (policy.Scope, error) {
	scope := g.ScopeOfQuery(ctx, action, isPublic)
	if scope.IsNone() {
		return scope, g.DenyByPolicy(ctx, origin, action)
	}

	return scope, nil
}

// ScopeOfQuery returns the rows that the caller may see with a list or a custom query.
func (g *Guard) ScopeOfQuery(ctx context.Context, action string, isPublic bool) policy.Scope {
	caller := g.CallerFor(ctx, action)
	if isPublic && g.HasPolicies() {
		if scope := g.cfg.Policies.PublicScope(caller, action); !scope.IsNone() {
			return scope
		}
	}

	return g.Scope(caller, action)
}

// CheckAllRows denies an action unless the caller may see all rows. It is for read models without relations.
func (g *Guard) CheckAllRows(ctx context.Context, origin Origin, action string) error {
	if !g.Scope(g.CallerFor(ctx, action), action).IsAll() {
		return g.DenyByPolicy(ctx, origin, action)
	}

	return nil
}

// CheckOperator denies an action unless the caller may perform it on the whole system. A caller who belongs to a tenant
// is always denied, regardless of the policies.
func (g *Guard) CheckOperator(ctx context.Context, origin Origin, action string) error {
	if principal.FromContext(ctx).Tenant != "" {
		return g.DenyRead(ctx, origin, action, "the caller belongs to a tenant")
	}

	return g.CheckAllRows(ctx, origin, action)
}

// CanReadInEveryState reports whether the caller may read a stream regardless of its state. It needs no query.
func (g *Guard) CanReadInEveryState(ctx context.Context, stream event.Address) bool {
	if !g.HasPolicies() {
		return true
	}

	typ := g.Aggregate(stream.Aggregate)
	return typ != nil && g.ScopeOf(ctx, typ, Read).ContainsInEveryState(typ, stream.Stream)
}

// CanSeeTarget reports whether the caller may know the target of the transaction that appended an event. The target
// is the stream to which the transaction was sent. The caller may know it if the event is in the target's stream, if
// the caller sent the transaction, or if the caller may read the target. CanSeeTarget loads no state, so it ignores
// the relations that depend on the state.
func (g *Guard) CanSeeTarget(ctx context.Context, envelope *event.Envelope) bool {
	target := envelope.Transaction
	isInTarget := target.Aggregate == envelope.Aggregate && target.Stream == envelope.Stream
	if !g.HasPolicies() || isInTarget {
		return true
	}

	typ := g.Aggregate(target.Aggregate)
	if typ == nil {
		return false
	}

	isSender := envelope.Principal == typ.Caller(principal.FromContext(ctx)).String()
	return isSender || g.ScopeOf(ctx, typ, Read).ContainsInEveryState(typ, target.Stream)
}

// ReadableAggregates returns the aggregate types of which the caller may read at least some streams.
func (g *Guard) ReadableAggregates(ctx context.Context) []*aggregates.Type {
	return slices.DeleteFunc(slices.Clone(g.cfg.Aggregates), func(typ *aggregates.Type) bool {
		return g.ScopeOf(ctx, typ, Read).IsNone()
	})
}

// VisibleHistories returns the names of the aggregate types whose whole history the caller may see. It returns a
// *DeniedError if there is none, even if the caller may see the history of some streams.
func (g *Guard) VisibleHistories(ctx context.Context, origin Origin) ([]string, error) {
	var names []string
	for _, typ := range g.cfg.Aggregates {
		if !g.ScopeOf(ctx, typ, ReadHistory).IsAll() {
			continue
		}

		if _, err := typ.Tenant(ctx); err != nil {
			return nil, err
		}

		names = append(names, typ.Name)
	}

	if len(names) == 0 {
		return nil, g.DenyByPolicy(ctx, origin, ReadHistory.Action(g.cfg.Aggregates[0]))
	}

	return names, nil
}
