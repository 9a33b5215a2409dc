//go:build integration || full

package release_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// items contains the settings, the flags, the metrics or the values of a release, by name. Each item has a list of
// statements, such as "has the default 5s", which must remain true. Items and statements may be added.
type items map[string][]string

func (i items) state(name, format string, args ...any) {
	i[name] = append(i[name], fmt.Sprintf(format, args...))
}

func compareItems(parse func(t *testing.T, document string) items) comparison {
	return func(t *testing.T, before, after string) (found breakages) {
		old := parse(t, before)
		current := parse(t, after)
		require.NotEmpty(t, old, "the release's document was not understood")

		for _, name := range slices.Sorted(maps.Keys(old)) {
			if current[name] == nil {
				found.add(name, "removed")
				continue
			}

			for _, statement := range old[name] {
				if !slices.Contains(current[name], statement) {
					found.add(name, "it is no longer true that it %s", statement)
				}
			}
		}

		return found
	}
}

var (
	codeSpan = regexp.MustCompile("`([^`]*)`")
	choices  = regexp.MustCompile("One of (`[^`]*`(, )?)+")
	bounds   = regexp.MustCompile(`\b(From \S+ to|At least|At most) \S+\.`)
)

// codeIn returns the contents of the code spans in Markdown.
func codeIn(markdown string) (spans []string) {
	for _, match := range codeSpan.FindAllStringSubmatch(markdown, -1) {
		spans = append(spans, match[1])
	}

	return spans
}

// rowOf returns the cells of a table's row whose first cell is a name. It returns nil for any other line.
func rowOf(line string) []string {
	if !strings.HasPrefix(line, "| `") {
		return nil
	}

	return strings.Split(strings.TrimPrefix(line, "| "), " | ")
}

func settingsIn(_ *testing.T, reference string) items {
	settings := items{}
	section := ""
	for line := range strings.Lines(reference) {
		if title, isHeading := strings.CutPrefix(line, "## "); isHeading {
			section = strings.TrimSpace(title)
		}

		row := rowOf(line)
		if row == nil {
			continue
		}

		key := codeIn(row[0])[0]
		settings.state(key, "is accepted by the commands that take the section %s", section)
		settings.state(key, "has the flag %s", row[1])
		settings.state(key, "has the variable %s", row[2])
		settings.state(key, "has the default %q", row[3])
		settings.state(key, "has the bounds %q", bounds.FindString(row[4]))
		for _, value := range codeIn(choices.FindString(row[4])) {
			settings.state(key, "accepts %s", value)
		}
	}

	return settings
}

func metricsIn(_ *testing.T, reference string) items {
	metrics := items{}
	for line := range strings.Lines(reference) {
		if !strings.HasPrefix(line, "| `cqrsflow_") {
			continue
		}

		row := rowOf(line)
		name := codeIn(row[0])[0]
		metrics.state(name, "is a %s", row[1])
		for _, label := range codeIn(row[3]) {
			metrics.state(name, "has the label %s", label)
		}
	}

	return metrics
}

var (
	usageLine    = regexp.MustCompile(`^cqrsflow ([a-z -]*[a-z])(.*) \[flags\]$`)
	flagLine     = regexp.MustCompile("^- `(-\\w, )?(--[\\w-]+)( .*?)?`: (.*)")
	argument     = regexp.MustCompile(`\[?<[\w-]+>`)
	defaultValue = regexp.MustCompile("Default: `[^`]*`")
	linkText     = regexp.MustCompile(`\[([^]]+)\]\(`)
)

// commandsIn returns the commands, such as "jobs list", and their flags, such as "jobs list --all".
func commandsIn(_ *testing.T, reference string) items {
	commands := items{}
	required := map[string][]string{}
	command := ""
	for line := range strings.SplitSeq(reference, "\n") {
		if usage := usageLine.FindStringSubmatch(line); usage != nil {
			command = usage[1]
			required[command] = nil
			for i, arg := range argument.FindAllString(usage[2], -1) {
				commands.state(command, "accepts %d arguments", i+1)
				if arg[0] != '[' {
					required[command] = append(required[command], "an argument")
				}
			}

			if strings.Contains(usage[2], "[--json]") {
				commands.state(command+" --json", "takes no value")
			}
		}

		if flag := flagLine.FindStringSubmatch(line); flag != nil {
			name := command + " " + flag[2]
			commands.state(name, "takes a value: %t", flag[3] != "")
			commands.state(name, "has the default %q", codeIn(defaultValue.FindString(flag[4])))
			if flag[1] != "" {
				commands.state(name, "has the short form %s", flag[1][:2])
			}
			if strings.Contains(flag[4], "Required.") {
				required[command] = append(required[command], flag[2])
			}
		}

		if strings.HasPrefix(line, "Settings: ") {
			for _, section := range linkText.FindAllStringSubmatch(line, -1) {
				commands.state(command, "takes the settings of the section %s", section[1])
			}
		}
	}

	for command, inputs := range required {
		commands.state(command, "requires exactly %q", inputs)
	}

	return commands
}

// valuesIn returns the values of a chart, with their defaults.
func valuesIn(t *testing.T, file string) items {
	var document yaml.Node
	require.NoError(t, yaml.Unmarshal([]byte(file), &document))

	values := items{}
	var visit func(path string, node *yaml.Node)
	visit = func(path string, node *yaml.Node) {
		if node.Kind == yaml.MappingNode {
			values.state(path, "is a map")
			for pair := range slices.Chunk(node.Content, 2) {
				visit(join(path, pair[0].Value), pair[1])
			}

			return
		}

		// JSON has neither the comments nor the style of the file.
		var value any
		require.NoError(t, node.Decode(&value))
		text, err := json.Marshal(value)
		require.NoError(t, err)
		values.state(path, "has the default %s", text)
	}

	visit("", document.Content[0])
	return values
}

// join appends a name to a path, which may be empty.
func join(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

// The cases edit the release's documents, so they also show that the parsers understand the real formats.
func TestBreaksOfItemsAreFound(t *testing.T) {
	t.Parallel()
	type edit struct{ old, replacement, broken string }
	for path, test := range map[string]struct {
		parse func(*testing.T, string) items
		edits []edit
	}{
		"docs/reference/configuration.md": {settingsIn, []edit{
			{"| `log.level` |", "| `log.threshold` |", "log.level"},
			{"`--log-level`", "`--level`", "log.level"},
			{"`CQRSFLOW_LOG_LEVEL`", "`CQRSFLOW_LEVEL`", "log.level"},
			{"| `1MiB` | Maximum size of a request", "| `2MiB` | Maximum size of a request", "http.max_body"},
			{"From 1KiB to 64MiB", "From 1KiB to 2MiB", "http.max_body"},
			{"One of `debug`, ", "One of ", "log.level"},
			{"One of `debug`, ", "One of `trace`, `debug`, ", ""},
			{"Lowest level of messages", "Minimum level of messages", ""},
		}},
		"docs/reference/cli.md": {commandsIn, []edit{
			{"cqrsflow logout [flags]", "cqrsflow signout [flags]", "logout"},
			{"cqrsflow logout [flags]", "cqrsflow logout <user> [flags]", "logout"},
			{"cqrsflow logout [flags]", "cqrsflow logout [<user>] [--json] [flags]", ""},
			{"cqrsflow version [--json]", "cqrsflow version", "version --json"},
			{"- `--no-topics`", "- `--skip-topics`", "migrate --no-topics"},
			{"- `--no-topics`", "- `--target NAME`: Required.\n- `--no-topics`", "migrate"},
			{"- `-f, --follow`", "- `--follow`", "outbound read --follow"},
			{"Default: `-1`", "Default: `0`", "publish --expected-version"},
			{"Settings: [General](configuration.md#general), ", "Settings: ", "dev"},
		}},
		"docs/reference/metrics.md": {metricsIn, []edit{
			{"| `cqrsflow_ready` |", "| `cqrsflow_up` |", "cqrsflow_ready"},
			{"`cqrsflow_ready` | gauge", "`cqrsflow_ready` | counter", "cqrsflow_ready"},
			{"0 or 1 | `part` |", "0 or 1 | `check` |", "cqrsflow_ready"},
			{"0 or 1 | `part` |", "0 or 1 | `part`, `role` |", ""},
		}},
		"helm/cqrsflow/values.yaml": {valuesIn, []edit{
			{"pullPolicy:", "policy:", "image.pullPolicy"},
			{"pullPolicy: IfNotPresent", "pullPolicy: Always", "image.pullPolicy"},
			{"pullPolicy: IfNotPresent", "registry: ''\n  pullPolicy: 'IfNotPresent'", ""},
		}},
	} {
		document := releaseSource(t).read(t, path)
		for _, e := range test.edits {
			require.Contains(t, document, e.old, path)
			found := compareItems(test.parse)(t, document, strings.Replace(document, e.old, e.replacement, 1))
			assert.Equal(t, e.broken, strings.Join(found.names(), ", "), "%s with %s", path, e.replacement)
		}
	}
}
