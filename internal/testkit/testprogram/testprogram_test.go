package testprogram_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// The go command learns a test's inputs from the file that -test.testlogfile names. This test runs itself in a child
// process with that flag, and reads the file.
func TestSourcesOfDependenciesBecomeInputsOfTheTest(t *testing.T) {
	const childVariable = "TESTPROGRAM_CHILD"
	if os.Getenv(childVariable) != "" {
		require.NoError(t, testprogram.RegisterSources("../pgtest"))
		return
	}

	logPath := filepath.Join(t.TempDir(), "inputs")
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+logPath)
	child.Env = append(os.Environ(), childVariable+"=1")
	output, err := child.CombinedOutput()
	require.NoError(t, err, "%s", output)

	inputs, err := os.ReadFile(logPath)
	require.NoError(t, err)
	for _, path := range []string{"/go.mod", "/pgtest/pgtest.go", "/readmodel/pg", "/readmodel/pg/errors.go"} {
		assert.Contains(t, string(inputs), filepath.FromSlash(path)+"\n")
	}
}

func TestErrorContainsTheMessageOfTheGoCommand(t *testing.T) {
	assert.ErrorContains(t, testprogram.RegisterSources("./missing"), "directory not found")
}
