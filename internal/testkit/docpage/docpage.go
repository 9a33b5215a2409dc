// Package docpage helps the tests that read pages of the manual, or generate them from the code.
package docpage

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Check fails the test if the page at path does not have the wanted text. With update, it writes the page instead.
// command is the command that updates the page.
func Check(t *testing.T, path, want string, update bool, command string) {
	t.Helper()
	if update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	if string(got) != want {
		t.Errorf("%s is out of date: run %s", path, command)
	}
}

var (
	quoted = regexp.MustCompile(`(^|[\s(])'([^']+)'`)
	flag   = regexp.MustCompile(`(^|\s)(--[a-z-]+)`)
	page   = regexp.MustCompile(`\bdocs/([\w/-]+\.md)(#[\w-]+)?`)

	escaper = strings.NewReplacer("<", "&lt;", "|", `\|`, "*", `\*`, "__", `\_\_`)
)

// Markdown converts a help text, which is written for a terminal, for a page in docs/reference. Commands in quotes and
// flags become code, and the paths of other pages become links. The result can be a cell of a table.
func Markdown(help string) string {
	text := escaper.Replace(help)
	text = quoted.ReplaceAllString(text, "$1`$2`")

	// The parts with an odd index are code already.
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = flag.ReplaceAllString(parts[i], "$1`$2`")
	}

	return page.ReplaceAllString(strings.Join(parts, "`"), "[$1](../$1$2)")
}
