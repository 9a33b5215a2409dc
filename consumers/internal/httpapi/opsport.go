package httpapi

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// MountOnOperationsPort adds the routes to the operations port, which requires the operator's token. They respond as
// the public port responds to that token, but no policy applies, so that operators do not depend on the policies.
func MountOnOperationsPort(port *ops.Server, cfg Config, log *slog.Logger) {
	server := api.NewServer(api.Config{Logger: log}, nil)
	server.HandleLive(func(*api.Call, *api.Route, []string, *http.Request) error {
		return api.NewProblem(api.CodeNotAcceptable, "The operations port has no live queries.")
	})
	for _, operation := range Routes(cfg, fullAccess{}, nil) {
		route := operation.Route
		route.Open = true // The port has checked the token.
		route.Handle = withSharedToken(route.Handle)
		server.Add(route)
	}

	port.Handle(operator.Prefix, server)
	port.Handle(operator.Prefix+"/", server)
}

// withSharedToken calls handle with the principal of the operator's token, and with the tenant that the request has
// selected.
func withSharedToken(handle func(*api.Call) error) func(*api.Call) error {
	return func(call *api.Call) error {
		tenant, _, err := api.SingleHeader(call.Request.Header, api.TenantHeader)
		if err != nil {
			return err
		}

		ctx := principal.NewContext(call.Request.Context(), sharedToken)
		if tenant != "" {
			if err := event.CheckTenant(tenant); err != nil {
				return api.Malformed(api.TenantHeader, api.ValidationMessage(err))
			}

			ctx = principal.WithTenant(ctx, tenant)
		}

		call.Request = call.Request.WithContext(ctx)
		return handle(call)
	}
}

// fullAccess is an Access that permits everything.
type fullAccess struct{}

func (fullAccess) CheckOperator(context.Context, reads.Origin, string) error { return nil }

func (fullAccess) CheckAllRows(context.Context, reads.Origin, string) error { return nil }

func (fullAccess) Scope(principal.Principal, string) policy.Scope { return policy.All() }
