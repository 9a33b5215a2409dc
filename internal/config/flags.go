package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Flags are command-line flags for some groups of settings, generated from their definitions.
type Flags struct {
	// Struct points to a struct that the parser (kong) embeds and fills. It has one *string or *bool per flag, with
	// tags for the help.
	Struct any
	// names contains the flag name for each field of Struct, in the same order.
	names []string
}

// NewFlags returns flags for the settings of the named groups, except for the given keys. A key among the names selects
// a single setting, if the schema has it. --config is always included.
func (s *Schema) NewFlags(groupNames []string, except ...string) *Flags {
	flags := &Flags{}
	var fields []reflect.StructField
	add := func(flag, help, group, env string, typ reflect.Type) {
		tag := fmt.Sprintf(`name:%q help:%q group:%q placeholder:%q`,
			flag, escape(help+" ["+env+"]"), group, placeholder(flag))
		fields = append(fields, reflect.StructField{
			Name: "F" + strconv.Itoa(len(fields)), Type: typ, Tag: reflect.StructTag(tag),
		})
		flags.names = append(flags.names, flag)
	}
	stringType := reflect.TypeFor[*string]()
	add("config", "YAML file with settings.", "", EnvPrefix+"CONFIG", stringType)
	for _, section := range s.Sections {
		for i := range s.Settings {
			setting := &s.Settings[i]
			isNamed := slices.Contains(groupNames, section.Name) || slices.Contains(groupNames, setting.Key)
			if setting.Group != section.Name || !isNamed || slices.Contains(except, setting.Key) {
				continue
			}

			if setting.Flag != "" {
				typ := stringType
				if setting.typ.Kind() == reflect.Bool || setting.typ == reflect.TypeFor[*bool]() {
					typ = reflect.TypeFor[*bool]() // so that the flag needs no value
				}

				isDev := slices.Contains(groupNames, "embedded") // Only `cqrsflow dev` has these flags.
				add(setting.Flag, setting.Help+setting.helpSuffix(isDev), section.Title, setting.Env, typ)
			}

			if setting.Secret {
				add(setting.FileFlag(), "File with: "+setting.Help, section.Title, setting.FileEnv(), stringType)
			}
		}
	}

	flags.Struct = reflect.New(reflect.StructOf(fields)).Interface()
	return flags
}

// Given returns the values of the flags that were given, by name, and the file that --config names.
func (f *Flags) Given() (flags map[string]string, file string) {
	flags = map[string]string{}
	parsed := reflect.ValueOf(f.Struct).Elem()
	for i, name := range f.names {
		if value := parsed.Field(i); !value.IsNil() {
			flags[name] = fmt.Sprint(value.Elem().Interface())
		}
	}

	file = flags["config"]
	delete(flags, "config")
	return flags, file
}

// helpSuffix returns a setting's default and bounds, for its help. isDev selects the default of `cqrsflow dev`.
func (s *Setting) helpSuffix(isDev bool) string {
	var facts []string
	if s.OneOf != nil {
		facts = append(facts, "one of "+strings.Join(s.OneOf, ", "))
	}

	if bounds := s.Bounds(); bounds != "" {
		facts = append(facts, strings.TrimSpace(bounds))
	}

	defaultValue := s.Default
	if isDev && s.Dev != "" {
		defaultValue = s.Dev
	}
	if defaultValue != "" {
		facts = append(facts, "default "+defaultValue)
	}
	if facts == nil {
		return ""
	}

	return " (" + strings.Join(facts, "; ") + ")"
}

// placeholder returns the word that stands for a flag's value in the help, such as BROKERS for kafka-brokers.
func placeholder(flag string) string {
	parts := strings.Split(flag, "-")
	return strings.ToUpper(parts[len(parts)-1])
}

// escape doubles each $ in a help text, so that kong does not treat it as the start of a variable.
func escape(s string) string { return strings.ReplaceAll(s, "$", "$$") }
