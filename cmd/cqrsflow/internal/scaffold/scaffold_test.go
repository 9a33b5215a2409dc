package scaffold

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// That the module builds and passes its tests needs a module proxy, so .ci/run checks it.

func TestNames(t *testing.T) {
	for c, want := range map[initCmd][3]string{
		{Name: "helpdesk"}:                            {"helpdesk", "helpdesk", "helpdesk"},
		{Name: "example.com/Help-Desk/v2"}:            {"Help-Desk", "example.com/Help-Desk/v2", "helpdesk"},
		{Name: "../desk"}:                             {"../desk", "desk", "desk"},
		{Name: "../desk", Module: "example.com/1st0"}: {"../desk", "example.com/1st0", "st0"},
	} {
		p, err := c.project()
		if got := [3]string{p.Dir, p.Module, p.Name}; err != nil || got != want || !strings.HasPrefix(p.Replace, "..") {
			t.Errorf("%+v: %+v, %v", c, p, err)
		}
	}

	for c, want := range map[initCmd]string{
		{Name: "help desk"}:                 "choose a name",
		{Name: "desk", Source: t.TempDir()}: "is not a clone",
	} {
		if _, err := c.project(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestOnlyAModuleInTheCloneNeedsAWorkspace(t *testing.T) {
	for dir, want := range map[string]bool{"./helpdesk": true, filepath.Join(t.TempDir(), "helpdesk"): false} {
		p, err := (&initCmd{Name: dir}).project()
		if err != nil {
			t.Fatal(err)
		}

		if p.IsInClone != want {
			t.Errorf("%s: IsInClone is %t, want %t", dir, p.IsInClone, want)
		}
	}
}

func TestNothingIsOverwrittenOrLeftHalfDone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	e := &cmdline.Env{Ctx: ctx, Stdout: io.Discard, Stderr: io.Discard}
	for entry, want := range map[string]string{"notes": "is not empty", ".git": context.Canceled.Error()} {
		dir := filepath.Join(t.TempDir(), "desk")
		if err := os.MkdirAll(filepath.Join(dir, entry), 0o755); err != nil {
			t.Fatal(err)
		}

		err := (&initCmd{Name: dir}).Run(e)
		if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || len(left) != 1 {
			t.Errorf("with %s: %v; the folder has %v", entry, err, left)
		}
	}

	dir := filepath.Join(t.TempDir(), "desk")
	if err := (&initCmd{Name: dir, Module: "errors"}).Run(e); err == nil || !strings.Contains(err.Error(), "is taken") {
		t.Error(err)
	}

	if err := (&initCmd{Name: dir}).Run(e); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}

	if _, err := os.Stat(dir); err == nil {
		t.Error("the folder was left behind")
	}
}

// The test that generates the reference page cannot import this package, so it has a copy of the grammar (initCommand).
func TestInitIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/cli.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "\n## init\n")
	section, _, _ = strings.Cut(section, "\n## ")
	if !strings.Contains(section, initHelp) {
		t.Errorf("got the section\n%s\nwant the description %q", section, initHelp)
	}

	fields := reflect.VisibleFields(reflect.TypeFor[initCmd]())
	if got := strings.Count(section, "\n- `"); got != len(fields) {
		t.Errorf("got %d arguments and flags, want %d", got, len(fields))
	}

	for _, field := range fields {
		name := strings.ToLower(field.Name)
		help := field.Tag.Get("help")
		if !regexp.MustCompile("`(<|--)" + name + `\b.*` + regexp.QuoteMeta(help)).MatchString(section) {
			t.Errorf("got the section\n%s\nwant %s with the description %q", section, name, help)
		}
	}
}

func TestSecretsOfTheGuidesAreIgnored(t *testing.T) {
	testmode.RequirePrograms(t, "git")
	dir := t.TempDir()
	if err := (project{Dir: dir}).write(); err != nil {
		t.Fatal(err)
	}

	if out, err := exec.CommandContext(t.Context(), "git", "init", dir).CombinedOutput(); err != nil {
		t.Fatalf("git init: %v: %s", err, out)
	}

	for _, path := range []string{
		"keys/principal-keys", "keys/token-keys/2026-01.pem", "keys/shop.keys", "school.keys", "wrapping-key",
		"postgres-url", ".env", "backups/shop/000001/manifest.json", ".cqrsflow/dev.json",
	} {
		if err := exec.CommandContext(t.Context(), "git", "-C", dir, "check-ignore", path).Run(); err != nil {
			t.Errorf("want Git to ignore %s, got %v", path, err)
		}
	}
}
