package codecheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// registerSources makes `go test` run these tests again after a change in any package of the module.
var registerSources = sync.OnceValue(func() error { return testprogram.RegisterSources("./...") })

// list returns the distinct lines that `go list` prints.
func list(t *testing.T, args ...string) []string {
	t.Helper()
	require.NoError(t, registerSources())

	out, err := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...).Output()
	if err != nil {
		t.Fatalf("go list %v: %v", args, err)
	}

	return slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
}

// folders returns a regular expression for the packages in folders of this module. It checks that the folders exist,
// because a test would otherwise pass after a folder has moved.
func folders(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		assert.DirExists(t, name)
	}

	return regexp.QuoteMeta(modulePath) + "/(" + strings.Join(names, "|") + ")(/|$)"
}

// A program pays for a feature only if it imports it.
func TestWhatAnImportLinks(t *testing.T) {
	t.Chdir(root)
	optional := folders(t, "auth", "cli", "consumers/connectors", "consumers/elasticsearch", "consumers/replies",
		"consumers/schedule", "examples", "extras", "gateway", "internal/devserver", "variants")
	features := optional + `|kfake|embedded-postgres|/kong|google.golang.org/grpc|go-elasticsearch`
	engines := folders(t, "consumers/internal", "internal/readmodel", "producer/internal/processor", "query/internal")
	for pkg, limit := range map[string]struct {
		modules   int
		forbidden string
	}{
		".":          {70, features},
		"./producer": {25, features + "|" + engines + "|pebble|pgx|cedar"},
	} {
		if modules := list(t, "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}",
			pkg); len(modules) > limit.modules {
			t.Errorf("%s links %d modules, more than %d: %v", pkg, len(modules), limit.modules, modules)
		}

		for _, linked := range list(t, "-deps", pkg) {
			if regexp.MustCompile(limit.forbidden).MatchString(linked) {
				t.Errorf("%s links %s", pkg, linked)
			}
		}
	}
}

// The library of a format is linked only by the programs that import that format.
func TestFormatsLinkOnlyTheirLibrary(t *testing.T) {
	t.Chdir(root)
	libraries := regexp.MustCompile(`^github.com/(twmb/avro|santhosh-tekuri/jsonschema/v6)$`)
	for packages, want := range map[string][]string{
		"./consumers/connectors/registry/avro":       {"github.com/twmb/avro"},
		"./consumers/connectors/registry/jsonschema": {"github.com/santhosh-tekuri/jsonschema/v6"},

		"./consumers/connectors/registry ./consumers/connectors/inbound ./consumers/connectors/outbound " +
			"./cqrsflowtest ./cli ./cmd/cqrsflow": {},
	} {
		linked := list(t, append([]string{"-deps"}, strings.Fields(packages)...)...)
		got := slices.DeleteFunc(linked, func(pkg string) bool { return !libraries.MatchString(pkg) })
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s links other libraries than expected (-want +got):\n%s", packages, diff)
		}
	}
}

// An application links no further module, and no time zone data, because of a feature that it does not import. A change
// to testdata/linked-modules.txt affects every application.
func TestLinkedModules(t *testing.T) {
	t.Chdir(root)
	t.Setenv("GOOS", "linux")
	t.Setenv("GOARCH", "amd64")
	t.Setenv("GOWORK", "off")    // applications do not use this repository's workspace
	t.Setenv("CGO_ENABLED", "1") // the default depends on the machine, and Pebble links another module with cgo
	known, err := os.ReadFile("internal/codecheck/testdata/linked-modules.txt")
	if err != nil {
		t.Fatal(err)
	}

	const format = `{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}` +
		`{{if eq .ImportPath "time/tzdata"}}{{.ImportPath}}{{end}}`
	got := list(t, "-deps", "-f", format, ".", "./cli", "./cqrsflowtest", "./gateway", "./extras/console")
	if diff := cmp.Diff(strings.Fields(string(known)), got); diff != "" {
		t.Errorf("the linked modules differ from testdata/linked-modules.txt (-want +got):\n%s", diff)
	}
}

// The first hour compiles init, the generator, and the project with its tests. None of them may need the dependencies
// that take longest to compile and that only optional features use.
func TestFirstBuildStaysSmall(t *testing.T) {
	t.Chdir(root)
	roots := []string{"./cmd/cqrsflow/init", "./cmd/protogo"}
	imported := regexp.MustCompile(`"(` + regexp.QuoteMeta(modulePath) + `[\w/]*)"`)
	for _, pattern := range []string{"*.go.tmpl", "*/*.go.tmpl"} {
		templates, err := filepath.Glob("cmd/cqrsflow/internal/scaffold/template/" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, templates)

		for _, template := range templates {
			text, err := os.ReadFile(template)
			require.NoError(t, err)
			for _, match := range imported.FindAllStringSubmatch(string(text), -1) {
				roots = append(roots, match[1])
			}
		}
	}

	expensive := regexp.MustCompile(`go-elasticsearch|google.golang.org/grpc|otel/(sdk|exporters)|gonum|testcontainers|` +
		folders(t, "examples", "variants"))
	for _, compiled := range list(t, append([]string{"-deps"}, roots...)...) {
		assert.NotRegexp(t, expensive, compiled)
	}
}

// Pebble imports zstd in C, which takes longer to compile than any other dependency. go.work replaces it.
func TestZstdIsNotCompiledFromC(t *testing.T) {
	t.Chdir(root)
	t.Setenv("CGO_ENABLED", "1")
	assert.Empty(t, list(t, "-f", `{{join .CFiles " "}}`, "github.com/DataDog/zstd"))
}
