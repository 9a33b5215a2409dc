package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOutputCannotControlTheTerminal(t *testing.T) {
	const escaped = `a\u009b2J\u202e`
	file := filepath.Join(t.TempDir(), "a\u009b2J\u202e")

	_, _, message := runCLI(t, "", nil, "config", "check", file)
	require.Contains(t, message, escaped, "in an error")

	require.NoError(t, os.WriteFile(file, []byte("prefix: shop"), 0o600))
	_, table, _ := runCLI(t, "", nil, "config", "check", file)
	require.Contains(t, table, escaped, "in a table")

	_, document, _ := runCLI(t, "", nil, "config", "check", file, "--json")
	require.Contains(t, document, escaped, "in JSON")

	var decoded checkedConfig
	require.NoError(t, json.Unmarshal([]byte(document), &decoded))
	require.Equal(t, []string{file}, decoded.Files)
}
