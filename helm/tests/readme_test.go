package cqrsflow_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"helm.sh/helm/v4/pkg/strvals"
)

var update = flag.Bool("update", false, "write README.md from values.yaml")

const readme = chartDir + "/README.md"

// The README is generated from the values and their comments.
func TestReadme(t *testing.T) {
	want := renderReadme(t)
	if *update {
		if err := os.WriteFile(readme, want, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	got, err := os.ReadFile(readme)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("README.md does not match values.yaml: run go -C helm/tests test -run TestReadme -update")
	}
}

// The documented install command and the values in docs/guides/kubernetes.md are valid, and the text creates every
// Secret that they name.
func TestInstallAsDocumented(t *testing.T) {
	for file, values := range map[string]func(string) map[string]any{
		chartDir + "/files/README.head.md": func(text string) map[string]any {
			out := map[string]any{}
			for _, m := range regexp.MustCompile(`--set (?:'([^']+)'|([^\s\x60]+))`).FindAllStringSubmatch(text, -1) {
				if err := strvals.ParseInto(m[1]+m[2], out); err != nil {
					t.Errorf("%s: %v", m[0], err)
				}
			}

			return out
		},
		"../../docs/guides/kubernetes.md": func(text string) (out map[string]any) {
			m := regexp.MustCompile("(?s)`mine.yaml` has:\n\n *```yaml\n(.*?) *```").FindStringSubmatch(text)
			if m == nil {
				t.Fatal("there is no mine.yaml")
			}

			if err := yaml.Unmarshal([]byte(m[1]), &out); err != nil {
				t.Error(err)
			}

			return out
		},
	} {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		given, err := yaml.Marshal(values(string(b)))
		if err != nil {
			t.Fatal(err)
		}

		if !strings.Contains(string(given), "repository: registry.example/") ||
			!strings.Contains(string(given), "tag: ") {
			t.Errorf("%s installs an image that nodes cannot pull:\n%s", file, given)
		}

		if _, err := texts(t, string(given)); err != nil {
			t.Errorf("%s: %v\n%s", file, err, given)
		}

		for _, m := range regexp.MustCompile(`existingSecret: (\S+)`).FindAllStringSubmatch(string(given), -1) {
			if !strings.Contains(string(b), "kubectl create secret generic "+m[1]+" ") {
				t.Errorf("%s does not create the Secret %s", file, m[1])
			}
		}
	}
}

func renderReadme(t *testing.T) []byte {
	t.Helper()
	head, err := os.ReadFile(chartDir + "/files/README.head.md")
	if err != nil {
		t.Fatal(err)
	}

	b, err := os.ReadFile(chartDir + "/values.yaml")
	if err != nil {
		t.Fatal(err)
	}

	var doc yaml.Node
	if err := yaml.Unmarshal(b, &doc); err != nil {
		t.Fatal(err)
	}

	out := bytes.NewBuffer(head)
	out.WriteString("\n## Values\n\n<!-- Generated from values.yaml: go -C helm/tests test -run TestReadme -update" +
		" -->\n\n| value | default | |\n|---|---|---|\n")
	rows(t, out, "", doc.Content[0])
	return out.Bytes()
}

// rows writes a row for each value with a comment. A mapping whose values have comments gets no row of its own.
func rows(t *testing.T, out *bytes.Buffer, at string, m *yaml.Node) {
	t.Helper()
	for i := 0; i < len(m.Content); i += 2 {
		k, v := m.Content[i], m.Content[i+1]
		path := strings.TrimPrefix(at+"."+k.Value, ".")
		about := strings.Join(strings.Fields(strings.ReplaceAll(k.HeadComment, "#", "")), " ")
		switch {
		case v.Kind == yaml.MappingNode && len(v.Content) > 0 &&
			(about == "" || path == "roles" || v.Content[0].HeadComment != ""):
			rows(t, out, path, v)
		case about == "":
			if !strings.HasPrefix(path, "roles.") {
				t.Errorf("values.yaml: %s has no comment", path)
			}
		default:
			var value any
			if err := v.Decode(&value); err != nil {
				t.Fatal(err)
			}

			def, err := json.Marshal(value)
			if err != nil {
				t.Fatal(err)
			}

			fmt.Fprintf(out, "| `%s` | `%s` | %s |\n", path, def, strings.ReplaceAll(about, "|", "\\|"))
		}
	}
}
