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
	Group string // Name of its section, such as "Kafka"
	Key   string
	Env   string
	// Flag is empty if the setting has none.
	Flag    string
	Help    string
	Default string
	Dev     string
	Min     string
	Max     string
	OneOf   []string
	Format  string
	Secret  bool

	typ reflect.Type
	// section is the index in the schema, field that in the section's struct.
	section, field int
}

// FileKey is the key that names the file of a secret. FileKey, FileEnv and FileFlag are empty for other settings.
func (s *Setting) FileKey() string { return s.file(s.Key, "_file") }

// FileEnv is the environment variable that names the file of a secret.
func (s *Setting) FileEnv() string { return s.file(s.Env, "_FILE") }

// FileFlag is the flag that names the file of a secret.
func (s *Setting) FileFlag() string {
	return s.file(strings.NewReplacer(".", "-", "_", "-").Replace(s.Key), "-file")
}

func (s *Setting) file(name, suffix string) string {
	if !s.Secret {
		return ""
	}

	return name + suffix
}

// define reads the definition from a field's tags. It panics if one is missing. That is a programming error, which the
// first test finds.
func define(group string, f reflect.StructField) Setting {
	s := Setting{
		Group: group, Key: f.Tag.Get("key"), Help: f.Tag.Get("help"),
		Default: f.Tag.Get("default"), Dev: f.Tag.Get("dev"),
		Min: f.Tag.Get("min"), Max: f.Tag.Get("max"), Format: f.Tag.Get("format"),
		Secret: f.Tag.Get("secret") == "true",
		typ:    f.Type, field: f.Index[0],
	}
	if s.Help == "" || s.Format != "" && formats[s.Format] == nil {
		panic(fmt.Sprintf("config: %s.%s needs the tag help, and a known format", group, f.Name))
	}

	if list := f.Tag.Get("oneof"); list != "" {
		s.OneOf = strings.Split(list, ",")
	}

	s.Env = EnvPrefix + cmp.Or(f.Tag.Get("env"), strings.ToUpper(strings.ReplaceAll(s.Key, ".", "_")))
	s.Flag = strings.NewReplacer(".", "-", "_", "-").Replace(s.Key)
	switch flag, given := f.Tag.Lookup("flag"); {
	case flag == "-", s.Secret && !given:
		s.Flag = ""
	case given:
		s.Flag = flag
	}

	return s
}
