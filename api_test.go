package cqrsflow

import (
	"errors"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const modulePath = "github.com/cqrsflow/cqrsflow"

// supportedDirs returns the directories of the Go packages that docs/reference/compatibility.md lists as supported.
func supportedDirs(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile("docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}

	row := regexp.MustCompile(`(?m)^\| \*\*Go packages\*\*.*`).Find(text)
	if row == nil {
		t.Fatal("docs/reference/compatibility.md has no table row for Go packages")
	}

	dirs := []string{"."}
	for _, match := range regexp.MustCompile("`([a-z/]+)`").FindAllStringSubmatch(string(row), -1) {
		dirs = append(dirs, match[1])
	}

	return dirs
}

func TestSupportedPackagesAreDocumented(t *testing.T) {
	overview := regexp.MustCompile(`(?m)^// Package \w+ `)
	example := regexp.MustCompile(`(?m)^func Example`)
	for _, dir := range supportedDirs(t) {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}

		var source []byte
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}

			source = append(source, text...)
		}

		if !overview.Match(source) {
			t.Errorf("package %s has no package comment", dir)
		}
		if !example.Match(source) {
			t.Errorf("package %s has no Example", dir)
		}
	}
}

// An internal or engine type in a supported API would become supported itself, and could no longer change.
func TestSupportedPackagesExposeNoEngineTypes(t *testing.T) {
	var supported []string
	for _, dir := range supportedDirs(t) {
		supported = append(supported, path.Join(modulePath, dir))
	}

	packages := &sourceImporter{files: token.NewFileSet(), loaded: map[string]*types.Package{}}
	walker := apiWalker{t: t, supported: supported, seen: map[*types.Named]bool{}}
	for _, importPath := range supported {
		pkg, err := packages.Import(importPath)
		if err != nil {
			t.Fatal(err)
		}

		for _, name := range pkg.Scope().Names() {
			qualified := pkg.Name() + "." + name
			if token.IsExported(name) {
				walker.walk(qualified, pkg.Scope().Lookup(name).Type())
			}
		}
	}
}

// sourceImporter type-checks the declarations of this module's packages. It skips other modules, because they cannot
// refer to this module and would take minutes to compile. Their types become invalid types, which apiWalker ignores.
type sourceImporter struct {
	files  *token.FileSet
	loaded map[string]*types.Package
}

func (s *sourceImporter) Import(importPath string) (*types.Package, error) {
	if pkg := s.loaded[importPath]; pkg != nil {
		return pkg, nil
	}

	pkg, err := s.load(importPath)
	s.loaded[importPath] = pkg
	return pkg, err
}

func (s *sourceImporter) load(importPath string) (*types.Package, error) {
	if importPath == "iter" { // the type arguments of an iterator can be types of this module
		return importer.Default().Import(importPath)
	}

	dir, inModule := strings.CutPrefix(importPath, modulePath)
	if !inModule {
		return nil, errors.ErrUnsupported
	}

	found, err := build.ImportDir("."+dir, 0)
	if err != nil {
		return nil, err
	}

	var files []*ast.File
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(s.files, filepath.Join(found.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}

		files = append(files, file)
	}

	checker := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := checker.Check(importPath, s.files, files, nil) // the skipped imports cause errors
	return pkg, nil
}

// apiWalker visits all types that an application can reach, and reports those of unsupported packages of this module.
type apiWalker struct {
	t         *testing.T
	supported []string
	seen      map[*types.Named]bool
}

// walk visits typ. The argument from names the declaration through which typ is reached.
func (w apiWalker) walk(from string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		w.walkNamed(from, typ)
	case *types.Map:
		w.walk(from, typ.Key())
		w.walk(from, typ.Elem())
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		w.walk(from, typ.Elem())
	case *types.TypeParam:
		w.walk(from, typ.Constraint())
	case *types.Signature:
		for v := range typ.Params().Variables() {
			w.walk(from, v.Type())
		}

		for v := range typ.Results().Variables() {
			w.walk(from, v.Type())
		}
	case *types.Interface:
		w.walkMethods(from, typ)
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() {
				w.walk(from+"."+field.Name(), field.Type())
			} else if field.Embedded() { // only its promoted fields are reachable
				w.walk(from, field.Type().Underlying())
			}
		}
	}
}

func (w apiWalker) walkNamed(from string, typ *types.Named) {
	for argument := range typ.TypeArgs().Types() {
		w.walk(from, argument)
	}

	pkg := typ.Obj().Pkg()
	if pkg == nil || !strings.HasPrefix(pkg.Path(), modulePath) {
		return
	}
	if strings.HasPrefix(pkg.Path(), modulePath+"/schemas/cqrsflow/") { // generated messages are supported
		return
	}

	if !slices.Contains(w.supported, pkg.Path()) {
		w.t.Errorf("%s exposes %s.%s, whose package is not supported", from, pkg.Path(), typ.Obj().Name())
		return
	}

	typ = typ.Origin()
	if w.seen[typ] {
		return
	}

	w.seen[typ] = true

	name := pkg.Name() + "." + typ.Obj().Name()
	w.walk(name, typ.Underlying())
	w.walkMethods(name, types.NewPointer(typ))
}

func (w apiWalker) walkMethods(from string, typ types.Type) {
	for method := range types.NewMethodSet(typ).Methods() {
		if method.Obj().Exported() {
			w.walk(from+"."+method.Obj().Name(), method.Type())
		}
	}
}
