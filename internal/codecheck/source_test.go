package codecheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"sync"
	"testing"
)

// root is the root of the repository, relative to the directory in which the tests begin.
const root = "../.."

// file is a file of the repository.
type file struct {
	path   string // relative to the root, with slashes
	text   string
	syntax *ast.File // nil unless it is a Go file
}

// handwrittenGo reports whether the file is Go code that no tool has generated.
func (f file) handwrittenGo() bool {
	return f.syntax != nil && !ast.IsGenerated(f.syntax)
}

var positions = token.NewFileSet()

// ignoredFolders are not part of the source.
var ignoredFolders = map[string]bool{".git": true, ".cqrsflow": true, "dist": true, "node_modules": true}

var readRepository = sync.OnceValues(func() ([]file, error) {
	source := os.DirFS(root)

	var files []file
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && ignoredFolders[entry.Name()] {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() {
			return nil
		}

		text, err := fs.ReadFile(source, name)
		if err != nil {
			return err
		}

		f, err := parse(name, string(text))
		files = append(files, f)
		return err
	})

	return files, err
})

func parse(name, text string) (file, error) {
	if path.Ext(name) != ".go" {
		return file{path: name, text: text}, nil
	}

	syntax, err := parser.ParseFile(positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
	return file{path: name, text: text, syntax: syntax}, err
}

func repository(t *testing.T) []file {
	t.Helper()

	files, err := readRepository()
	if err != nil {
		t.Fatal(err)
	}

	return files
}

func mustParse(t *testing.T, name, text string) file {
	t.Helper()

	f, err := parse(name, text)
	if err != nil {
		t.Fatal(err)
	}

	return f
}
