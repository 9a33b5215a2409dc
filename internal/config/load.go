package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Source is where a setting's value came from.
type Source int

// The sources, from weakest to strongest.
const (
	FromDefault Source = iota
	FromDev
	FromFile
	FromEnv
	FromFlag
	FromProgram
)

// Input is what Load reads. The zero Input results in the defaults.
type Input struct {
	// Schema defaults to Core.
	Schema *Schema
	// Program is the cqrsflow.Config of a program that has no command line of ours, or nil. Its fields have the tag
	// key, and the tag own if they are not read as text. Kafka and Postgres are those fields.
	Program  any
	Kafka    []kgo.Opt
	Postgres *pgxpool.Config
	// Flags are the values of the flags that were given, by name without the leading dashes.
	Flags map[string]string
	// Environ is the result of os.Environ. An empty value counts as not set, since compose files write it that way.
	Environ []string
	// File is the YAML file that the flag --config names. If it is empty, CQRSFLOW_CONFIG names the file.
	File string
	// Fallback has values, by key, for settings that are given nowhere else: the addresses of a running `cqrsflow dev`.
	Fallback map[string]string
	// Dev selects the defaults of `cqrsflow dev`.
	Dev bool
}

// Load reads the settings and checks them, each one and those that depend on each other. It does not report missing
// settings; Require does. Its error joins everything that is wrong and wraps event.ErrConfig.
func Load(in Input) (*Settings, error) {
	p := &problems{}
	schema := cmp.Or(in.Schema, Core)
	s := &Settings{schema: schema, source: map[string]Source{}}
	var structs []any
	for _, section := range schema.Sections {
		v := reflect.ValueOf(s).Elem().FieldByName(section.Name)
		if !v.IsValid() { // it is a feature's
			v = reflect.New(reflect.TypeOf(section.Struct)).Elem()
			structs = append(structs, section.Struct)
		}

		s.values = append(s.values, v)
	}

	if in.Program != nil {
		structs = append(structs, in.Program)
	}

	own, fields := readFields(structs)
	if in.Program != nil {
		s.fields = fields
	}

	// Strongest first.
	layers := []*layer{
		own, schema.readFlags(in.Flags), schema.readEnv(in.Environ, p),
		schema.readFile(in.fileName(), p),
	}
	for i := range schema.Settings {
		d := &schema.Settings[i]
		raw := d.Default
		name := "the default of " + d.Key
		from := FromDefault
		if in.Dev && d.Dev != "" {
			raw = d.Dev
		}

		if v, ok := in.Fallback[d.Key]; ok {
			raw = v
			name = d.Key
			from = FromDev
		}

		for _, layer := range layers {
			if v, where, ok := layer.find(d, p); ok {
				raw = v
				name = where
				from = layer.source
				break
			}
		}

		s.source[d.Key] = from
		if raw == "" {
			continue
		}

		value, err := d.parse(raw)
		if err != nil {
			if d.Secret {
				raw = "***"
			}

			p.add("%s is %q: it %w", name, secret.RedactURL(raw), err)
			continue
		}

		s.values[d.section].Field(d.field).Set(value)
	}

	s.Postgres.CustomPool = in.Postgres
	if err := s.Kafka.adopt(in.Kafka); err != nil {
		p.add("%s: %w", s.Name("kafka.brokers"), err)
	}
	if p.errs == nil {
		s.check(p)
	}

	return s, p.join()
}

// Source returns where the value of a setting came from.
func (s *Settings) Source(key string) Source { return s.source[key] }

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
func (l *layer) find(d *Setting, p *problems) (raw, where string, ok bool) {
	raw, ok = l.values[d.Key]
	where = l.name(d, false)
	if !d.Secret {
		return raw, where, ok
	}

	path, inFile := l.values[d.FileKey()]
	if !inFile {
		// A Kubernetes Secret created from a file ends with the file's newline, also as an environment variable.
		return strings.TrimRight(raw, "\r\n"), where, ok
	}

	if ok {
		p.add("both %s and %s are given; set only one of them", where, l.name(d, true))
		return "", where, false
	}

	where = l.name(d, true)
	b, err := os.ReadFile(path)
	if err != nil {
		p.add("%s: %w", where, secret.RedactError(err)) // the URL may have been given instead of its file
		return "", where, false
	}

	return strings.TrimRight(string(b), "\r\n"), where, true
}

// problems collects everything that is wrong, so that users can fix it all at once.
type problems struct{ errs []error }

func (p *problems) add(format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...))
}

func (p *problems) join() error { return errors.Join(p.errs...) }
