package access

import (
	"context"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// TenantHeader is the header in which a service names the tenant on whose behalf it acts.
const TenantHeader = "Cqrs-Tenant"

// TenantParam is the parameter of a public query that selects the tenant. It is not a header, because a browser's
// EventSource cannot send headers.
const TenantParam = "tenant"

// HasTenants reports whether any aggregate type or custom query belongs to tenants.
func (g *Guard) HasTenants() bool { return len(g.tenantActions) > 0 }

// LacksTenant reports whether an action takes place within a tenant, and the request has none.
func (g *Guard) LacksTenant(ctx context.Context, action string) bool {
	return g.tenantActions[action] && principal.Tenant(ctx) == ""
}

// EnterTenant checks the tenant of a request. If isRequested is true, the request explicitly selects requestedTenant.
// Only a service may select a tenant other than its own. The returned context then contains that tenant.
func (g *Guard) EnterTenant(
	ctx context.Context, origin Origin, requestedTenant string, isRequested bool,
) (context.Context, error) {
	caller := principal.FromContext(ctx)
	if !g.HasTenants() && (isRequested || caller.Tenant != "") {
		// Otherwise, all tenants would share all data.
		g.LogDenial(ctx, origin, "", codeDenied,
			"the caller has a tenant, but the program lacks the part cqrsflow.Tenants")
		return nil, &DeniedError{Detail: "This system has no tenants."}
	}

	if !isRequested || requestedTenant == caller.Tenant {
		return ctx, nil
	}

	if !caller.MayChooseTenant() {
		g.LogDenial(ctx, origin, "", codeDenied, "only a service without a tenant may name one")
		return nil, &DeniedError{
			Detail: "Your tenant is that of your login; leave the header " + TenantHeader + " out.",
		}
	}

	if err := event.CheckTenant(requestedTenant); err != nil {
		return nil, invalidTenant(TenantHeader, err)
	}

	return principal.WithTenant(ctx, requestedTenant), nil
}

// EnterPublicTenant returns a context in the tenant that a request for a public query selects with TenantParam.
// requested is empty if the parameter is absent. Users cannot select another tenant, because their IDs and roles would
// then count in that tenant.
func (g *Guard) EnterPublicTenant(
	ctx context.Context, origin Origin, requested string,
) (context.Context, error) {
	caller := principal.FromContext(ctx)
	current := principal.Tenant(ctx)
	mustSelect := caller.Kind == principal.Anonymous && current == ""
	if requested == "" && mustSelect {
		message := "it is required without a login; add ?" + TenantParam + "=NAME"
		return nil, &readoptions.ArgumentError{Name: TenantParam, Message: message}
	}
	if requested == "" || requested == current {
		return ctx, nil
	}

	if err := event.CheckTenant(requested); err != nil {
		return nil, invalidTenant(TenantParam, err)
	}

	if mustSelect {
		return principal.NewContext(ctx, principal.Principal{Tenant: requested}), nil
	}
	if caller.MayChooseTenant() && current == "" {
		return principal.WithTenant(ctx, requested), nil
	}

	g.LogDenial(ctx, origin, "", codeDenied, "the caller of a public query does not belong to the selected tenant")
	return nil, &DeniedError{Detail: "You do not belong to this tenant; send the request without credentials."}
}

func invalidTenant(argument string, err error) error {
	message := strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": ")
	return &readoptions.ArgumentError{Name: argument, Message: message}
}
