package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPublishRefusesAnEmptyBody(t *testing.T) {
	file := filepath.Join(t.TempDir(), "body.json")
	require.NoError(t, os.WriteFile(file, nil, 0o600))

	for body, source := range map[string]string{"@" + file: file, "-": "standard input", " ": "the argument"} {
		code, _, errs := runCLI(t, "\n", []string{"CQRSFLOW_DATA=" + t.TempDir()}, "publish", "order/o-1", "pay", body)

		require.Equal(t, 2, code, errs)
		require.Contains(t, errs, source+" is empty")
	}
}
