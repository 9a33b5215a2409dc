//go:build integration || full

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/examples/school"
)

func TestGitIgnoresABackup(t *testing.T) {
	dir := t.TempDir()
	live := newFixture(t, 1, school.Parts())
	live.startProcessor(t.TempDir())
	live.take(dir)

	patterns, err := os.ReadFile(filepath.Join(dir, ".gitignore"))
	require.NoError(t, err)
	require.Equal(t, "*\n", string(patterns))
}
