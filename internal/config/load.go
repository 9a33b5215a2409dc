package config

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// Source is the origin of a setting's value.
type Source int

// The sources, from lowest to highest precedence.
const (
	FromDefault Source = iota
	FromDev            // Input.Fallback: the addresses of a running `cqrsflow dev`
	FromFile           // the YAML file
	FromEnv            // an environment variable
	FromFlag           // a command-line flag
	FromProgram        // the application's Go code
)

// Input contains the sources that Load reads. The zero Input results in the defaults.
type Input struct {
	// Schema defaults to Core.
	Schema *Schema
	// AppConfig is the cqrsflow.Config of an application that does not use package cli, or nil. The "key" tag of each
	// field names its setting. Fields without a text form also have the "own" tag, and Load skips them.
	AppConfig any
	// Kafka and Postgres are the values of the AppConfig fields that have the "own" tag.
	Kafka    []kgo.Opt
	Postgres *pgxpool.Config
	// Flags are the values of the flags that were given, by name without the leading dashes.
	Flags map[string]string
	// Environ is the result of os.Environ. An empty value counts as not set, since compose files write it that way,
	// unless the setting has a default.
	Environ []string
	// File is the YAML file that the flag --config names. If it is empty, CQRSFLOW_CONFIG names the file.
	File string
	// Fallback contains values, by key, for settings that are given nowhere else: the addresses of a running `cqrsflow
	// dev`.
	Fallback map[string]string
	// Dev selects the defaults of `cqrsflow dev`.
	Dev bool
}

// Load reads the settings and validates them, individually and in combination. It does not report missing settings. Use
// Require for that. The error lists all problems and wraps event.ErrConfig.
func Load(in Input) (*Settings, error) {
	errs := &problems{}
	schema := cmp.Or(in.Schema, Core)
	settings := &Settings{schema: schema, source: map[string]Source{}}
	var programStructs []any
	for _, section := range schema.Sections {
		sectionValue := reflect.ValueOf(settings).Elem().FieldByName(section.Name)
		if !sectionValue.IsValid() { // The section belongs to a feature.
			sectionValue = reflect.New(reflect.TypeOf(section.Struct)).Elem()
			programStructs = append(programStructs, section.Struct)
		}

		settings.values = append(settings.values, sectionValue)
	}

	if in.AppConfig != nil {
		programStructs = append(programStructs, in.AppConfig)
	}

	programLayer, fields := readFields(programStructs)
	if in.AppConfig != nil {
		settings.fields = fields
	}

	// The layers are in order of precedence, highest first.
	layers := []*layer{
		programLayer, schema.readFlags(in.Flags), schema.readEnv(in.Environ, errs),
		schema.readFile(in.fileName(), errs),
	}
	for i := range schema.Settings {
		setting := &schema.Settings[i]
		raw := setting.Default
		name := "the default of " + setting.Key
		from := FromDefault
		if in.Dev && setting.Dev != "" {
			raw = setting.Dev
		}

		if given, ok := in.Fallback[setting.Key]; ok {
			raw = given
			name = setting.Key
			from = FromDev
		}

		for _, layer := range layers {
			if given, givenAs, ok := layer.find(setting, errs); ok {
				raw = given
				name = givenAs
				from = layer.source
				break
			}
		}

		settings.source[setting.Key] = from
		if raw == "" && setting.Default != "" && from != FromDev { // usually a variable of a template that was not set
			errs.add("%s is empty: give it a value, or remove it to use the default, %s", name, setting.Default)
		}
		if raw == "" {
			continue
		}

		value, err := setting.parse(raw)
		if err != nil {
			if setting.Secret {
				raw = "***"
			}

			errs.add("%s is %q: it %w", name, secret.RedactURL(raw), err)
			continue
		}

		settings.values[setting.section].Field(setting.field).Set(value)
	}

	settings.Postgres.CustomPool = in.Postgres
	if err := settings.Kafka.setCustomOptions(in.Kafka); err != nil {
		errs.add("%s: %w", settings.Name("kafka.brokers"), err)
	}

	// The embedded Kafka has neither TLS nor a login. Its address comes from a running dev, or is set after Load.
	if settings.Has("kafka.brokers") && settings.Source("kafka.brokers") != FromDev {
		settings.Kafka.CustomOptions = slices.Concat(schema.kafkaOptions, settings.Kafka.CustomOptions)
	}

	if errs.errs == nil {
		settings.check(errs)
	}

	return settings, errs.join()
}

// Source returns where the value of a setting came from.
func (s *Settings) Source(key string) Source { return s.source[key] }

// fileName returns the path of the YAML file, or "" if there is none.
func (in Input) fileName() string {
	if in.File != "" {
		return in.File
	}

	for _, e := range in.Environ {
		if name, ok := strings.CutPrefix(e, EnvPrefix+"CONFIG="); ok {
			return name
		}
	}

	return ""
}

// find returns the layer's value of a setting and the name under which it was given. A secret may be in a file.
func (l *layer) find(setting *Setting, errs *problems) (raw, givenAs string, ok bool) {
	const ofValue, ofFile = false, true
	raw, ok = l.values[setting.Key]
	givenAs = l.name(setting, ofValue)
	if !setting.Secret {
		return raw, givenAs, ok
	}

	path, inFile := l.values[setting.FileKey()]
	if !inFile {
		// Trim the value, too: a Kubernetes Secret that was created from a file keeps the file's final newline, even
		// when it is passed as an environment variable.
		return strings.TrimRight(raw, "\r\n"), givenAs, ok
	}

	if ok {
		errs.add("both %s and %s are given; set only one of them", givenAs, l.name(setting, ofFile))
		return "", givenAs, false
	}

	givenAs = l.name(setting, ofFile)
	content, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		errs.add("%s: %w", givenAs, secret.RedactError(err)) // the URL may have been given instead of its file
		return "", givenAs, false
	}

	// On Windows, "echo secret > file" writes the space before the ">", too.
	return strings.TrimSpace(string(content)), givenAs, true
}

// problems collects all errors, so that users can fix them at once.
type problems struct{ errs []error }

func (p *problems) add(format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...))
}

func (p *problems) join() error { return errors.Join(p.errs...) }
