package harness

import (
	"os"
	"testing"
)

// Long skips a test that takes minutes, unless CQRSFLOW_FULL is set, as in .ci/full. A shorter test must cover what it
// promises.
func Long(t testing.TB) {
	t.Helper()
	if os.Getenv("CQRSFLOW_FULL") == "" {
		t.Skip("it takes minutes: set CQRSFLOW_FULL=1")
	}
}
