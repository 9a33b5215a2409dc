package config

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// layer is one source of settings.
type layer struct {
	source Source
	// values maps keys to values, in the text form of a flag.
	values map[string]string
	// name returns the name of a setting in this source, such as "--token". If file is true, it returns the name under
	// which the path of a secret's file is given, such as "--token-file".
	name func(setting *Setting, file bool) string
}

// readFields reads the values that an application has set in struct fields with the key tag. It also returns the names
// of all such fields, by key.
func readFields(structs []any) (*layer, map[string]string) {
	names := map[string]string{}
	result := &layer{
		source: FromProgram,
		values: map[string]string{},
		name:   func(setting *Setting, _ bool) string { return names[setting.Key] },
	}
	var read func(path string, v reflect.Value)
	read = func(path string, v reflect.Value) {
		for field, value := range v.Fields() {
			key := field.Tag.Get("key")
			switch {
			case key != "":
				names[key] = path + "." + field.Name
			case field.IsExported() && value.Kind() == reflect.Struct:
				read(path+"."+field.Name, value)
			}

			// A field with the "own" tag has no text form. Its value is passed separately in Input.
			if key == "" || value.IsZero() || field.Tag.Get("own") != "" {
				continue
			}

			switch typed := reflect.Indirect(value).Interface().(type) {
			case []string:
				result.values[key] = strings.Join(typed, ",")
			case map[string]int:
				result.values[key] = formatCounts(typed)
			default:
				result.values[key] = fmt.Sprint(typed)
			}
		}
	}
	for _, s := range structs {
		read(reflect.TypeOf(s).String(), reflect.ValueOf(s))
	}

	return result, names
}

// readFlags returns the layer of the command-line flags. flags contains their values by name.
func (s *Schema) readFlags(flags map[string]string) *layer {
	result := &layer{source: FromFlag, values: map[string]string{}, name: func(setting *Setting, file bool) string {
		if file {
			return "--" + setting.FileFlag()
		}

		return "--" + setting.Flag
	}}
	for _, setting := range s.Settings {
		if v, ok := flags[setting.Flag]; ok && setting.Flag != "" {
			result.values[setting.Key] = v
		}

		if v, ok := flags[setting.FileFlag()]; ok && setting.Secret {
			result.values[setting.FileKey()] = v
		}
	}

	return result
}

// otherEnv are variables that start with EnvPrefix but are not settings. CONFIG names the YAML file; the others belong
// to the tests.
var otherEnv = []string{
	"CONFIG", "INTEGRATION", "SERVERS", "KAFKA_IMAGE", "POSTGRES_IMAGE", "ELASTICSEARCH_IMAGE",
}

// serviceLinks matches the variables that Kubernetes and Docker add to every container next to a service named cqrsflow
// or cqrsflow-…. They are not mistakes of the user.
var serviceLinks = regexp.MustCompile(
	`(^|_)(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$`)

// readEnv returns the layer of the environment variables. It adds unknown CQRSFLOW_ variables to errs.
func (s *Schema) readEnv(environ []string, errs *problems) *layer {
	keys := map[string]string{} // by the variable's name without the prefix
	for _, setting := range s.Settings {
		keys[strings.TrimPrefix(setting.Env, EnvPrefix)] = setting.Key
		if setting.Secret {
			keys[strings.TrimPrefix(setting.FileEnv(), EnvPrefix)] = setting.FileKey()
		}
	}

	result := &layer{source: FromEnv, values: map[string]string{}, name: func(setting *Setting, file bool) string {
		if file {
			return setting.FileEnv()
		}

		return setting.Env
	}}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		short, hasPrefix := strings.CutPrefix(name, EnvPrefix)
		if !hasPrefix {
			continue
		}

		key, known := keys[short]
		switch {
		case known && (value != "" || s.hasDefault(key)):
			result.values[key] = value
		case !known && !slices.Contains(otherEnv, short) && !serviceLinks.MatchString(short):
			errs.add("the environment variable %s is not a setting%s",
				name, s.hint(EnvPrefix, short, slices.Sorted(maps.Keys(keys))))
		}
	}

	return result
}

// hasDefault reports whether a key belongs to a setting with a default. Only for other settings does an empty value
// mean the same as no value.
func (s *Schema) hasDefault(key string) bool {
	setting := s.find(key)
	return setting != nil && setting.Default != ""
}

// quotedByYAML matches the values in errors of the YAML parser. They are redacted, because they may be secrets. For
// example, the parser treats a password that begins with * as an alias, and quotes it.
var quotedByYAML = regexp.MustCompile("(unknown anchor |cannot (?:unmarshal|decode) !!\\w+ )(?:'.*'|`.*`)")

// readFile returns the layer of a YAML file, which is empty if path is "". It adds unknown keys to errs.
func (s *Schema) readFile(path string, errs *problems) *layer {
	result := &layer{source: FromFile, values: map[string]string{}, name: func(setting *Setting, file bool) string {
		if file {
			return setting.FileKey() + " in " + path
		}

		return setting.Key + " in " + path
	}}
	if path == "" {
		return result
	}

	tree, err := readYAML(path)
	if err != nil {
		errs.add("the file %s: %s", path, quotedByYAML.ReplaceAllString(err.Error(), "$1***"))
		return result
	}

	var known []string
	for _, setting := range s.Settings {
		known = append(known, setting.Key)
		if setting.Secret {
			known = append(known, setting.FileKey())
		}
	}

	var read func(prefix string, level map[string]any)
	read = func(prefix string, level map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(level)) {
			key, value := prefix+name, level[name]
			children, isMap := value.(map[string]any)
			isSetting := slices.Contains(known, key)
			isSection := slices.ContainsFunc(known, func(k string) bool { return strings.HasPrefix(k, key+".") })

			// A section may be empty, such as "kafka:" with all lines below it commented out.
			isEmpty := value == nil || (isMap && len(children) == 0)
			switch {
			case isMap && s.hasCounts(key):
				result.values[key] = formatCounts(children)
			case isSetting && isMap:
				errs.add("%s in %s must be a value, not a map", key, path)
			case isEmpty && s.hasDefault(key):
				result.values[key] = ""
			case isEmpty && (isSetting || isSection):
				continue
			case isSetting:
				result.values[key] = textOf(value)
			case len(children) > 0:
				read(key+".", children)
			default:
				errs.add("the key %s in %s is not a setting%s", key, path, s.hint("", key, known))
			}
		}
	}
	read("", tree)
	return result
}

func readYAML(path string) (map[string]any, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return nil, err
	}

	root, err := textfile.YAML(text)
	if err != nil || root == nil {
		return nil, err
	}

	keepSpelling(root)
	var tree map[string]any
	if err := root.Decode(&tree); err != nil {
		return nil, err
	}

	return tree, nil
}

// keepSpelling makes the values in a node strings. YAML would read the prefix 007 as 7, and the password 1.10 as 1.1.
func keepSpelling(node *yaml.Node) {
	if slices.Contains([]string{"!!int", "!!float", "!!bool", "!!timestamp"}, node.Tag) {
		node.Tag = "!!str"
	}

	for _, child := range node.Content {
		keepSpelling(child)
	}
}

// textOf returns a value of a YAML file as the text that a flag would have. The elements of a list are joined with
// commas.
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

// partsByKeyPrefix maps the first word of a key to the part that defines such settings. It is used only for hints.
var partsByKeyPrefix = map[string]string{
	"identity":      "accounts.Part()",
	"oidc":          "oidc.Part()",
	"gateway":       "gateway.Part()",
	"console":       "console.Part()",
	"elasticsearch": "elasticsearch.Part()",
	"dev":           "embedded.Part()",
}

// hint returns a suggestion for an unknown name: the most similar candidate, or the missing part that defines such
// settings. name and candidates must not include prefix, which all names share.
func (s *Schema) hint(prefix, name string, candidates []string) string {
	word, _, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(name, "_", ".")), ".")
	// Ignore dev.password: accounts.Part() defines it, so it exists even without embedded.Part().
	belongsToPart := func(setting Setting) bool {
		return strings.HasPrefix(setting.Key, word+".") && setting.Key != "dev.password"
	}
	if partsByKeyPrefix[word] != "" && !slices.ContainsFunc(s.Settings, belongsToPart) {
		return " of this program, which does not have " + partsByKeyPrefix[word]
	}

	if near := Nearest(name, candidates); near != "" {
		return "; did you mean " + prefix + near + "?"
	}

	return ""
}
