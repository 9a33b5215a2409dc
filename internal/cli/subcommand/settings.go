package subcommand

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Settings are a command's flags for the settings that it uses.
type Settings struct {
	Plugins kong.Plugins `embed:""`
	flags   *config.Flags
}

// NewSettings returns flags for sections of the core's settings, which are named like the fields of config.Settings.
// Client commands need the group General for --data, with which they find a running dev.
func NewSettings(groups ...string) Settings { return SettingsOf(config.Core, groups...) }

// SettingsOf is NewSettings for a program's schema, where the sections of features have their names.
func SettingsOf(schema *config.Schema, groups ...string) Settings {
	var except []string
	if !slices.Contains(groups, "Processor") {
		except = append(except, "policy.mode")
	}
	if !slices.Contains(groups, "Roles") {
		except = append(except, "log.level", "log.format") // only commands that serve write logs
	}

	f := schema.NewFlags(groups, except...)
	return Settings{Plugins: kong.Plugins{f.Struct}, flags: f}
}

// Load reads the settings. dev selects the defaults of `cqrsflow dev`.
func (s *Settings) Load(e *Env, dev bool) (*config.Settings, error) {
	flags, file := s.flags.Given()
	c, err := config.Load(config.Input{
		Schema:  e.Program.Schema,
		Flags:   flags,
		Environ: e.Environ,
		File:    file,
		Dev:     dev,
	})
	if err != nil {
		return nil, UsageError{Err: err}
	}

	return c, nil
}

// Find reads the settings of a client command, which requires keys. If some are missing, it uses those of the dev that
// runs on the data directory.
func (s *Settings) Find(e *Env, what string, keys ...string) (*config.Settings, error) {
	c, err := s.Load(e, false)
	if err != nil {
		return nil, err
	}

	missing := c.RequireKeys(what, keys...)
	if missing == nil {
		return c, nil
	}

	dev, err := devfile.Find(c.General.Data)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf(
			"look for a running dev: %w; run this as the user who started it, or set the missing settings: %w",
			err, missing)
	}

	if err != nil {
		return nil, fmt.Errorf("look for a running dev: %w", err)
	}

	if dev == nil {
		return nil, UsageError{
			Err: fmt.Errorf("%w\nand no `cqrsflow dev` is running on %s (--data)", missing, c.General.Data),
		}
	}

	// Mention it, because a forgotten variable may point to another system.
	if given := slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		return c.RequireKeys(what, key) != nil
	}); len(given) > 0 {
		fmt.Fprintf(e.Stderr, "using your %s, and the dev on %s for everything else\n",
			strings.Join(given, ", "), c.General.Data)
	}

	flags, file := s.flags.Given()
	c, err = config.Load(config.Input{
		Schema:   e.Program.Schema,
		Flags:    flags,
		Environ:  e.Environ,
		File:     file,
		Dev:      true,
		Fallback: dev.Settings(),
	})
	if err == nil {
		err = c.RequireKeys(what, keys...)
	}
	if err != nil {
		return nil, UsageError{Err: err}
	}

	return c, nil
}

// Kafka connects to the brokers.
func Kafka(c *config.Settings) (*kgo.Client, error) {
	opts, err := c.Kafka.Options()
	if err != nil {
		return nil, err
	}

	return kafkaclient.New(opts...)
}
