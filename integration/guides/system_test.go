//go:build integration || full

// Package guides_test follows the tutorial, and runs the procedures of the how-to guides. The code and the shell blocks
// are read from the pages, so the tests run the text that a reader copies.
package guides_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) {
	testmode.SetParallelism(3)
	harness.Program = "github.com/cqrsflow/cqrsflow/docs/examples/depot/cmd/depot"
	m.Run() // m keeps the exit code
	harness.Clean()
}

// blocks returns the code blocks of a section that are in the given language. There must be count of them. link is
// relative to the folder docs.
func blocks(t *testing.T, link, language string, count int) []string {
	t.Helper()
	text := docpage.Read(t, "../../docs/"+link)

	var all []string
	for _, match := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}

	require.Len(t, all, count, "the %s blocks of %s", language, link)
	return all
}

// system is a deployment with all roles in one process. It borrows the Kafka and the PostgreSQL of a dev.
type system struct {
	// settings are environment variables. A later variable overrides an earlier one.
	settings []string
	// dir is the working directory of shell blocks. It contains the data directory of all prefixes.
	dir     string
	http    string
	ops     string
	servers harness.Target
}

func newSystem(t *testing.T, prefix string) *system {
	t.Helper()
	dev := harness.NewDev(t, "--prefix", "servers")
	servers := dev.Start(t)
	t.Cleanup(func() { dev.Stop(t) })

	s := &system{dir: t.TempDir(), http: harness.FreeAddr(t), ops: harness.FreeAddr(t), servers: servers}
	s.settings = append(harness.NewIdentity(t).Settings,
		"CQRSFLOW_PREFIX="+prefix,
		"CQRSFLOW_PARTITIONS=2",
		"CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_KAFKA_BROKERS="+servers.Brokers,
		"CQRSFLOW_POSTGRES_URL="+servers.Postgres,
		"CQRSFLOW_TOKEN="+harness.Token,
		"CQRSFLOW_BY="+harness.Operator,
		"CQRSFLOW_SERVER=http://"+s.http,
		"CQRSFLOW_OPS_URL=http://"+s.ops)
	return s
}

// serve starts all roles, and waits until they are ready.
func (s *system) serve(t *testing.T) *harness.Process {
	t.Helper()
	process := harness.Start(t, "serve", s.settings, "serve", "--roles", "command,project,react,api,identity",
		"--http", s.http, "--ops", s.ops, "--data", filepath.Join(s.dir, "data"))
	harness.AwaitReady(t, process, "http://"+s.ops)
	return process
}

// run runs a script, which must succeed, and returns its output.
func (s *system) run(t *testing.T, script string) string {
	t.Helper()
	output, err := s.try(t, script)
	require.NoError(t, err, "%s\n%s", script, output)
	return output
}

func (s *system) try(t *testing.T, script string) (string, error) {
	t.Helper()
	path := "PATH=" + filepath.Dir(harness.Binary(t)) + string(os.PathListSeparator) + os.Getenv("PATH")
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CQRSFLOW_") })

	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	shell.Dir = s.dir
	shell.Env = slices.Concat(inherited, s.settings, []string{path})
	output, err := shell.CombinedOutput()
	return string(output), err
}

// await repeats a script until it succeeds and prints want, because read models follow a moment later.
func (s *system) await(t *testing.T, script, want string) string {
	t.Helper()
	var output string
	poll.Eventually(t, harness.Timeout, script, func() (err error) {
		output, err = s.try(t, script)
		if err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		if !strings.Contains(output, want) {
			return fmt.Errorf("got %q, want %q", output, want)
		}

		return nil
	})
	return output
}
