package signature

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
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

// checkPrincipal returns an error unless p is a user or a service that can be signed.
func checkPrincipal(p principal.Principal) error {
	if p.Kind != principal.User && p.Kind != principal.Service {
		return fmt.Errorf("%w: the principal's kind is %q; it must be user or service",
			event.ErrInvalid, bounded.Clip(string(p.Kind)))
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
				event.ErrInvalid, bounded.Clip(r), p, MaxRole)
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
