//go:build integration || full

package contract_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// programDir contains the executable, once buildProgram has been called.
var programDir string

func TestMain(m *testing.M) {
	testmode.SetParallelism(4)
	m.Run() // the testing package exits with the result
	_ = os.RemoveAll(programDir)
}

var buildProgram = sync.OnceValues(func() (path string, err error) {
	if programDir, err = os.MkdirTemp("", "cqrsflow-test-"); err != nil {
		return "", err
	}

	path = filepath.Join(programDir, "program")
	return path, testprogram.Build("./program", path)
})
