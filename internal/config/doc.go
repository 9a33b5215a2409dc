// Package config defines every setting, once: those of the core here, and those of a feature in its Section. The tags
// of Settings give each setting its key in the YAML file, its environment variable, flag, default, bounds and help. The
// flags of the commands, the checks, `--help` and docs/configuration.md are all generated from them.
//
// A program's own Config takes precedence over everything. Flags take precedence over the environment, the environment
// over the YAML file, and the file over the defaults. An unknown key in the file, an unknown CQRSFLOW_… variable and a
// value out of bounds are errors. All of them are reported together, and wrap event.ErrConfig.
package config
