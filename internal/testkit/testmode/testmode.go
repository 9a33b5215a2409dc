// Package testmode selects the tests of a run. Each level includes the levels before it:
//
//   - `go test -short ./...` runs the tests that need no server process.
//   - `go test ./...` runs all unit tests, and the eight capabilities of DESIGN.md end to end.
//   - `-tags integration` adds the other tests of whole applications. Their files have the build constraint
//     "integration || full".
//   - `-tags full`, which .ci/full uses, adds the slow fault suites and enlarges some workloads. A package that has
//     only slow tests has the build constraint "full". A slow test in any other package calls [RequireFull].
package testmode

import (
	"flag"
	"os"
	"os/exec"
	"strconv"
	"testing"
)

// RequireServers skips the test under -short. Call it before a test starts PostgreSQL, a container or another process.
func RequireServers(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("this test needs a server: run it without -short")
	}
}

// RequirePrograms skips the test if a program is not installed, because `go test ./...` must pass with only Go and the
// POSIX utilities. With CQRSFLOW_INTEGRATION=require, it fails the test instead.
func RequirePrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err == nil {
			continue
		}

		if os.Getenv("CQRSFLOW_INTEGRATION") == "require" {
			t.Fatalf("CQRSFLOW_INTEGRATION=require, but %s is not installed", name)
		}

		t.Skipf("%s is not installed", name)
	}
}

// RequireFull skips the test unless the slow tests are enabled. Make sure that .ci/full selects the test.
func RequireFull(t testing.TB) {
	t.Helper()
	RequireServers(t)
	if !Full {
		t.Skip("this test is slow: run it with -tags full")
	}
}

// SetParallelism runs up to n parallel tests at a time, instead of one for each core. Call it from the TestMain of a
// package whose tests mostly wait. It has no effect if -parallel is given, or under the race detector, where the same
// tests are limited by the CPU.
func SetParallelism(n int) {
	flag.Parse()

	parallel := flag.Lookup("test.parallel")
	if Race || parallel.Value.String() != parallel.DefValue {
		return
	}

	_ = parallel.Value.Set(strconv.Itoa(n)) // a number is always valid
}
