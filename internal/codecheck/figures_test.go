package codecheck

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	figuresSource  = "docs/performance.md"
	figuresBegin   = "\n<!-- figures -->\n"
	headlinesBegin = "\n<!-- figures: headlines -->\n"
	figuresEnd     = "\n<!-- /figures -->\n"
)

// The table of figures stands once, in figuresSource. The README repeats only some of its rows, as headlines.
func TestFiguresHaveOneSource(t *testing.T) {
	var table, headlines []string
	for _, f := range repository(t) {
		switch {
		case f.path == figuresSource:
			table = rowsAfter(t, f, figuresBegin)
		case path.Ext(f.path) == ".md" && strings.Contains(f.text, figuresBegin):
			t.Errorf("%s repeats the whole table of %s", f.path, figuresSource)
		case f.path == "README.md":
			headlines = rowsAfter(t, f, headlinesBegin)
		}
	}

	assert.Subset(t, table, headlines)
	assert.Less(t, len(headlines), len(table), "the README has all rows")
}

// rowsAfter returns the lines of a file between a marker and figuresEnd.
func rowsAfter(t *testing.T, f file, marker string) []string {
	t.Helper()
	_, rest, found := strings.Cut(f.text, marker)
	require.True(t, found, "%s has no line %q", f.path, strings.TrimSpace(marker))

	rows, _, closed := strings.Cut(rest, figuresEnd)
	require.True(t, closed, "%s has no line %q after its figures", f.path, strings.TrimSpace(figuresEnd))
	return strings.Split(strings.TrimSpace(rows), "\n")
}
