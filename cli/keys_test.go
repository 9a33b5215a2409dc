package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The settings accept the new keys, only the owner can read them, and a second call changes nothing.
func TestMakeKeys(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	if _, err := shop().MakeKeys(dir, time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}

	if f, err := token.OpenFolder(filepath.Join(dir, "token-keys"), nil); err != nil {
		t.Error(err)
	} else if ids := f.Keys().IDs(); !slices.Equal(ids,
		[]string{"2026-05"}) { // the greatest name signs, so a later key takes over
		t.Errorf("the token keys' IDs are %q", ids)
	}

	before := map[string]string{}
	for _, name := range []string{"identity-keys", "principal-keys", "console-keys"} {
		path := filepath.Join(dir, name)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		before[path] = string(b)
		keys, err := secret.ParseKeys(string(b))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}

		if id, _ := keys.Current(); id != "2026-05" {
			t.Errorf("%s: the key's ID is %q", name, id)
		}

		if i, err := os.Stat(path); err != nil || i.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v %v", name, i.Mode(), err)
		}
	}

	if _, err := shop().MakeKeys(dir, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}

	for path, was := range before {
		if b, err := os.ReadFile(path); err != nil || string(b) != was {
			t.Errorf("%s has changed: %v", path, err)
		}
	}
}

func TestGitIgnoresKeysInAnyFolder(t *testing.T) {
	for _, folder := range []string{"deploy/production", "."} {
		t.Run(folder, func(t *testing.T) {
			project := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(project, "main.go"), nil, 0o600))
			_, err := shop().MakeKeys(filepath.Join(project, folder), time.Now())
			require.NoError(t, err)

			want := []string{"main.go", filepath.Join(folder, ".gitignore")}
			require.ElementsMatch(t, want, untrackedFiles(t, project))
		})
	}
}

// untrackedFiles turns dir into a Git repository, and returns the files that "git add ." would add.
func untrackedFiles(t *testing.T, dir string) []string {
	t.Helper()
	testmode.RequirePrograms(t, "git")
	require.NoError(t, exec.CommandContext(t.Context(), "git", "init", dir).Run())
	list := exec.CommandContext(t.Context(), "git", "-C", dir, "ls-files", "--others", "--exclude-standard")
	out, err := list.Output()
	require.NoError(t, err)
	return strings.Fields(string(out))
}
