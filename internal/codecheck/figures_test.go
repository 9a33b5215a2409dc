package codecheck

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The table of figures is written once, in figuresSource. Other pages copy it between the same markers.
const (
	figuresSource = "docs/performance.md"
	figuresBegin  = "\n<!-- figures -->\n"
	figuresEnd    = "\n<!-- /figures -->\n"
)

func TestFiguresHaveOneSource(t *testing.T) {
	t.Chdir(root)
	want, found := figuresOf(t, figuresSource)
	if !found {
		t.Fatalf("%s has no line %q", figuresSource, strings.TrimSpace(figuresBegin))
	}

	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && entry.Name()[0] == '.':
			return fs.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}

		if got, found := figuresOf(t, path); found && got != want {
			t.Errorf("%s has the figures\n%s\nwant those of %s:\n%s", path, got, figuresSource, want)
		}

		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// figuresOf returns the text between the markers of a file, and whether the file has the markers.
func figuresOf(t *testing.T, path string) (figures string, found bool) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	_, rest, found := strings.Cut(string(text), figuresBegin)
	if !found {
		return "", false
	}

	figures, _, closed := strings.Cut(rest, figuresEnd)
	if !closed {
		t.Fatalf("%s has no line %q after its figures", path, strings.TrimSpace(figuresEnd))
	}

	return strings.TrimSpace(figures), true
}
