//go:build integration || full

package integration_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// block is a block of commands in the documentation.
type block struct{ page, text string }

// listKey returns the key of the block in testdata/commands.txt.
func (b block) listKey() string {
	first, _, _ := strings.Cut(b.text, "\n")
	runes := []rune(first)
	return strings.TrimSpace(string(runes[:min(len(runes), 48)]))
}

var commandBlock = regexp.MustCompile("(?ms)^ *```(?:sh|console)\n(.*?)^ *```")

func documentedCommands(t *testing.T) (all []block) {
	t.Helper()
	pages := []string{"README.md"}
	if err := fs.WalkDir(os.DirFS(".."), "docs", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") {
			pages = append(pages, path)
		}

		return err
	}); err != nil {
		t.Fatal(err)
	}

	for _, page := range append(pages, "helm/cqrsflow/README.md") {
		text, err := os.ReadFile(filepath.Join("..", page))
		if err != nil {
			t.Fatal(err)
		}

		for _, m := range commandBlock.FindAllSubmatch(text, -1) {
			all = append(all, block{page, string(m[1])})
		}
	}

	return all
}

// howTested returns the entry of each block in testdata/commands.txt. The file must list every block, and the tests
// that it names must exist.
func howTested(t *testing.T, blocks []block) map[block]string {
	t.Helper()
	list, err := os.ReadFile("testdata/commands.txt")
	if err != nil {
		t.Fatal(err)
	}

	known := map[string][]string{}
	for line := range strings.Lines(string(list)) {
		if strings.HasPrefix(line, "#") {
			continue
		}

		parts := strings.Split(strings.TrimSpace(line), "\t")
		if len(parts) != 3 {
			t.Fatalf("testdata/commands.txt: %q has no three parts", line)
		}

		key := parts[0] + "\t" + parts[1]
		known[key] = append(known[key], parts[2])
	}

	tests := testNames(t)
	out := map[block]string{}
	for _, b := range blocks {
		key := b.page + "\t" + b.listKey()
		if len(known[key]) == 0 {
			t.Errorf("testdata/commands.txt does not say which test runs this block of %s:\n%s", b.page, b.text)
			continue
		}

		how := known[key][0]
		known[key] = known[key][1:]
		out[b] = how
		if how != "run" && !strings.HasPrefix(how, "not: ") && !tests[how] {
			t.Errorf("testdata/commands.txt: there is no test %s", how)
		}
	}

	for key, rest := range known {
		if len(rest) > 0 {
			t.Errorf("testdata/commands.txt has a block that does not exist any more: %s", key)
		}
	}

	return out
}

func testNames(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	if err := fs.WalkDir(os.DirFS(".."), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}

		text, err := os.ReadFile(filepath.Join("..", path))
		for _, m := range function.FindAllSubmatch(text, -1) {
			names[string(m[1])] = true
		}

		return err
	}); err != nil {
		t.Fatal(err)
	}

	return names
}

// The commands in the documentation work when a reader copies them. The blocks of each page run in order in one shell,
// next to a running `dev`.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	blocks := documentedCommands(t)
	how := howTested(t, blocks)
	if t.Failed() {
		return
	}

	harness.RequirePrograms(t, "bash", "curl", "jq")
	dev := harness.NewDev(t, "--dev-password-file", written(t, "seven lamps over the quay"))
	at := dev.Start(t)
	dir := t.TempDir()
	for name, to := range map[string]string{
		".cqrsflow":    dev.Dir,
		"docs":         "../docs",
		"bin/cqrsflow": harness.Binary(t),
	} {
		to, err := filepath.Abs(to)
		if err == nil {
			err = os.MkdirAll(filepath.Join(dir, "bin"), 0o700)
		}
		if err == nil {
			err = os.Symlink(to, filepath.Join(dir, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	pages := map[string][]block{}
	for _, b := range blocks {
		if how[b] == "run" {
			pages[b.page] = append(pages[b.page], b)
		}
	}

	for page, blocks := range pages {
		t.Run(page, func(t *testing.T) {
			script := bytes.NewBufferString(shellStart)
			var want []string
			for _, b := range blocks {
				fmt.Fprintf(script, "\n%s\n", b.text)
				for _, m := range rejectionStatus.FindAllStringSubmatch(b.text, -1) {
					want = append(want, m[1])
				}
			}

			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "bash", "-c",
				strings.ReplaceAll(script.String(), "localhost:8080", strings.TrimPrefix(at.API, "http://")))
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "PATH="+filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}

			var rejected []string
			for _, m := range status.FindAllStringSubmatch(string(out), -1) {
				if m[1] >= "400" {
					rejected = append(rejected, m[1])
				}
			}

			if fmt.Sprint(rejected) != fmt.Sprint(want) {
				t.Errorf("requests were rejected with %v, but the page documents %v\n%s", rejected, want, out)
			}
		})
	}
}

// shellStart ends the script when a command fails, and makes curl print the status. It also sets date one minute ahead,
// because a time that is truncated to seconds can be earlier than an order that was placed in that second.
const shellStart = `set -eo pipefail
curl() { # read models follow a moment later, so a request that finds nothing is repeated
  local out got; out=$(mktemp)
  for _ in {1..50}; do
    got=$(command curl -o "$out" -w "%{http_code}" "$@")
    [ "$got" = 404 ] || break
    read -rt 0.2 <> <(:) || :
  done
  echo "status $got" >&2; cat "$out"; rm "$out"
}
date() { command date -d '+1 minute' "$@"; }
`

var (
	status          = regexp.MustCompile(`(?m)^status (\d{3})$`)
	rejectionStatus = regexp.MustCompile(`# (4\d\d) `)
)

func written(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}
