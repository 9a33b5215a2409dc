package codecheck

import (
	"errors"
	"go/ast"
	"go/build"
	"go/doc"
	"go/doc/comment"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const modulePath = "github.com/cqrsflow/cqrsflow"

// supportedDirs returns the directories of the supported packages, except for the generated ones.
func supportedDirs(t *testing.T) (dirs []string) {
	t.Helper()
	const libraries = `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`
	for _, pkg := range list(t, "-find", "-f", libraries, "./...") {
		if IsSupported(pkg) && !strings.Contains(pkg, "/schemas/cqrsflow/") {
			dirs = append(dirs, path.Join(".", strings.TrimPrefix(pkg, modulePath)))
		}
	}

	return dirs
}

// An application has a use for every exported name: a guide or an example shows it, or shows a name that needs it.
func TestSupportedNames(t *testing.T) {
	t.Chdir(root)
	shown := guidesAndExamples(t)
	packages, walker := newWalker(t)

	var names []types.Object
	for _, importPath := range walker.supported {
		pkg, err := packages.Import(importPath)
		require.NoError(t, err)
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				names = append(names, pkg.Scope().Lookup(name))
			}
		}
	}

	qualified := func(name types.Object) string { return name.Pkg().Name() + "." + name.Name() }
	for _, name := range names {
		if shown[qualified(name)] {
			walker.walk(qualified(name), name.Type())
		}
	}

	for _, name := range names {
		// A type is needed if a shown name refers to it, and so are the constants of that type.
		typ, _ := types.Unalias(name.Type()).(*types.Named)
		_, isVariable := name.(*types.Var)
		isNeeded := typ != nil && !isVariable && walker.seen[typ.Origin()]
		assert.True(t, shown[qualified(name)] || isNeeded, "no guide or example shows %s", qualified(name))
	}
}

// guidesAndExamples returns all qualified names, such as "event.Reject", in the documentation and the examples.
func guidesAndExamples(t *testing.T) map[string]bool {
	t.Helper()
	isSource := regexp.MustCompile(`^(README\.md|docs/(guides|tutorial|concepts|reference|examples)/|examples/)|` +
		`(^|/)example_test\.go$`)
	qualifiedName := regexp.MustCompile(`\b[a-z]+\.[A-Z]\w*`)

	shown := map[string]bool{}
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !isSource.MatchString(name) {
			return err
		}

		text, err := os.ReadFile(name)
		for _, found := range qualifiedName.FindAllString(string(text), -1) {
			shown[found] = true
		}

		return err
	}))
	return shown
}

// docsURL begins the address of a page of the documentation.
const docsURL = "https://" + modulePath + "/blob/main/"

// The documentation of a Go package shows a path as plain text, and an unresolved link with its brackets.
func TestLinksInCommentsWork(t *testing.T) {
	t.Chdir(root)
	unresolved := regexp.MustCompile(`(?:^|\s)\[\*?(?:\w+\.)*[A-Z]\w*\]|\bdocs/[\w/-]+`)
	supported := supportedDirs(t)
	for _, dir := range supported {
		pkg := readDocumentation(t, dir)
		for _, text := range commentsOf(pkg) {
			for _, part := range textsOf(pkg.Parser().Parse(text).Content) {
				switch part := part.(type) {
				case comment.Plain:
					assert.Empty(t, unresolved.FindAllString(string(part), -1), "not a link in package %s", dir)
				case *comment.DocLink:
					assert.NotContains(t, part.ImportPath, "/internal/", "a link in package %s", dir)
				case *comment.Link:
					if page, isOwn := strings.CutPrefix(part.URL, docsURL); isOwn {
						page, _, _ = strings.Cut(page, "#")
						assert.FileExists(t, page, "a link in package %s", dir)
					}
				}
			}
		}
	}
}

func readDocumentation(t *testing.T, dir string) *doc.Package {
	t.Helper()
	found, err := build.ImportDir(dir, 0)
	require.NoError(t, err)

	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, file)
	}

	pkg, err := doc.NewFromFiles(positions, files, path.Join(modulePath, dir))
	require.NoError(t, err)
	return pkg
}

// commentsOf returns the comments of a package and of its exported declarations.
func commentsOf(pkg *doc.Package) []string {
	comments := []string{pkg.Doc}
	values := slices.Concat(pkg.Consts, pkg.Vars)
	functions := pkg.Funcs
	for _, typ := range pkg.Types {
		comments = append(comments, typ.Doc)
		values = slices.Concat(values, typ.Consts, typ.Vars)
		functions = slices.Concat(functions, typ.Funcs, typ.Methods)
	}

	for _, value := range values {
		comments = append(comments, value.Doc)
	}

	for _, function := range functions {
		comments = append(comments, function.Doc)
	}

	return comments
}

// textsOf returns the pieces of all paragraphs.
func textsOf(blocks []comment.Block) (texts []comment.Text) {
	for _, block := range blocks {
		switch block := block.(type) {
		case *comment.Paragraph:
			texts = append(texts, block.Text...)
		case *comment.List:
			for _, item := range block.Items {
				texts = append(texts, textsOf(item.Content)...)
			}
		}
	}

	return texts
}

func TestSupportedPackagesAreDocumented(t *testing.T) {
	t.Chdir(root)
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
	t.Chdir(root)
	packages, walker := newWalker(t)
	for _, importPath := range walker.supported {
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

func newWalker(t *testing.T) (*sourceImporter, apiWalker) {
	walker := apiWalker{t: t, seen: map[*types.Named]bool{}}
	for _, dir := range supportedDirs(t) {
		walker.supported = append(walker.supported, path.Join(modulePath, dir))
	}

	return sources, walker
}

// sources is shared, so that each package is type-checked only once. The tests that use it do not run in parallel.
var sources = &sourceImporter{files: token.NewFileSet(), loaded: map[string]*types.Package{}}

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
	if importPath == "iter" || importPath == "sync/atomic" { // their type arguments can be types of this module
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
