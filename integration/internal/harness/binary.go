package harness

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// BinaryEnv names the environment variable with the path of a binary to test. If it is not set, the binary is built
// from this source.
const BinaryEnv = "CQRSFLOW_BINARY"

// Program is the main package that Binary builds. A TestMain may change it.
var Program = "github.com/cqrsflow/cqrsflow/cmd/cqrsflow"

// Clean removes the binary that Binary has built. TestMain calls it after all tests.
func Clean() {
	if built.dir != "" {
		_ = os.RemoveAll(built.dir)
	}
}

// built contains the result of the one build of this test process.
var built struct {
	once sync.Once
	dir  string
	path string
	err  error
}

// Binary returns the path of the binary, which is built once per test process. TestMain must call Clean.
func Binary(t testing.TB) string {
	t.Helper()
	testmode.RequireServers(t)
	built.once.Do(func() {
		built.path = os.Getenv(BinaryEnv)
		if built.path != "" {
			return
		}

		built.dir, built.err = os.MkdirTemp("", "cqrsflow-test-")
		if built.err != nil {
			return
		}

		built.path = filepath.Join(built.dir, "cqrsflow")
		built.err = testprogram.Build(Program, built.path)
	})
	if built.err != nil {
		t.Fatal(built.err)
	}

	return built.path
}
