//go:build integration || full

package release_test

import (
	"go/types"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/cqrsflow/cqrsflow/internal/codecheck"
)

// decoration matches what apidiff adds to a name, as in "(*Client[S]).Do" and "Reader, method set of *Store".
var decoration = regexp.MustCompile(`[(*)]|\[.*\]|,.*`)

// compareGoAPIs names a break like "query.Spec.Name", or by the path of a package that is gone.
func compareGoAPIs(t *testing.T, before, after source) (found breakages) {
	old := supportedPackages(t, before)
	current := supportedPackages(t, after)
	for _, path := range slices.Sorted(maps.Keys(old)) {
		if current[path] == nil {
			found.add(path, "the package was removed")
			continue
		}

		for _, change := range apidiff.Changes(old[path], current[path]).Changes {
			if !change.Compatible {
				name, description, _ := strings.Cut(change.Message, ": ")
				found.add(old[path].Name()+"."+decoration.ReplaceAllString(name, ""), "%s", description)
			}
		}
	}

	return found
}

func supportedPackages(t *testing.T, s source) map[string]*types.Package {
	t.Helper()
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	paths := strings.Fields(run(t, string(s), nil, "go", "list", "-find", "-f", libraries, "./..."))
	paths = slices.DeleteFunc(paths, func(path string) bool { return !codecheck.IsSupported(path) })
	require.Contains(t, paths, modulePath)

	config := &packages.Config{Context: t.Context(), Dir: string(s), Mode: packages.NeedName | packages.NeedTypes}
	loaded, err := packages.Load(config, paths...)
	require.NoError(t, err)

	byPath := map[string]*types.Package{}
	for _, pkg := range loaded {
		require.Empty(t, pkg.Errors)
		byPath[pkg.PkgPath] = pkg.Types
	}

	return byPath
}

func TestBreaksOfTheGoAPIAreFound(t *testing.T) {
	t.Parallel()
	module := func(code string, others ...string) source {
		files := fstest.MapFS{
			"go.mod": {Data: []byte("module " + modulePath + "\ngo 1.27\n")},
			"a.go":   {Data: []byte("package cqrsflow\n" + code)},
		}
		for _, dir := range others {
			files[dir+"/a.go"] = &fstest.MapFile{Data: []byte("package a")}
		}

		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, files))
		return source(dir)
	}

	before := module("func Old() {}; type Spec struct{ Name string }; type App struct{}; func (*App) Run(int) {}",
		"query", "internal/readmodel/reads", "query/server")
	after := module("func New() {}; type Spec struct{ Title string }; type App struct{}; func (*App) Run(string) {}")

	want := []string{"cqrsflow.App.Run", "cqrsflow.Old", "cqrsflow.Spec.Name", modulePath + "/query"}
	assert.Equal(t, want, compareGoAPIs(t, before, after).names())
}
