//go:build integration || full

package guides_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The tutorial works when a reader follows it literally: the test edits the files, runs the commands, and compares
// their output with the pages. It needs a module proxy, as init does.
func TestFollowTutorial(t *testing.T) {
	testmode.RequireFull(t)

	for module, pages := range pagesByModule {
		t.Run(module, func(t *testing.T) {
			r := &reader{dir: filepath.Join(t.TempDir(), module), addr: harness.FreeAddr(t), kafka: harness.FreeAddr(t)}
			t.Cleanup(func() { r.stopDev(t) })
			r.run(t, "../..", "go run ./cmd/cqrsflow/init "+r.dir+"\n")

			for _, page := range pages {
				t.Run(page, func(t *testing.T) {
					for _, b := range readBlocks(t, page) {
						r.follow(t, b)
					}
				})
			}
		})
	}
}

var (
	// definition matches the definition of a shell function or variable, which later commands can use.
	definition = regexp.MustCompile(`(?m)^\w+\(\) \{ .*\n|^\w+\(\) \{\n(?s:.*?)^\}\n|^(export )?\w+=.*\n`)
	// exported matches the definitions that a reader enters in the terminal of dev.
	exported = regexp.MustCompile(`(?m)^export .*\n`)
	// startOfDev matches the command that starts dev, and its flags.
	startOfDev = regexp.MustCompile(`(?m)^(?:go run \. dev(.*)|go tool air)\n`)
)

// reader is somebody who follows the tutorial, with one terminal for dev and one for all other commands.
type reader struct {
	dir         string    // the module
	addr        string    // replaces localhost:8080
	kafka       string    // replaces localhost:9092
	commands    string    // the latest commands
	definitions string    // the shell functions and variables that have been defined
	output      string    // the output of the latest commands
	dev         *exec.Cmd // nil unless dev is running
	// isWatching is true if the reader has started dev with air. The test then does air's work before the next command,
	// because it could not tell which of air's restarts has seen the last edit.
	isWatching bool
	isEdited   bool // whether a file of the application has changed since the start of dev
}

func (r *reader) follow(t *testing.T, b block) {
	t.Helper()

	switch {
	case b.action != "":
		edit(t, r.dir, b)
		r.isEdited = r.isEdited || !strings.HasSuffix(b.path, "_test.go")
	case b.language == "sh":
		r.enter(t, b.text)
	case b.language == "json" || b.language == "text":
		r.expect(t, b.text)
	}
}

// singleQuery matches commands that only read, so that they can be repeated until a read model has caught up.
var singleQuery = regexp.MustCompile(`^(api \S+|psql .*)\n$`)

func (r *reader) expect(t *testing.T, excerpt string) {
	t.Helper()
	if singleQuery.MatchString(r.commands) {
		poll.Within(t, 3*time.Minute, "the query returns "+excerpt, func() bool {
			r.run(t, r.dir, r.commands)
			return containsExcerpt(r.output, excerpt)
		})
	}

	if !containsExcerpt(r.output, excerpt) {
		t.Errorf("got the output\n%s\nwant\n%s", r.output, excerpt)
	}
}

// enter runs a block of commands.
func (r *reader) enter(t *testing.T, commands string) {
	t.Helper()

	commands = strings.ReplaceAll(commands, "localhost:8080", r.addr)
	commands = strings.ReplaceAll(commands, "localhost:9092", r.kafka)
	r.definitions += strings.Join(definition.FindAllString(commands, -1), "")
	commands = definition.ReplaceAllString(commands, "")

	switch start := startOfDev.FindStringSubmatch(commands); {
	case strings.HasPrefix(commands, "git clone "): // This repository is the clone.
	case strings.HasPrefix(commands, "go run ./cmd/cqrsflow/init "): // The module has been created.
		_, rest, _ := strings.Cut(commands, "\n")
		r.run(t, r.dir, rest)
	case start != nil:
		r.run(t, r.dir, strings.TrimSuffix(commands, start[0]))
		r.isWatching = start[0] == "go tool air\n"
		r.restartDev(t, start[1])
	default:
		if r.isWatching && r.isEdited {
			r.restartDev(t, "")
		}

		r.run(t, r.dir, commands)
	}
}

func (r *reader) run(t *testing.T, dir, commands string) {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", r.definitions+commands)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, output)
	}

	t.Logf("%s%s", commands, output)
	r.commands = commands
	r.output = string(output)
}

func (r *reader) restartDev(t *testing.T, flags string) {
	t.Helper()

	if r.isWatching {
		r.run(t, r.dir, "go tool protogo\n")
	}

	r.run(t, r.dir, "go build -o ../dev .\n")
	r.isEdited = false
	r.stopDev(t)
	r.startDev(t, flags)
}

// startDev starts the executable "dev" beside the reader's folder.
func (r *reader) startDev(t *testing.T, flags string) {
	t.Helper()

	log, err := os.Create(filepath.Join(r.dir, "../dev.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	exports := strings.Join(exported.FindAllString(r.definitions, -1), "")
	ports := fmt.Sprintf(" --http %s --ops %s --kafka %s", r.addr, harness.FreeAddr(t), r.kafka)
	dev := exec.Command("bash", "-c", exports+"exec ../dev dev"+flags+ports)
	dev.Dir = r.dir
	dev.Stdout = log
	dev.Stderr = log
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	r.dev = dev

	poll.Eventually(t, harness.Timeout, "dev is ready", func() error {
		if output := readFile(t, log.Name()); !strings.Contains(output, "Ctrl-C stops") {
			return fmt.Errorf("its output is:\n%s", output)
		}
		return nil
	})
}

func (r *reader) stopDev(t *testing.T) {
	t.Helper()

	if r.dev == nil {
		return
	}

	dev := r.dev
	r.dev = nil
	if err := dev.Process.Signal(os.Interrupt); err != nil {
		t.Errorf("interrupt dev: %v", err)
	}
	if err := dev.Wait(); err != nil {
		t.Errorf("dev: %v", err)
	}

	t.Logf("the output of dev was:\n%s", readFile(t, filepath.Join(r.dir, "../dev.log")))
}
