package principal

import "slices"

// Kind is the kind of a principal.
type Kind string

// The kinds of principals. The zero value is Anonymous: the sender is unknown.
const (
	Anonymous Kind = ""
	User      Kind = "user"
	Service   Kind = "service"
)

// Principal is the user or service that sends a command. The zero value is the anonymous principal.
type Principal struct {
	Kind Kind
	// ID is a user's ID or a service's name. It follows the rules for a stream ID.
	ID string
	// Roles are sorted and unique: at most 16, each 1 to 32 bytes of [a-z0-9_-].
	Roles []string
	// Session is the ID of the user's session, and follows the rules for a stream ID. It is empty for a service, and
	// for a user without a session.
	Session string
	// Tenant is the organization that the principal belongs to, in an application that uses cqrsflow.Tenants. It
	// follows the rules for a stream ID, but has at most 64 bytes. The principal's ID and roles apply only within this
	// tenant. Tenant is empty for a service that works for all tenants and selects one for each call (see
	// [WithTenant]).
	Tenant string
}

// String returns the name for logs and events: "user:u-1", "service:react", or "anonymous".
func (p Principal) String() string {
	if p.Kind == Anonymous {
		return "anonymous"
	}

	return string(p.Kind) + ":" + p.ID
}

// Has reports whether the principal has the role.
func (p Principal) Has(role string) bool { return slices.Contains(p.Roles, role) }
