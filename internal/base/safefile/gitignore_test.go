package safefile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEntriesKeepsThePatternsOfAProject(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, GitIgnoreName)
	require.NoError(t, os.WriteFile(path, []byte("/vendor/"), 0o600))

	require.NoError(t, GitIgnore(dir, "shop [1].keys"))
	require.NoError(t, GitIgnore(dir, "shop [1].keys", "token-keys"))

	got, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "/vendor/\n/shop\\ \\[1].keys\n/token-keys\n", string(got))
}
