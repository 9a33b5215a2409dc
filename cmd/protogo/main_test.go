package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func module(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	all := fstest.MapFS{"go.mod": {Data: []byte("module example.com/m\n")}}
	for name, text := range files {
		all[name] = &fstest.MapFile{Data: []byte("syntax = \"proto3\";\n" + text)}
	}

	if err := os.CopyFS(dir, all); err != nil {
		t.Fatal(err)
	}

	return dir
}

func TestImportsNeedNoFiles(t *testing.T) {
	dir := module(t, map[string]string{
		"a/v1/a.proto": `package acme.a.v1;
			import "buf/validate/validate.proto";
			import "cqrsflow/type/v1/money.proto";
			import "cqrsflow/v1/options.proto";
			import "google/protobuf/timestamp.proto";
			import "b/b.proto";
			// A is commented.
			message A { string name = 1 [(buf.validate.field).string.pattern = "only-this"]; cqrsflow.type.v1.Money price = 2; google.protobuf.Timestamp at = 3; b.B b = 4; }`,
		"b/b.proto":       "package b; message B {}",
		"vendor/c.proto":  "not a schema",
		".hidden/d.proto": "not a schema",
	})
	if err := run(filepath.Join(dir, "a")); err != nil {
		t.Fatal(err)
	}

	code, err := os.ReadFile(filepath.Join(dir, "a/v1/a.pb.go"))
	for _, want := range []string{
		"package av1\n", "// A is commented.", "only-this", `"example.com/m/b"`,
		"*v1.Money",
	} {
		if !strings.Contains(string(code), want) {
			t.Errorf("the code lacks %q: %v", want, err)
		}
	}
}

func TestMistakeIsNamedAndNothingWritten(t *testing.T) {
	dir := module(t, map[string]string{
		"a.proto": "package a; message A {}",
		"b.proto": "package a;\nmessage B { strin s = 1; }",
	})
	if err := run(dir); err == nil || !strings.Contains(err.Error(), "b.proto:3:13") {
		t.Errorf("the error is %v", err)
	}

	if written, _ := filepath.Glob(filepath.Join(dir, "*.go")); len(written) > 0 {
		t.Errorf("it wrote %v", written)
	}
}

// goList returns the words that `go list` prints in the root of the repository.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...)
	cmd.Dir = "../.."
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %v: %v", args, err)
	}

	return strings.Fields(string(output))
}

func TestRequirementsCoverAllPublicPackages(t *testing.T) {
	// Only tests import packages such as cqrsflowtest, and `go generate` does not load tests.
	notImported := regexp.MustCompile(`/(internal|cmd|docs|examples|integration|tools|\w+test)(/|$)`)
	public := slices.DeleteFunc(goList(t, "./..."), notImported.MatchString)

	listModules := []string{"-deps", "-tags=requirements", "-f={{with .Module}}{{.Path}}{{end}}"}
	kept := goList(t, slices.Concat(listModules, []string{"./cmd/protogo"})...)
	needed := goList(t, slices.Concat(listModules, public)...)
	slices.Sort(needed)
	for _, module := range slices.Compact(needed) {
		if !slices.Contains(kept, module) {
			t.Errorf("requirements.go must import the package of cqrsflow that needs %s", module)
		}
	}
}
