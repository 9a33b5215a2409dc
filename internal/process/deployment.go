package process

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/config"
)

// HasRole reports whether the settings select at least one of the roles.
func HasRole(settings *config.Settings, roles ...string) bool {
	return slices.ContainsFunc(settings.Roles.Roles, func(role string) bool { return slices.Contains(roles, role) })
}

// NeedsSetting reports whether a selected role needs the setting with the given key.
func NeedsSetting(settings *config.Settings, key string) bool {
	return slices.ContainsFunc(settings.RunningRoles(), func(r config.Role) bool {
		return slices.Contains(r.RequiredKeys, key)
	})
}

// PublishesCommands reports whether a selected role publishes the commands of its callers.
func PublishesCommands(settings *config.Settings) bool {
	return slices.ContainsFunc(settings.RunningRoles(), func(r config.Role) bool { return r.Public && r.Signs })
}

// IsPublic reports whether a selected role is served on the public port.
func IsPublic(settings *config.Settings) bool {
	return slices.ContainsFunc(settings.RunningRoles(), func(r config.Role) bool { return r.Public })
}
