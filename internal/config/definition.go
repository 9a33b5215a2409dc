package config

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
)

// EnvPrefix is the prefix of every environment variable.
const EnvPrefix = "CQRSFLOW_"

// Setting is the definition of one setting, read from the tags of its field.
type Setting struct {
	Group   string   // Name of its section, such as "Kafka"
	Key     string   // Key in the YAML file, such as "kafka.brokers"
	Env     string   // Name of the environment variable, including EnvPrefix
	Flag    string   // Name of the flag without the leading dashes; empty if the setting has no flag
	Help    string   // Description for --help and the documentation
	Default string   // Default value, as text
	Dev     string   // Default value in `cqrsflow dev`; empty if Default applies there, too
	Min     string   // Lowest allowed value; empty for no limit
	Max     string   // Highest allowed value; empty for no limit
	OneOf   []string // Allowed values; nil if any value is allowed
	Format  string   // Name of a check in formats.go; empty for none
	Secret  bool     // Whether the value must never be printed, and can be read from a file

	typ reflect.Type
	// section is the index of the section in the schema. field is the index of the field in the section's struct.
	section, field int
}

// FileKey is the key that names the file of a secret. FileKey, FileEnv and FileFlag are empty for other settings.
func (s *Setting) FileKey() string { return s.withSuffixIfSecret(s.Key, "_file") }

// FileEnv is the environment variable that names the file of a secret.
func (s *Setting) FileEnv() string { return s.withSuffixIfSecret(s.Env, "_FILE") }

// FileFlag is the flag that names the file of a secret.
func (s *Setting) FileFlag() string {
	return s.withSuffixIfSecret(strings.NewReplacer(".", "-", "_", "-").Replace(s.Key), "-file")
}

// withSuffixIfSecret returns name with the suffix appended, or "" if the setting is not a secret.
func (s *Setting) withSuffixIfSecret(name, suffix string) string {
	if !s.Secret {
		return ""
	}

	return name + suffix
}

// define reads the definition of a setting from the tags of its field. It panics if the help is missing or the format
// is unknown, because these are programming errors that any test reveals.
func define(group string, structField reflect.StructField) Setting {
	setting := Setting{
		Group:   group,
		Key:     structField.Tag.Get("key"),
		Help:    structField.Tag.Get("help"),
		Default: structField.Tag.Get("default"),
		Dev:     structField.Tag.Get("dev"),
		Min:     structField.Tag.Get("min"),
		Max:     structField.Tag.Get("max"),
		Format:  structField.Tag.Get("format"),
		Secret:  structField.Tag.Get("secret") == "true",
		typ:     structField.Type,
		field:   structField.Index[0],
	}
	hasUnknownFormat := setting.Format != "" && formats[setting.Format] == nil
	if setting.Help == "" || hasUnknownFormat {
		panic(fmt.Sprintf("config: %s.%s needs the tag help, and a known format", group, structField.Name))
	}

	if list := structField.Tag.Get("oneof"); list != "" {
		setting.OneOf = strings.Split(list, ",")
	}

	setting.Env = EnvPrefix +
		cmp.Or(structField.Tag.Get("env"), strings.ToUpper(strings.ReplaceAll(setting.Key, ".", "_")))
	setting.Flag = strings.NewReplacer(".", "-", "_", "-").Replace(setting.Key)
	switch flag, given := structField.Tag.Lookup("flag"); {
	case flag == "-", setting.Secret && !given: // By default, a secret has no flag: other users can see arguments.
		setting.Flag = ""
	case given:
		setting.Flag = flag
	}

	return setting
}
