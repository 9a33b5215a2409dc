package cmdline

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
)

// Settings are a subcommand's flags for the settings that it uses.
type Settings struct {
	Plugins kong.Plugins `embed:""`
	flags   *config.Flags
}

// NewSettings returns flags for sections of the core's settings, which are named like the fields of config.Settings.
// Client subcommands need the General section, because they use --data to find a running `cqrsflow dev`.
func NewSettings(sections ...string) Settings { return SettingsOf(config.Core, sections...) }

// SettingsOf is like NewSettings for a program's schema, which also contains the sections of features.
func SettingsOf(schema *config.Schema, sections ...string) Settings {
	var except []string
	// Omit the flags that only affect other subcommands.
	if !slices.Contains(sections, "Processor") {
		except = append(except, "policy.mode")
	}
	if !slices.Contains(sections, "Client") {
		except = append(except, "user_token")
	}
	if !slices.Contains(sections, "Roles") {
		except = append(except, "log.level", "log.format") // only subcommands that serve write logs
	}

	flags := schema.NewFlags(sections, except...)
	return Settings{Plugins: kong.Plugins{flags.Struct}, flags: flags}
}

// DecryptingSettings is like NewSettings, for a subcommand that reads events. In a program with personal data, it adds
// the flags that Program.OpenCipher needs.
func DecryptingSettings(prog *program.Program, sections ...string) Settings {
	if prog.HasCipher() {
		sections = slices.Concat(sections, []string{"Postgres", "personaldata"})
	}

	return SettingsOf(prog.Schema, sections...)
}

// Load reads the settings. If useDevDefaults is true, the defaults are those of `cqrsflow dev`.
func (s *Settings) Load(env *Env, useDevDefaults bool) (*config.Settings, error) {
	settings, err := s.load(env, useDevDefaults, nil)
	if err != nil {
		return nil, UsageError{Err: err}
	}

	return settings, nil
}

// load reads the settings. fallback contains values, by key, for the settings that are given nowhere else.
func (s *Settings) load(env *Env, useDevDefaults bool, fallback map[string]string) (*config.Settings, error) {
	flags, file := s.flags.Given()
	settings, err := config.Load(config.Input{
		Schema:   env.Program.Schema,
		Flags:    flags,
		Environ:  env.Environ,
		File:     file,
		Dev:      useDevDefaults,
		Fallback: fallback,
	})
	if err != nil {
		return nil, err
	}

	return settings, app.IgnoreFields(settings)
}

// Find reads the settings of a client subcommand that requires the given keys. If a key is missing, Find falls back to
// the settings of the `cqrsflow dev` process that uses the data directory. subcommandName is used in error messages.
func (s *Settings) Find(env *Env, subcommandName string, keys ...string) (*config.Settings, error) {
	settings, err := s.Load(env, false)
	if err != nil {
		return nil, err
	}

	missingErr := settings.RequireKeys(subcommandName, keys...)
	if missingErr == nil {
		return settings, nil
	}

	runningDev, err := datadir.FindDevFile(settings.General.Data)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf(
			"look for a running dev: %w; run this as the user who started it, or set the missing settings: %w",
			err, missingErr)
	}

	if err != nil {
		return nil, fmt.Errorf("look for a running dev: %w", err)
	}

	if runningDev == nil {
		return nil, UsageErrorf(
			"%w\nand no `cqrsflow dev` is running on %s (--data)", missingErr, settings.General.Data)
	}

	// Warn if some settings are explicit and others come from the running dev, because a forgotten environment variable
	// may point to another system.
	isMissing := func(key string) bool { return settings.RequireKeys(subcommandName, key) != nil }
	if given := slices.DeleteFunc(slices.Clone(keys), isMissing); len(given) > 0 {
		fmt.Fprintf(env.Stderr, "using your %s, and the dev on %s for everything else\n",
			strings.Join(given, ", "), settings.General.Data)
	}

	fallback := runningDev.Settings()
	if !settings.Has("token") { // Another token may belong to another system.
		fallback["by"] = LocalUser()
	}

	settings, err = s.load(env, true /* useDevDefaults */, fallback)
	if err != nil {
		return nil, UsageError{Err: err}
	}

	if err := settings.RequireKeys(subcommandName, keys...); err != nil {
		return nil, UsageError{Err: err}
	}

	return settings, nil
}
