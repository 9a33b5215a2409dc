package access

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// CheckCommand denies a command that the caller may not send in any state. This is only an early check: the processor
// later checks the permission against the stream's current state and the command's fields.
func (g *Guard) CheckCommand(ctx context.Context, origin Origin, command string) error {
	if !g.HasPolicies() {
		return nil
	}

	decision := g.cfg.Policies.Possible(g.CallerFor(ctx, command), command)
	if !decision.Allowed {
		g.LogDenial(ctx, origin, command, codeDenied, decision.Policy)
		return &DeniedError{Detail: "You may not do this."}
	}

	return nil
}

// CanSend reports whether a principal may send a command in at least one state.
func (g *Guard) CanSend(caller principal.Principal, command string) bool {
	return !g.HasPolicies() || g.cfg.Policies.Possible(caller, command).Allowed
}

// CanSendTo reports whether a principal may send a command to an existing stream in the given state, with some
// body. If the command assigns relations, CanSendTo is the same as CanSend.
func (g *Guard) CanSendTo(
	caller principal.Principal, command aggregates.Command, stream event.Address, state any,
) bool {
	if !g.HasPolicies() || command.Assigns {
		return g.CanSend(caller, command.Type)
	}

	// If a function of the aggregate panics, the processor denies the command, too.
	decision, _ := usercode.CatchResult(func() (policy.Decision, error) {
		return g.cfg.Policies.Command(&policy.Request{
			Principal: caller,
			Command:   command.Type,
			Tenant:    stream.Tenant,
			Aggregate: stream.Aggregate,
			Stream:    stream.Stream,
			Exists:    true,
			Facts:     func() aggregates.Facts { return g.Aggregate(stream.Aggregate).Facts(stream.Stream, state) },
			AnyBody:   true,
		}), nil
	})
	return decision.Allowed
}

// IsHeld reports whether a legal hold forbids the erasure of an existing stream in the given state. As in the
// processor, the policies are asked about the sender of ordinary erasures.
func (g *Guard) IsHeld(stream event.Address, state any) bool {
	return g.HasPolicies() && g.cfg.Policies.Command(&policy.Request{
		Principal: principal.Principal{Kind: principal.Service, ID: personal.Service},
		Command:   personal.ForgetType,
		Tenant:    stream.Tenant,
		Aggregate: stream.Aggregate,
		Stream:    stream.Stream,
		Exists:    true,
		Facts:     func() aggregates.Facts { return g.Aggregate(stream.Aggregate).Facts(stream.Stream, state) },
	}).IsForbidden()
}

// AnonymousMaySend reports whether a policy permits the anonymous principal to send any public command.
func (g *Guard) AnonymousMaySend() bool {
	for _, typ := range g.cfg.Aggregates {
		for _, command := range typ.Commands {
			if command.Public && g.CanSend(principal.Principal{}, command.Type) {
				return true
			}
		}
	}

	return false
}
