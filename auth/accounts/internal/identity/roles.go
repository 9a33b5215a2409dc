package identity

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// roleAdmin is the role that may manage users.
const roleAdmin = "admin"

const (
	// maxRolesPerUser is the maximum number of roles that a user can have.
	maxRolesPerUser = 16
	// maxRoleLength is the maximum length of a role name, in bytes.
	maxRoleLength = 32
)

// builtInRoles are the roles that the built-in policies use.
var builtInRoles = []string{roleAdmin, "auditor", "clerk", roleCustomer}

// checkRoles rejects malformed and unknown roles. A misspelt role would otherwise silently permit nothing.
func (s *Service) checkRoles(roles []string) error { return checkRolesAmong(roles, s.cfg.Roles) }

func checkRolesAmong(roles, available []string) error {
	seen := map[string]bool{}
	for _, role := range roles {
		if !isRole(role) || seen[role] || len(roles) > maxRolesPerUser {
			return invalidRequest(event.FieldError{
				Field:   "roles",
				Message: "must be at most 16 words of 1 to 32 of the characters a-z 0-9 _, each once",
			})
		}

		seen[role] = true
	}

	for _, role := range roles {
		if !slices.Contains(available, role) {
			return unknownRole(role, available)
		}
	}

	return nil
}

func isRole(s string) bool { return isWord(s) && len(s) <= maxRoleLength }

func unknownRole(role string, roles []string) *api.Problem {
	last := len(roles) - 1
	return api.CustomProblem(http.StatusUnprocessableEntity, "unknown_role", "Unknown role",
		fmt.Sprintf("There is no role %s; there are %s and %s. The setting identity.roles adds more.",
			role, strings.Join(roles[:last], ", "), roles[last]))
}
