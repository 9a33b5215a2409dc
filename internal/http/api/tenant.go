package api

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// No handler passes a tenant on. It is in the request's context, and whatever reads or commands streams takes it from
// there (aggregates.Type.Tenant), so that a handler cannot forget it.

// TenantHeader is the header in which a service names the tenant that it acts for.
const TenantHeader = "Cqrs-Tenant"

// findTenanted notes which actions of policies happen within a tenant.
func (a *API) findTenanted() {
	a.tenanted = map[string]bool{}
	for _, t := range a.cfg.Aggregates {
		if t.Tenanted {
			a.tenanted[t.Plural+".read"], a.tenanted[t.Plural+".history"] = true, true
			for _, c := range t.Commands {
				a.tenanted[c.Type] = true
			}
		}
	}

	for _, o := range a.cfg.Own {
		if o.Reads.Tenanted {
			a.tenanted[o.Action] = true
		}
	}
}

// caller returns the principal in ctx as it counts for an action.
func (a *API) caller(ctx context.Context, action string) principal.Principal {
	p := principal.FromContext(ctx)
	if p.Tenant == "" || a.tenanted[action] {
		return p
	}

	return p.OutsideTenant()
}

// enterTenant puts the tenant that a service names into the request's context. It refuses everybody else who names
// another than their own.
func (a *API) enterTenant(c *call) error {
	p := principal.FromContext(c.r.Context())
	named, has, err := one(c.r.Header, TenantHeader)
	switch {
	case err != nil:
		return err
	case len(a.tenanted) == 0 && (has || p.Tenant != ""): // otherwise all tenants would share everything
		a.denied(c, "", codeDenied, "the caller has a tenant, but the program lacks the part cqrsflow.Tenants")
		return problem(codeDenied, "This system has no tenants.")
	case !has || named == p.Tenant:
		return nil
	case !p.MayChooseTenant():
		a.denied(c, "", codeDenied, "only a service without a tenant may name one")
		return problem(codeDenied, "Your tenant is that of your login; leave the header "+TenantHeader+" out.")
	}

	if err := event.CheckTenant(named); err != nil {
		return malformed(TenantHeader, streamMessage(err))
	}

	c.r = c.r.WithContext(principal.WithTenant(c.r.Context(), named))
	return nil
}

// operator refuses callers who may not do an action on the whole system. Those of a tenant never may, whatever the
// policies say.
func (a *API) operator(c *call, action string) error {
	if principal.FromContext(c.r.Context()).Tenant != "" {
		a.denied(c, action, codeDenied, "the caller belongs to a tenant")
		return problem(codeDenied, "You may not see this.")
	}

	return a.all(c, action)
}
