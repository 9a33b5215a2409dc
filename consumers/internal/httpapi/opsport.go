package httpapi

import (
	"log/slog"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// MountOnOperationsPort adds the routes to the operations port, which requires the operator's token. They respond as
// the public port responds to that token, but no policy applies, so that operators do not depend on the policies.
func MountOnOperationsPort(port *ops.Server, cfg Config, log *slog.Logger) error {
	withoutPolicies := access.NewGuard(access.Config{Logger: log})
	server := api.NewServer(api.Config{Logger: log}, withoutPolicies)
	server.HandleLive(func(*api.Call, *api.Endpoint, *http.Request) error {
		return api.NewProblem(api.CodeNotAcceptable, "The operations port has no live queries.")
	})
	routes := Routes(cfg, withoutPolicies)
	for i := range routes {
		routes[i].Permission = api.Public // The port has checked the token.
		routes[i].Handle = withSharedToken(routes[i].Handle)
	}

	if err := server.Add(routes...); err != nil {
		return err
	}

	port.Handle(operatorapi.Prefix, server)
	port.Handle(operatorapi.Prefix+"/", server)
	return nil
}

// withSharedToken calls handle with the principal of the operator's token, and with the tenant that the request has
// selected.
func withSharedToken(handle func(*api.Call) error) func(*api.Call) error {
	return func(call *api.Call) error {
		tenant, _, err := api.SingleHeader(call.Request.Header, access.TenantHeader)
		if err != nil {
			return err
		}

		ctx := principal.NewContext(call.Request.Context(), operatorapi.SharedToken)
		if tenant != "" {
			if err := event.CheckTenant(tenant); err != nil {
				return api.Malformed(access.TenantHeader, api.ValidationMessage(err))
			}

			ctx = principal.WithTenant(ctx, tenant)
		}

		call.Request = call.Request.WithContext(ctx)
		return handle(call)
	}
}
