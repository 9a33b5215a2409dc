package codecheck

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

var (
	fenced = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	link   = regexp.MustCompile(`\]\(([^():\s]+)\)`) // without a colon: in this repository
	// pageReference matches the path of a page from the root of the repository, alone or in an address, and its anchor.
	pageReference = regexp.MustCompile(
		`(?:` + regexp.QuoteMeta(docsURL) + `([\w/-]+\.md)|\b(docs/[\w/-]+\.md))(?:#([\w-]+))?`)
)

// Every link in the documentation leads to a file, and to a heading that the file has.
func TestLinks(t *testing.T) {
	t.Chdir(root)
	checked := 0
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && d.Name()[0] == '.':
			return fs.SkipDir
		case path == "dist": // generated and downloaded files
			return fs.SkipDir
		case d.Name() == "README.head.md": // checked as a part of the chart's README
			return nil
		case filepath.Ext(path) != ".md":
			return nil
		}

		for _, m := range link.FindAllStringSubmatch(prose(t, path), -1) {
			checked++
			file, anchor, _ := strings.Cut(m[1], "#")
			target := filepath.Join(filepath.Dir(path), file)
			if file == "" {
				target = path
			}

			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
			} else if anchor != "" && !docpage.HasAnchor(prose(t, target), anchor) {
				t.Errorf("%s links to %s, which is no heading", path, m[1])
			}
		}

		return nil
	})
	if err != nil || checked == 0 {
		t.Errorf("%d links, %v", checked, err)
	}
}

// Comments, messages, help texts, the chart and the templates of init name only pages and headings that exist.
func TestReferencesToPages(t *testing.T) {
	files := repository(t)
	texts := map[string]string{}
	for _, f := range files {
		texts[f.path] = f.text
	}

	anchors := 0
	for _, f := range files {
		for _, m := range pageReference.FindAllStringSubmatch(f.text, -1) {
			page, exists := texts[cmp.Or(m[1], m[2])]
			switch anchor := m[3]; {
			case !exists:
				t.Errorf("%s refers to %s, which does not exist", f.path, m[0])
			case anchor != "":
				anchors++
				if !docpage.HasAnchor(page, anchor) {
					t.Errorf("%s refers to %s, which is no heading", f.path, m[0])
				}
			}
		}
	}

	if anchors == 0 {
		t.Error("no reference has an anchor")
	}
}

// prose returns a file without its code blocks.
func prose(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return fenced.ReplaceAllString(string(text), "")
}
