package codecheck

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const pebblePath = "github.com/cockroachdb/pebble/v2"

// A package compiles again each generic type that it can reach from the names that it uses, through fields and the
// signatures of methods, also unexported ones. Pebble's B-trees take seconds each time. So only the packages that work
// with a store may export a name that reaches Pebble. An interface or a function value ends such a path.
func TestPebbleIsCompiledInFewPackages(t *testing.T) {
	t.Chdir(root)
	allowed := []string{
		modulePath + "/producer/internal/processor",
		modulePath + "/producer/internal/processor/internal/store",
	}

	packages := &sourceImporter{files: token.NewFileSet(), loaded: map[string]*types.Package{pebblePath: pebbleStub()}}
	paths := map[string]string{}
	for _, importPath := range list(t, "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...") {
		pkg, err := packages.Import(importPath)
		require.NoError(t, err)
		for _, name := range slices.Backward(pkg.Scope().Names()) {
			if !token.IsExported(name) {
				continue
			}

			if path := pathToPebble(pkg.Scope().Lookup(name).Type()); path != "" {
				paths[importPath] = name + ":" + path
			}
		}
	}

	for _, pkg := range allowed {
		assert.Contains(t, paths, pkg, "the search does not find a known path to Pebble")
		delete(paths, pkg)
	}

	assert.Empty(t, paths, "the importers of these packages compile Pebble's generic types again")
}

// pebbleStub stands in for Pebble, which sourceImporter does not load. It has the types that contain B-trees.
func pebbleStub() *types.Package {
	pkg := types.NewPackage(pebblePath, "pebble")
	for _, name := range []string{"Batch", "DB", "Iterator", "Snapshot"} {
		typeName := types.NewTypeName(token.NoPos, pkg, name, nil)
		types.NewNamed(typeName, types.NewStruct(nil, nil), nil)
		pkg.Scope().Insert(typeName)
	}

	pkg.MarkComplete()
	return pkg
}

// pathToPebble returns the names on the shortest path from a type to a type of Pebble, or "" if there is no path.
func pathToPebble(from types.Type) string {
	paths := map[types.Type]string{from: ""}
	for queue := []types.Type{from}; len(queue) > 0; queue = queue[1:] {
		path := paths[queue[0]]
		if named, ok := queue[0].(*types.Named); ok {
			path += " " + named.Obj().Name()
			if pkg := named.Obj().Pkg(); pkg != nil && pkg.Path() == pebblePath {
				return path
			}
		}

		for next, label := range typesIn(queue[0]) {
			if _, isSeen := paths[next]; !isSeen {
				paths[next] = path + label
				queue = append(queue, next)
			}
		}
	}

	return ""
}

// typesIn returns the types to which a type refers directly, each with the name of its field or method.
func typesIn(typ types.Type) map[types.Type]string {
	found := map[types.Type]string{}
	switch typ := typ.(type) {
	case *types.Alias:
		found[typ.Rhs()] = ""
	case *types.Named:
		for argument := range typ.TypeArgs().Types() {
			found[argument] = ""
		}

		found[typ.Origin().Underlying()] = ""
		for method := range typ.Origin().Methods() {
			found[method.Type()] = "." + method.Name() + "()"
		}
	case *types.Struct:
		for field := range typ.Fields() {
			found[field.Type()] = "." + field.Name()
		}
	case *types.Interface:
		for method := range typ.Methods() {
			found[method.Type()] = "." + method.Name() + "()"
		}
	case *types.Signature:
		found[typ.Params()] = ""
		found[typ.Results()] = ""
	case *types.Tuple:
		for variable := range typ.Variables() {
			found[variable.Type()] = ""
		}
	case *types.Map:
		found[typ.Key()] = ""
		found[typ.Elem()] = ""
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		found[typ.Elem()] = ""
	}

	return found
}

// If a package has internal tests, and its tests import something that imports the package, `go test` compiles all
// packages in between again. To avoid that, make all tests of the package external, or move the tests that need a
// higher package into that package.
func TestFewPackagesAreCompiledTwice(t *testing.T) {
	t.Chdir(root)
	const limit = 20

	// A package that is compiled for a test has the import path "PACKAGE [TESTED.test]".
	const format = `{{if .ForTest}}{{.ForTest}},{{.ImportPath}}{{end}}`
	counts := map[string]int{}
	total := 0
	for _, field := range list(t, "-test", "-deps", "-f", format, "./...") {
		tested, pkg, isPair := strings.Cut(field, ",")
		if isPair && pkg != tested && pkg != tested+"_test" {
			counts[tested]++
			total++
		}
	}

	for _, tested := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("the tests of %s compile %d packages again", tested, counts[tested])
	}

	assert.LessOrEqual(t, total, limit, "packages that are compiled again for the internal tests of another package")
}
