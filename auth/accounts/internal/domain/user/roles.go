package user

import "slices"

// The service that assigns roles defines which ones exist, and policies define what they permit. The decider accepts
// any role.

// sortedRoles returns the roles in the order in which events list them.
func sortedRoles(roles []string) []string { return slices.Sorted(slices.Values(roles)) }

// requiresMFA reports whether one of the roles requires a second factor.
func requiresMFA(roles []string) bool {
	return slices.Contains(roles, "admin") || slices.Contains(roles, "auditor")
}
