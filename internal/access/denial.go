package access

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// codeDenied is the code of a denial in the audit log.
const codeDenied = "permission_denied"

// Origin identifies a request in the audit log.
type Origin struct {
	Method  string
	Path    string
	TraceID string
}

// DeniedError means that the caller lacks a permission. It wraps query.ErrDenied.
type DeniedError struct {
	// Detail is a sentence for the caller. It never names the policy.
	Detail string
}

// Error returns the text of query.ErrDenied.
func (e *DeniedError) Error() string { return readoptions.ErrDenied.Error() }

// Unwrap returns query.ErrDenied.
func (e *DeniedError) Unwrap() error { return readoptions.ErrDenied }

// DenyByPolicy logs and returns the denial of an action that needs rows which the policies do not permit.
func (g *Guard) DenyByPolicy(ctx context.Context, origin Origin, action string) error {
	policyID := g.cfg.Policies.DeniedBy(g.CallerFor(ctx, action), action)
	return g.DenyRead(ctx, origin, action, policyID)
}

// DenyRead logs and returns the denial of a query.
func (g *Guard) DenyRead(ctx context.Context, origin Origin, action, reason string) error {
	g.LogDenial(ctx, origin, action, codeDenied, reason)
	return &DeniedError{Detail: "You may not see this."}
}

// LogDenial writes a denial to the audit log. Only the log contains the reason, such as the ID of a policy.
func (g *Guard) LogDenial(ctx context.Context, origin Origin, action, code, reason string) {
	g.cfg.Logger.LogAttrs(ctx, slog.LevelWarn, "denied",
		slog.String("principal", principal.FromContext(ctx).OutsideTenant().String()),
		slog.String("action", action),
		slog.String("code", code),
		slog.String("policy", reason),
		slog.String("method", origin.Method),
		slog.String("path", origin.Path),
		slog.String("traceId", origin.TraceID))
}
