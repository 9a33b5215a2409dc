package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

func TestSettingsAreDocumented(t *testing.T) {
	docpage.Check(t, "../docs/reference/configuration.md", markdown(), *update, "go test ./cli -run Settings -update")
}

// Every definition has a default of its own type and within its own bounds, and no two share a name.
func TestSettingsAreWellFormed(t *testing.T) {
	for _, dev := range []bool{false, true} {
		if _, err := config.Load(config.Input{Schema: documentedSchema(), Dev: dev}); err != nil {
			t.Error(err)
		}
	}

	seen := map[string]string{"config": "config"}
	once := func(name, key string) {
		if name == "" {
			return
		}

		if other, ok := seen[name]; ok {
			t.Errorf("%s is %s and %s", name, other, key)
		}

		seen[name] = key
	}
	for _, d := range documentedSchema().Settings {
		once(d.Key, d.Key)
		if d.Flag != d.Key {
			once(d.Flag, d.Key)
		}

		once(d.Env, d.Key)
		once(d.FileKey(), d.Key)
		once(d.FileEnv(), d.Key)
		once(d.FileFlag(), d.Key)
		if slices.Contains([]string{"", "."}, d.Help) || !strings.HasSuffix(d.Help, ".") {
			t.Errorf("%s: the help %q is not a sentence", d.Key, d.Help)
		}

		if slices.ContainsFunc(documentedSchema().Settings, func(o config.Setting) bool {
			return strings.HasPrefix(o.Key, d.Key+".")
		}) {
			t.Errorf("%s is both a value and a level", d.Key)
		}
	}
}

// markdown returns the text of docs/reference/configuration.md.
func markdown() string {
	var b strings.Builder
	b.WriteString(`# Configuration

<!-- Generated from the settings' definitions: go test ./cli -run Settings -update -->

This page lists every setting of the core and of the features.

Every setting can be given as a flag, as an environment variable, or in a YAML file (` +
		"`--config FILE` or `CQRSFLOW_CONFIG`" + `).
Flags take precedence over the environment, the environment over the file, and the file over the default. An unknown key in
the file, an unknown variable that starts with ` + "`CQRSFLOW_`" +
		` and a value out of bounds are errors, all reported together.
So is an empty value for a setting that has a default.

In the file, the dots in a key are levels:

` + "```yaml" + `
kafka:
  brokers: [kafka-0:9092, kafka-1:9092]
postgres:
  url_file: /run/secrets/postgres-url
` + "```" + `

In flags and variables, lists are separated by commas. Durations look like ` +
		"`500ms`, `10s` or `24h`, sizes like `512KiB` or `4MiB`" + `.
A secret can be read from a file: append ` + "`_file` to its key, `_FILE` to its variable, or `-file` to its flag" +
		`. Line breaks at
the end of a secret are ignored, wherever it comes from. Secrets are never printed.
In Go, ` + "`cqrsflow.Config`" + ` and the ` + "`Config`" +
		` of each feature have typed fields for these settings. A field that is not zero
takes precedence over everything else. A feature's settings exist only in programs that have its part.

A command takes the flags of the settings that it uses; ` + "`cqrsflow COMMAND --help`" + ` and the
[command line reference](cli.md) list them.
`)
	for _, g := range documentedSchema().Sections {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n", g.Title, docpage.Markdown(g.About))
		b.WriteString("| Key | Flag | Variable | Default | Description |\n|---|---|---|---|---|\n")
		for _, d := range documentedSchema().Settings {
			if d.Group != g.Name {
				continue
			}

			flag := d.Flag
			if flag == "" {
				flag = d.FileFlag()
			}

			fmt.Fprintf(&b, "| `%s` | `--%s` | `%s` | %s | %s |\n", d.Key, flag, d.Env, defaultsOf(d), notesOf(d))
		}
	}

	return b.String()
}

func defaultsOf(s config.Setting) string {
	var defaults []string
	if s.Default != "" {
		defaults = append(defaults, "`"+s.Default+"`")
	}
	if s.Dev != "" {
		defaults = append(defaults, "in dev `"+s.Dev+"`")
	}

	return strings.Join(defaults, ", ")
}

func notesOf(s config.Setting) string {
	out := []string{docpage.Markdown(s.Help)}
	if s.OneOf != nil {
		out = append(out, "One of `"+strings.Join(s.OneOf, "`, `")+"`.")
	}

	if b := s.Bounds(); b != "" {
		out = append(out, strings.ToUpper(b[1:2])+b[2:]+".")
	}

	var roles []string
	for _, r := range documentedSchema().Roles {
		if slices.Contains(r.RequiredKeys, s.Key) {
			roles = append(roles, r.Name)
		}
	}

	if roles != nil {
		out = append(out, "Needed by `"+strings.Join(roles, "`, `")+"`.")
	}
	if s.Secret {
		out = append(out, "Secret.")
	}

	return strings.Join(out, " ")
}

// documentedSchema returns the settings of all features, including those that cmd/cqrsflow does not have.
var documentedSchema = sync.OnceValue(func() *config.Schema {
	p, err := program.New(append(allParts(), personaldata.Part(), registry.Part())...)
	if err != nil {
		panic(err) // the parts are compiled in
	}

	return p.Schema
})
