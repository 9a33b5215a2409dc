package codecheck

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	fenced  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	link    = regexp.MustCompile(`\]\(([^():\s]+)\)`) // without a colon: in this repository
	heading = regexp.MustCompile(`(?m)^#+ (.*)`)
	unnamed = regexp.MustCompile(`[^\pL\pN _-]`)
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
			} else if anchor != "" && !hasAnchor(prose(t, target), anchor) {
				t.Errorf("%s links to %s, which is no heading", path, m[1])
			}
		}

		return nil
	})
	if err != nil || checked == 0 {
		t.Errorf("%d links, %v", checked, err)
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

// hasAnchor reports whether a text has a heading to which GitHub gives that anchor.
func hasAnchor(text, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		if strings.ReplaceAll(unnamed.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}

	return false
}
