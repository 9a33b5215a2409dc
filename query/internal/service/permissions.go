package service

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// codeDenied is the code of a denial in the audit log.
const codeDenied = "permission_denied"

// findTenantActions returns the actions that take place within a tenant. An action is the name of a query or a command
// in policies.
func findTenantActions(cfg Config) map[string]bool {
	actions := map[string]bool{}
	for _, typ := range cfg.Aggregates {
		if !typ.Tenanted {
			continue
		}

		actions[reads.Read.Action(typ)] = true
		actions[reads.ReadHistory.Action(typ)] = true
		for _, command := range typ.Commands {
			actions[command.Type] = true
		}
	}

	for _, custom := range cfg.CustomQueries {
		if custom.Reads.Tenanted {
			actions[custom.Action] = true
		}
	}

	return actions
}

// HasTenants reports whether any aggregate type or custom query belongs to tenants.
func (s *Service) HasTenants() bool { return len(s.tenantActions) > 0 }

// HasPolicies reports whether policies restrict callers. If not, everything is permitted.
func (s *Service) HasPolicies() bool { return s.cfg.Access != nil }

// PermitsAnonymous reports whether a policy permits more than public queries to the anonymous principal. It is false
// without policies, because nothing would restrict an anonymous request then.
func (s *Service) PermitsAnonymous() bool { return s.HasPolicies() && s.cfg.Access.PermitsAnonymous() }

// Scope returns which rows a principal may see with an action.
func (s *Service) Scope(caller principal.Principal, action string) policy.Scope {
	if !s.HasPolicies() {
		return policy.All()
	}

	return s.cfg.Access.Scope(caller, action)
}

// CanSend reports whether a principal may send a command in at least one state.
func (s *Service) CanSend(caller principal.Principal, command string) bool {
	return !s.HasPolicies() || s.cfg.Access.Possible(caller, command).Allowed
}

// CanSendTo reports whether a principal may send a command to an existing stream in the given state, with some
// body. If the command assigns relations, CanSendTo is the same as CanSend.
func (s *Service) CanSendTo(
	caller principal.Principal, command aggregates.Command, tenant string, stream reads.Stream, state any,
) bool {
	if !s.HasPolicies() || command.Assigns {
		return s.CanSend(caller, command.Type)
	}

	// If a function of the aggregate panics, the processor denies the command, too.
	decision, _ := usercode.CatchResult(func() (policy.Decision, error) {
		return s.cfg.Access.Command(&policy.Request{
			Principal: caller,
			Command:   command.Type,
			Tenant:    tenant,
			Aggregate: stream.Type.Name,
			Stream:    stream.ID,
			Exists:    true,
			Facts:     func() aggregates.Facts { return stream.Type.Facts(stream.ID, state) },
			AnyBody:   true,
		}), nil
	})
	return decision.Allowed
}

// IsHeld reports whether a legal hold forbids the erasure of an existing stream in the given state. As in the
// processor, the policies are asked about the sender of ordinary erasures.
func (s *Service) IsHeld(tenant string, stream reads.Stream, state any) bool {
	return s.HasPolicies() && s.cfg.Access.Command(&policy.Request{
		Principal: principal.Principal{Kind: principal.Service, ID: personal.Service},
		Command:   personal.ForgetType,
		Tenant:    tenant,
		Aggregate: stream.Type.Name,
		Stream:    stream.ID,
		Exists:    true,
		Facts:     func() aggregates.Facts { return stream.Type.Facts(stream.ID, state) },
	}).IsForbidden()
}

// callerFor returns the principal in ctx as policies see it for an action.
func (s *Service) callerFor(ctx context.Context, action string) principal.Principal {
	caller := principal.FromContext(ctx)
	if caller.Tenant == "" || s.tenantActions[action] {
		return caller
	}

	return caller.OutsideTenant()
}

// EnterTenant checks the tenant of a request. If isRequested is true, the request explicitly selects requestedTenant.
// Only a service may select a tenant other than its own. The returned context then contains that tenant.
func (s *Service) EnterTenant(
	ctx context.Context, origin reads.Origin, requestedTenant string, isRequested bool,
) (context.Context, error) {
	caller := principal.FromContext(ctx)
	if !s.HasTenants() && (isRequested || caller.Tenant != "") {
		// Otherwise, all tenants would share all data.
		s.LogDenial(ctx, origin, "", codeDenied,
			"the caller has a tenant, but the program lacks the part cqrsflow.Tenants")
		return nil, &reads.DeniedError{Detail: "This system has no tenants."}
	}

	if !isRequested || requestedTenant == caller.Tenant {
		return ctx, nil
	}

	if !caller.MayChooseTenant() {
		s.LogDenial(ctx, origin, "", codeDenied, "only a service without a tenant may name one")
		return nil, &reads.DeniedError{
			Detail: "Your tenant is that of your login; leave the header " + argumentTenant + " out.",
		}
	}

	if err := event.CheckTenant(requestedTenant); err != nil {
		return nil, invalidArgument(argumentTenant, "%s",
			strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": "))
	}

	return principal.WithTenant(ctx, requestedTenant), nil
}

// EnterPublicTenant returns a context in the tenant that a request for a public query selects with reads.TenantParam.
// requested is empty if the parameter is absent. Users cannot select another tenant, because their IDs and roles would
// then count in that tenant.
func (s *Service) EnterPublicTenant(
	ctx context.Context, origin reads.Origin, requested string,
) (context.Context, error) {
	caller := principal.FromContext(ctx)
	current := principal.Tenant(ctx)
	mustSelect := caller.Kind == principal.Anonymous && current == ""
	if requested == "" && mustSelect {
		return nil, invalidArgument(reads.TenantParam, "it is required without a login; add ?%s=NAME",
			reads.TenantParam)
	}
	if requested == "" || requested == current {
		return ctx, nil
	}

	if err := event.CheckTenant(requested); err != nil {
		return nil, invalidArgument(reads.TenantParam, "%s",
			strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": "))
	}

	if mustSelect {
		return principal.NewContext(ctx, principal.Principal{Tenant: requested}), nil
	}
	if caller.MayChooseTenant() && current == "" {
		return principal.WithTenant(ctx, requested), nil
	}

	s.LogDenial(ctx, origin, "", codeDenied, "the caller of a public query does not belong to the selected tenant")
	return nil, &reads.DeniedError{Detail: "You do not belong to this tenant; send the request without credentials."}
}

// CheckCommand denies a command that the caller may not send in any state. This is only an early check: the processor
// later checks the permission against the stream's current state and the command's fields.
func (s *Service) CheckCommand(ctx context.Context, origin reads.Origin, command string) error {
	if !s.HasPolicies() {
		return nil
	}

	decision := s.cfg.Access.Possible(s.callerFor(ctx, command), command)
	if !decision.Allowed {
		s.LogDenial(ctx, origin, command, codeDenied, decision.Policy)
		return &reads.DeniedError{Detail: "You may not do this."}
	}

	return nil
}

// requireScope returns the rows that the caller may see with an action. It returns a *reads.DeniedError if there are
// none.
func (s *Service) requireScope(ctx context.Context, origin reads.Origin, action string) (policy.Scope, error) {
	scope := s.Scope(s.callerFor(ctx, action), action)
	if scope.IsNone() {
		return scope, s.denyByPolicy(ctx, origin, action)
	}

	return scope, nil
}

// requireScopeOfQuery is requireScope for a list or a custom query, which can be declared public.
func (s *Service) requireScopeOfQuery(
	ctx context.Context, origin reads.Origin, action string, isPublic bool,
) (policy.Scope, error) {
	scope := s.scopeOfQuery(ctx, action, isPublic)
	if scope.IsNone() {
		return scope, s.denyByPolicy(ctx, origin, action)
	}

	return scope, nil
}

// scopeOfQuery returns the rows that the caller may see with a list or a custom query.
func (s *Service) scopeOfQuery(ctx context.Context, action string, isPublic bool) policy.Scope {
	caller := s.callerFor(ctx, action)
	if isPublic && s.HasPolicies() {
		if scope := s.cfg.Access.PublicScope(caller, action); !scope.IsNone() {
			return scope
		}
	}

	return s.Scope(caller, action)
}

// scopeOf returns the streams of an aggregate type for which the caller has a permission.
func (s *Service) scopeOf(ctx context.Context, typ *aggregates.Type, permission reads.Permission) policy.Scope {
	return s.Scope(typ.Caller(principal.FromContext(ctx)), permission.Action(typ))
}

// CheckAllRows denies an action unless the caller may see all rows. It is for read models without relations.
func (s *Service) CheckAllRows(ctx context.Context, origin reads.Origin, action string) error {
	if !s.Scope(s.callerFor(ctx, action), action).IsAll() {
		return s.denyByPolicy(ctx, origin, action)
	}

	return nil
}

// CheckOperator denies an action unless the caller may perform it on the whole system. A caller who belongs to a tenant
// is always denied, regardless of the policies.
func (s *Service) CheckOperator(ctx context.Context, origin reads.Origin, action string) error {
	if principal.FromContext(ctx).Tenant != "" {
		return s.denyRead(ctx, origin, action, "the caller belongs to a tenant")
	}

	return s.CheckAllRows(ctx, origin, action)
}

// CanSeeHistory reports whether the caller may see the events and earlier states of a stream.
func (s *Service) CanSeeHistory(ctx context.Context, stream reads.Stream) (bool, error) {
	if isDeleted, err := s.isDeleted(ctx, stream); err != nil || isDeleted {
		return false, err
	}

	return s.isInScope(ctx, stream, s.scopeOf(ctx, stream.Type, reads.ReadHistory), 0)
}

// isDeleted reports whether a stream has been deleted. It needs no query for an aggregate type that is not deletable.
func (s *Service) isDeleted(ctx context.Context, stream reads.Stream) (bool, error) {
	if !stream.Type.Deletable || s.cfg.History == nil {
		return false, nil
	}

	return s.cfg.History.IsDeleted(ctx, stream.Type.Name, stream.ID)
}

// CanSeeTarget reports whether the caller may know the target of the transaction that appended an event. The target
// is the stream to which the transaction was sent. The caller may know it if the event is in the target's stream, if
// the caller sent the transaction, or if the caller may read the target. CanSeeTarget loads no state, so it ignores
// the relations that depend on the state.
func (s *Service) CanSeeTarget(ctx context.Context, envelope *event.Envelope) bool {
	target := envelope.Transaction
	isInTarget := target.Aggregate == envelope.Aggregate && target.Stream == envelope.Stream
	if !s.HasPolicies() || isInTarget {
		return true
	}

	typ := s.Aggregate(target.Aggregate)
	if typ == nil {
		return false
	}

	isSender := envelope.Principal == typ.Caller(principal.FromContext(ctx)).String()
	return isSender || s.scopeOf(ctx, typ, reads.Read).ContainsInEveryState(typ, target.Stream)
}

// ReadableAggregates returns the aggregate types of which the caller may read at least some streams.
func (s *Service) ReadableAggregates(ctx context.Context) []*aggregates.Type {
	return slices.DeleteFunc(slices.Clone(s.cfg.Aggregates), func(typ *aggregates.Type) bool {
		return s.scopeOf(ctx, typ, reads.Read).IsNone()
	})
}

// visibleHistories returns the names of the aggregate types whose whole history the caller may see. It returns a
// *reads.DeniedError if there is none, even if the caller may see the history of some streams.
func (s *Service) visibleHistories(ctx context.Context, origin reads.Origin) ([]string, error) {
	var names []string
	for _, typ := range s.cfg.Aggregates {
		if !s.scopeOf(ctx, typ, reads.ReadHistory).IsAll() {
			continue
		}

		if _, err := typ.Tenant(ctx); err != nil {
			return nil, err
		}

		names = append(names, typ.Name)
	}

	if len(names) == 0 {
		return nil, s.denyByPolicy(ctx, origin, reads.ReadHistory.Action(s.cfg.Aggregates[0]))
	}

	return names, nil
}

// denyByPolicy logs and returns the denial of an action that needs rows which the policies do not permit.
func (s *Service) denyByPolicy(ctx context.Context, origin reads.Origin, action string) error {
	policyID := s.cfg.Access.DeniedBy(s.callerFor(ctx, action), action)
	return s.denyRead(ctx, origin, action, policyID)
}

// denyRead logs and returns the denial of a query.
func (s *Service) denyRead(ctx context.Context, origin reads.Origin, action, reason string) error {
	s.LogDenial(ctx, origin, action, codeDenied, reason)
	return &reads.DeniedError{Detail: "You may not see this."}
}

// LogDenial writes a denial to the audit log. Only the log contains the reason, such as the ID of a policy.
func (s *Service) LogDenial(ctx context.Context, origin reads.Origin, action, code, reason string) {
	s.cfg.Logger.LogAttrs(ctx, slog.LevelWarn, "denied",
		slog.String("principal", principal.FromContext(ctx).OutsideTenant().String()),
		slog.String("action", action),
		slog.String("code", code),
		slog.String("policy", reason),
		slog.String("method", origin.Method),
		slog.String("path", origin.Path),
		slog.String("traceId", origin.TraceID))
}
