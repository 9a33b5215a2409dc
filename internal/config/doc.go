// Package config defines and loads settings. The settings of the core are defined here, and each feature defines its
// settings in a Section. Struct tags, described at Settings, give each setting its YAML key, environment variable,
// flag, default, bounds and help. Flags, validation, `--help` and docs/reference/configuration.md are all generated
// from these tags.
//
// The order of precedence, from highest to lowest, is: the application's cqrsflow.Config, flags, environment variables,
// the YAML file, and defaults.
//
// An unknown key in the file, an unknown CQRSFLOW_… variable and a value out of bounds are errors. All errors are
// reported together, and wrap event.ErrConfig.
package config
