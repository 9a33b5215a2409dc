//go:build integration || full

package release_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/exampletest"
)

// The applications of the release's documentation work with the current code, after the upgrade steps and nothing else.
func TestTheExamplesOfTheReleaseStillWork(t *testing.T) {
	t.Parallel()
	release := releaseSource(t)
	steps := readUpgradeSteps(t)

	files, err := filepath.Glob(release.path("docs/examples/*/*.go"))
	require.NoError(t, err)

	var examples []string
	for _, file := range files {
		examples = append(examples, filepath.Base(filepath.Dir(file)))
	}

	require.Contains(t, examples, "ticket")
	for _, name := range slices.Compact(examples) {
		t.Run(name, func(t *testing.T) {
			dir := upgradedExample(t, release, name, steps)
			args := []string{"build", "-mod=mod", "./..."}
			if name == "ticket" {
				args = []string{"test", "-mod=mod", "-ldflags=-w", "./..."}
			}

			t.Log(run(t, dir, []string{"GOWORK=off"}, "go", args...))
		})
	}
}

// upgradedExample copies an example into a module of its own, applies the steps, and returns the module's directory.
func upgradedExample(t *testing.T, release source, name string, steps upgradeSteps) string {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(release.path("docs/examples/"+name))))
	require.NoError(t, exampletest.WriteModule(dir))

	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}

		code, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		// Otherwise, an example that is a part of cqrsflow's module would import its own current version.
		moved := strings.ReplaceAll(string(code), `"`+modulePath+"/docs/examples/"+name, `"`+exampletest.Module)
		return os.WriteFile(path, []byte(steps.apply(moved)), 0o600)
	}))
	return dir
}
