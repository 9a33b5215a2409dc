//go:build integration || full

// Package clients_test runs the programs with which the guides show how ordinary Kafka clients publish commands.
// It also counts the outcomes of all kinds of batches that such clients can send.
package clients_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

// workspace is a copy of a folder of docs/examples, so that builds leave nothing in the repository.
type workspace struct {
	dir string
	// env contains further environment variables, in the form NAME=value.
	env []string
}

func copyExample(t *testing.T, name string) workspace {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("../../docs/examples", name))))
	return workspace{dir: dir}
}

// run runs a program in the workspace, and returns its standard output. The test fails if the program does.
func (w workspace) run(t *testing.T, command ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // enough for downloads
	defer cancel()

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = w.dir
	cmd.Env = append(cmd.Environ(), w.env...)
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(t, err, "%s has failed:\n%s\n%s", command[0], stdout, &stderr)
	return string(stdout)
}
