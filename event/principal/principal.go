package principal

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// Kind is the kind of a principal.
type Kind string

// The kinds of principals. The zero value is Anonymous: the sender is unknown.
const (
	Anonymous Kind = ""
	User      Kind = "user"
	Service   Kind = "service"
)

// These limits keep the header cqrs-auth within MaxHeader bytes.
const (
	// MaxRole is the maximum length of a role, in bytes.
	MaxRole = 32
	// MaxRoles is the maximum number of roles of a principal.
	MaxRoles = 16
	// MaxHeader is the longest header, in bytes, that Sign produces and Verify accepts.
	MaxHeader = 1152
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

// check returns an error unless p is a user or a service that can be signed.
func (p Principal) check() error {
	if p.Kind != User && p.Kind != Service {
		return fmt.Errorf("%w: the principal's kind is %q; it must be user or service",
			event.ErrInvalid, clip(string(p.Kind)))
	}

	if err := event.CheckStreamID(p.ID); err != nil {
		return fmt.Errorf("the principal's ID: %w", err)
	}

	if p.Session != "" {
		if err := event.CheckStreamID(p.Session); err != nil {
			return fmt.Errorf("the principal's session: %w", err)
		}
	}

	if p.Tenant != "" {
		if err := event.CheckTenant(p.Tenant); err != nil {
			return err
		}
	}

	if len(p.Roles) > MaxRoles {
		return fmt.Errorf("%w: the principal %s has %d roles; at most %d are allowed",
			event.ErrInvalid, p, len(p.Roles), MaxRoles)
	}

	for i, r := range p.Roles {
		if !isRole(r) {
			return fmt.Errorf("%w: the role %q of %s needs 1 to %d characters of a-z 0-9 _ -",
				event.ErrInvalid, clip(r), p, MaxRole)
		}

		if i > 0 && p.Roles[i-1] >= r {
			return fmt.Errorf("%w: the roles of %s are not sorted, or not unique", event.ErrInvalid, p)
		}
	}

	return nil
}

func isRole(r string) bool {
	for i := range len(r) {
		c := r[i]
		allowed := (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-'
		if !allowed {
			return false
		}
	}

	return r != "" && len(r) <= MaxRole
}

// clip shortens untrusted text for an error message.
func clip(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}

	return s
}
