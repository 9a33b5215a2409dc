package config

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// layer is one source of settings: its values by key, in the form that a flag has, and the name that the source has for
// a setting.
type layer struct {
	source Source
	values map[string]string
	name   func(d *Setting, file bool) string
}

// readFields reads what a program has set in structs whose fields have the tag key. It also returns the names of all
// these fields.
func readFields(structs []any) (*layer, map[string]string) {
	names := map[string]string{}
	l := &layer{
		source: FromProgram,
		values: map[string]string{},
		name:   func(d *Setting, _ bool) string { return names[d.Key] },
	}
	var read func(path string, v reflect.Value)
	read = func(path string, v reflect.Value) {
		for f, value := range v.Fields() {
			key := f.Tag.Get("key")
			switch {
			case key != "":
				names[key] = path + "." + f.Name
			case f.IsExported() && value.Kind() == reflect.Struct:
				read(path+"."+f.Name, value)
			}

			if key == "" || value.IsZero() || f.Tag.Get("own") != "" {
				continue
			}

			if list, ok := value.Interface().([]string); ok {
				l.values[key] = strings.Join(list, ",")
			} else {
				l.values[key] = fmt.Sprint(reflect.Indirect(value).Interface())
			}
		}
	}
	for _, s := range structs {
		read(reflect.TypeOf(s).String(), reflect.ValueOf(s))
	}

	return l, names
}

func (s *Schema) readFlags(flags map[string]string) *layer {
	l := &layer{source: FromFlag, values: map[string]string{}, name: func(d *Setting, file bool) string {
		if file {
			return "--" + d.FileFlag()
		}

		return "--" + d.Flag
	}}
	for _, d := range s.Settings {
		if v, ok := flags[d.Flag]; ok && d.Flag != "" {
			l.values[d.Key] = v
		}

		if v, ok := flags[d.FileFlag()]; ok && d.Secret {
			l.values[d.FileKey()] = v
		}
	}

	return l
}

// otherEnv are variables that start with EnvPrefix but are not settings. CONFIG names the YAML file; the others belong
// to the tests.
var otherEnv = []string{"CONFIG", "INTEGRATION", "SERVERS", "KAFKA_IMAGE", "POSTGRES_IMAGE", "ELASTICSEARCH_IMAGE"}

// serviceLinks matches the variables that Kubernetes and Docker add to every container next to a service named cqrsflow
// or cqrsflow-…. They are not mistakes of the user.
var serviceLinks = regexp.MustCompile(
	`(^|_)(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

func (s *Schema) readEnv(environ []string, p *problems) *layer {
	keys := map[string]string{} // by the variable's name without the prefix
	for _, d := range s.Settings {
		keys[strings.TrimPrefix(d.Env, EnvPrefix)] = d.Key
		if d.Secret {
			keys[strings.TrimPrefix(d.FileEnv(), EnvPrefix)] = d.FileKey()
		}
	}

	l := &layer{source: FromEnv, values: map[string]string{}, name: func(d *Setting, file bool) string {
		if file {
			return d.FileEnv()
		}

		return d.Env
	}}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		short, ours := strings.CutPrefix(name, EnvPrefix)
		switch key, known := keys[short]; {
		case !ours:
		case known && value != "":
			l.values[key] = value
		case !known && !slices.Contains(otherEnv, short) && !serviceLinks.MatchString(short):
			p.add("the environment variable %s is not a setting%s",
				name, s.hint(EnvPrefix, short, slices.Sorted(maps.Keys(keys))))
		}
	}

	return l
}

// quotedByYAML matches the values in errors of the YAML parser. It takes a password that begins with * for an alias.
var quotedByYAML = regexp.MustCompile("(unknown anchor |cannot (?:unmarshal|decode) !!\\w+ )(?:'.*'|`.*`)")

func (s *Schema) readFile(path string, p *problems) *layer {
	l := &layer{source: FromFile, values: map[string]string{}, name: func(d *Setting, file bool) string {
		if file {
			return d.FileKey() + " in " + path
		}

		return d.Key + " in " + path
	}}
	if path == "" {
		return l
	}

	var tree map[string]any
	text, err := os.ReadFile(path)
	if err == nil {
		err = yaml.Unmarshal(text, &tree)
	}

	if err != nil {
		p.add("the file %s: %s", path, quotedByYAML.ReplaceAllString(err.Error(), "$1***"))
		return l
	}

	var known []string
	for _, d := range s.Settings {
		known = append(known, d.Key)
		if d.Secret {
			known = append(known, d.FileKey())
		}
	}

	var read func(above string, level map[string]any)
	read = func(above string, level map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(level)) {
			key, value := above+name, level[name]
			below, isMap := value.(map[string]any)
			switch isSetting := slices.Contains(known, key); {
			case isSetting && isMap:
				p.add("%s in %s must be a value, not a map", key, path)
			case isSetting && value != nil:
				l.values[key] = textOf(value)
			case len(below) > 0:
				read(key+".", below)
			case isSetting:
			case (value == nil || isMap) && slices.ContainsFunc(known, func(k string) bool {
				return strings.HasPrefix(k, key+".")
			}):
				// "kafka:" with everything below it commented out
			default:
				p.add("the key %s in %s is not a setting%s", key, path, s.hint("", key, known))
			}
		}
	}
	read("", tree)
	return l
}

// textOf returns a value of a YAML file in the form that a flag has.
func textOf(value any) string {
	list, ok := value.([]any)
	if !ok {
		return fmt.Sprint(value)
	}

	parts := make([]string, len(list))
	for i, v := range list {
		parts[i] = fmt.Sprint(v)
	}

	return strings.Join(parts, ",")
}

// parts are the parts that bring settings, by the first word of their keys. They are only for hints.
var parts = map[string]string{
	"identity":      "accounts.Part()",
	"oidc":          "oidc.Part()",
	"gateway":       "gateway.Part()",
	"console":       "console.Part()",
	"elasticsearch": "elasticsearch.Part()",
	"dev":           "embedded.Servers()",
}

// hint suggests what an unknown name may have meant: the nearest candidate, or a setting of a part that the program
// does not have. Neither includes the prefix that all names share.
func (s *Schema) hint(prefix, name string, candidates []string) string {
	word, _, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(name, "_", ".")), ".")
	// that one belongs to accounts
	ofPart := func(d Setting) bool { return strings.HasPrefix(d.Key, word+".") && d.Key != "dev.password" }
	if parts[word] != "" && !slices.ContainsFunc(s.Settings, ofPart) {
		return " of this program, which does not have " + parts[word]
	}

	if near := Nearest(name, candidates); near != "" {
		return "; did you mean " + prefix + near + "?"
	}

	return ""
}
