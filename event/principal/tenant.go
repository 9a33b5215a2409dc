package principal

import "context"

type tenantKey struct{}

// WithTenant returns a copy of ctx in which a service acts for a tenant: the program itself, or a principal of the kind
// Service that has no tenant of its own. For anybody else it has no effect. Over HTTP, the header Cqrs-Tenant does the
// same.
func WithTenant(ctx context.Context, tenant string) context.Context {
	return context.WithValue(ctx, tenantKey{}, tenant)
}

// Tenant returns the tenant in which the work of ctx is done: that of its principal, or the one that [WithTenant] has
// named. It is empty if there is none.
func Tenant(ctx context.Context) string {
	if p, known := Lookup(ctx); known && !p.MayChooseTenant() {
		return p.Tenant
	}

	named, _ := ctx.Value(tenantKey{}).(string)
	return named
}

// MayChooseTenant reports whether the principal may choose the tenant in which it acts. Only services without a tenant
// may.
func (p Principal) MayChooseTenant() bool { return p.Kind == Service && p.Tenant == "" }

// OutsideTenant returns the principal as it counts outside its tenant, for whatever all tenants share. IDs are unique
// only within a tenant, and a tenant's admin is not that of the system. So the user "ada" of "acme" with the role
// "admin" becomes the user "acme/ada" with the role "tenant:admin". A principal without a tenant stays as it is. The
// result cannot be signed.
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
