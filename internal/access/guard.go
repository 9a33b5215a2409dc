// Package access checks the permissions of callers. The HTTP API, the query service and the features all ask the one
// [Guard] of their process, which knows the policies and which actions take place within a tenant, and which writes
// each denial to the audit log. The principal is always in the context.
//
// The Guard reads no state. A check that needs the state of a stream is made where that state is: by the query service,
// and by the command processor, whose check of a command is the one that counts.
package access

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Config configures a Guard.
type Config struct {
	// Aggregates are the types that callers can use.
	Aggregates []*aggregates.Type
	// TenantQueries are the actions of the custom queries whose read models belong to tenants.
	TenantQueries []string
	// Policies is nil if everything is permitted.
	Policies Policies
	// Logger receives the audit log of denials. It is required.
	Logger *slog.Logger
}

// Policies evaluates the policies. *policy.Engine implements it.
type Policies interface {
	// Possible reports whether a principal may send a command in at least one state. If not, the command need not be
	// published.
	Possible(p principal.Principal, command string) policy.Decision
	// Command decides whether a principal may send a command to a stream in a given state.
	Command(r *policy.Request) policy.Decision
	// Scope returns which rows of a read model a principal may see. An example of a query is "orders.read", or
	// "orders.history" for events and earlier states.
	Scope(p principal.Principal, query string) policy.Scope
	// PublicScope is Scope for a list or a custom query that is declared public.
	PublicScope(p principal.Principal, query string) policy.Scope
	// DeniedBy returns, for the audit log, the ID of the policy that denies rows of the query.
	DeniedBy(p principal.Principal, query string) string
	// PermitsAnonymous reports whether the anonymous principal may do anything beyond the public queries.
	PermitsAnonymous() bool
}

// Guard decides what callers may do and see. It is safe for concurrent use.
type Guard struct {
	cfg Config
	// tenantActions contains the actions that take place within a tenant. An action is the name of a query or a command
	// in policies.
	tenantActions map[string]bool
}

// NewGuard returns a Guard.
func NewGuard(cfg Config) *Guard {
	actions := map[string]bool{}
	for _, typ := range cfg.Aggregates {
		if !typ.Tenanted {
			continue
		}

		actions[Read.Action(typ)] = true
		actions[ReadHistory.Action(typ)] = true
		for _, command := range typ.Commands {
			actions[command.Type] = true
		}
	}

	for _, action := range cfg.TenantQueries {
		actions[action] = true
	}

	return &Guard{cfg: cfg, tenantActions: actions}
}

// Aggregate returns the aggregate type with a name, or nil if there is none.
func (g *Guard) Aggregate(name string) *aggregates.Type {
	for _, typ := range g.cfg.Aggregates {
		if typ.Name == name {
			return typ
		}
	}

	return nil
}

// HasPolicies reports whether policies restrict callers. If not, everything is permitted.
func (g *Guard) HasPolicies() bool { return g.cfg.Policies != nil }

// PermitsAnonymous reports whether a policy permits more than public queries to the anonymous principal. It is false
// without policies, because nothing would restrict an anonymous request then.
func (g *Guard) PermitsAnonymous() bool { return g.HasPolicies() && g.cfg.Policies.PermitsAnonymous() }

// CallerFor returns the principal in ctx as policies see it for an action.
func (g *Guard) CallerFor(ctx context.Context, action string) principal.Principal {
	caller := principal.FromContext(ctx)
	if caller.Tenant == "" || g.tenantActions[action] {
		return caller
	}

	return caller.OutsideTenant()
}
