//go:build integration || full

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Operators copy commands from the runbook, so each must be valid. Every page with commands must show how to run them
// in a pod.
func TestRunbookCommands(t *testing.T) {
	pages, err := filepath.Glob("../docs/runbook/*.md")
	if err != nil || len(pages) < 9 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}

	mentioned := regexp.MustCompile("(?m)(?:^|`|-- )cqrsflow ([a-z][^`#>\n]*)")
	for _, page := range pages {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}

		found := mentioned.FindAllStringSubmatch(string(b), -1)
		for _, m := range found {
			parses(t, page, m[1])
		}

		if len(found) > 0 && !strings.Contains(string(b), "kubectl exec ") {
			t.Errorf("%s has no command that runs in a pod", filepath.Base(page))
		}
	}
}

// People copy commands from every page. Their flags and variables exist.
func TestDocumentedFlags(t *testing.T) {
	settings := map[string]bool{}
	for _, ofTests := range []string{"EVENTS", "SEED", "PLAN", "SHRINK"} {
		settings["CQRSFLOW_"+ofTests] = true
	}

	for _, d := range documentedProgram().Schema.Settings {
		settings[d.Env], settings[d.FileEnv()] = true, true
	}

	block := regexp.MustCompile("(?ms)^ *```(?:sh|console)\n(.*?)^ *```")
	quoted := regexp.MustCompile(`"[^"\n]*"|'[^'\n]*'`)
	command := regexp.MustCompile(`(?m)^ *(?:\$ |go run \./cmd/|.* -- /?)?cqrsflow ([a-z][^#&>…\n]*)`)
	timeVariable := regexp.MustCompile(`--time \$\w+`)
	variable := regexp.MustCompile(`(CQRSFLOW_\w+)=`)
	commands, variables := 0, 0
	for _, pattern := range []string{"../README.md", "../docs/*.md", "../docs/*/*.md"} {
		pages, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}

		for _, page := range pages {
			b, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}

			for _, m := range block.FindAllStringSubmatch(string(b), -1) {
				for _, v := range variable.FindAllStringSubmatch(m[1], -1) {
					variables++
					if !settings[v[1]] {
						t.Errorf("%s: there is no %s", page, v[1])
					}
				}

				for _, c := range command.FindAllStringSubmatch(
					quoted.ReplaceAllString(strings.ReplaceAll(m[1], "\\\n", " "), "x"), -1) {
					commands++
					if !strings.HasPrefix(c[1], "init") { // only cmd/cqrsflow has init
						parses(t, page, timeVariable.ReplaceAllString(c[1], "--time 2026-01-31"))
					}
				}
			}
		}
	}

	if commands < 50 || variables < 10 {
		t.Errorf("only %d commands and %d variables were found", commands, variables)
	}
}
