package principal

import "context"

type tenantKey struct{}

// WithTenant returns a copy of ctx that selects the tenant to act for. The selection applies if ctx has no principal,
// which means that the application itself is acting, or if the principal is a service without a tenant. It has no
// effect for other principals. Over HTTP, the header Cqrs-Tenant has the same purpose.
func WithTenant(ctx context.Context, tenant string) context.Context {
	return context.WithValue(ctx, tenantKey{}, tenant)
}

// Tenant returns the tenant that ctx acts for. This is the principal's tenant, or the tenant that [WithTenant] has
// selected. It is empty if there is no tenant.
func Tenant(ctx context.Context) string {
	if p, known := Lookup(ctx); known && !p.MayChooseTenant() {
		return p.Tenant
	}

	named, _ := ctx.Value(tenantKey{}).(string)
	return named
}

// MayChooseTenant reports whether the principal may select the tenant that it acts for. Only a service without a tenant
// may do so.
func (p Principal) MayChooseTenant() bool { return p.Kind == Service && p.Tenant == "" }

// OutsideTenant returns the principal with the ID and roles that it has on shared resources, which belong to no tenant.
// User IDs are unique only within a tenant, and a tenant's admin is not an admin of the whole system. The user "ada" of
// the tenant "acme" with the role "admin" therefore becomes the user "acme/ada" with the role "tenant:admin". The
// returned principal cannot be signed.
//
// A principal without a tenant is returned unchanged.
func (p Principal) OutsideTenant() Principal {
	if p.Tenant == "" {
		return p
	}

	out := Principal{Kind: p.Kind, Session: p.Session}
	if p.Kind != Anonymous {
		out.ID = p.Tenant + "/" + p.ID
	}

	for _, role := range p.Roles {
		out.Roles = append(out.Roles, "tenant:"+role)
	}

	return out
}
