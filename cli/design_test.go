package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each of the eight capabilities in DESIGN.md names tests that exist.
func TestCapabilitiesHaveTests(t *testing.T) {
	text, err := os.ReadFile("../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}

	rows := regexp.MustCompile(`(?m)^\| [1-8]\. .*`).FindAllString(string(text), -1)
	if len(rows) != 8 {
		t.Errorf("DESIGN.md has %d capabilities", len(rows))
	}

	for _, row := range rows {
		checkNamedTests(t, row)
	}
}

// checkNamedTests checks that a row of a table names at least one test, and that all exist.
func checkNamedTests(t *testing.T, row string) {
	t.Helper()
	named := regexp.MustCompile("`([a-z0-9/]+)` `(Test[A-Za-z0-9_]+)`").FindAllStringSubmatch(row, -1)
	if len(named) == 0 || len(named) != strings.Count(row, "`Test") {
		t.Errorf("a row has no test, or one without its package: %s", row)
	}

	for _, n := range named {
		if !declares(t, n[1], n[2]) {
			t.Errorf("there is no %s in %s: %s", n[2], n[1], row)
		}
	}
}

func declares(t *testing.T, pkg, test string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range files {
		source, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(source), "\nfunc "+test+"(t *testing.T)") {
			return true
		}
	}

	return false
}
