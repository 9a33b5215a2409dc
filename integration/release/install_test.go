//go:build full

package release_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// maxProgramSize limits the size of the installed program, without its symbols. The program has about 75 MB, most of it
// from libraries. The margin leaves room for updates, but not for another large dependency. Before you raise
// the limit, compare the output of `go tool nm -size` with that of the release.
const maxProgramSize = 80_000_000

// A user without a clone and without a C compiler follows the README. The test installs the last commit, and not the
// working tree.
func TestInstall(t *testing.T) {
	repository, err := filepath.Abs(string(checkout))
	require.NoError(t, err)

	t.Run("from a Git URL", func(t *testing.T) {
		mirror := filepath.Join(t.TempDir(), "mirror.git")
		run(t, ".", nil, "git", "init", "--bare", "--initial-branch=main", mirror)
		run(t, repository, nil, "git", "push", mirror, "HEAD:refs/heads/main")

		user := newUser(t)
		user.variables = append(user.variables, "URL=file://"+mirror)
		user.install(t, readmeBlock(t, "git config "))
	})

	t.Run("from a module archive", func(t *testing.T) {
		// Go's build cache assumes that the files of a version never change.
		version := "v0.0.1-g" + strings.TrimSpace(run(t, repository, nil, "git", "rev-parse", "--short", "HEAD"))
		proxy := t.TempDir()
		run(t, repository, nil, "tools/release/proxy.sh", version, proxy)

		user := newUser(t, "file://"+proxy)
		user.variables = append(user.variables, "GONOSUMDB="+modulePath)
		user.install(t, "")
		assert.Contains(t, user.shell(t, "cqrsflow version"), version)
		assert.Contains(t, user.shell(t, "cat helpdesk/go.mod"), modulePath+" "+version)
	})
}

// readmeBlock returns the README's block of commands that contains a text.
func readmeBlock(t *testing.T, text string) string {
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(checkout.read(t, "README.md"), -1)
	i := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[1], text) })
	require.NotEqual(t, -1, i, "the README has no commands with %q", text)
	return blocks[i][1]
}

// user has an empty directory, and Go and Git settings of its own.
type user struct {
	dir       string
	variables []string
}

// newUser returns a user who tries the proxies before those of this machine.
func newUser(t *testing.T, proxies ...string) *user {
	goEnv := func(name string) string { return strings.TrimSpace(run(t, ".", nil, "go", "env", name)) }
	cache, err := os.UserCacheDir()
	require.NoError(t, err)

	// The test's versions of cqrsflow must not reach the real module cache. The path is the same in each run, because
	// Go then reuses the compiled dependencies.
	modules := filepath.Join(cache, "cqrsflow", "installed-modules")
	require.NoError(t, os.RemoveAll(modules))
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(modules)) })

	dir := t.TempDir()
	proxies = append(proxies, "file://"+goEnv("GOMODCACHE")+"/cache/download", goEnv("GOPROXY"))
	return &user{dir: dir, variables: []string{
		"GOMODCACHE=" + modules, "GOFLAGS=-modcacherw", "GOPROXY=" + strings.Join(proxies, ","),
		"GOBIN=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH"), "GIT_CONFIG_GLOBAL=" + filepath.Join(dir, "gitconfig"),
		// Go believes that there is a C compiler, but each use of it fails.
		"CGO_ENABLED=1", "CC=false",
	}}
}

func (u *user) shell(t *testing.T, commands string) string {
	t.Helper()
	return run(t, u.dir, u.variables, "bash", "-e", "-o", "pipefail", "-c", commands)
}

// install creates a project with the README's commands, which follow the preparation, and then uses the project.
func (u *user) install(t *testing.T, preparation string) {
	commands, _, found := strings.Cut(readmeBlock(t, "go install "), "go tool air")
	require.True(t, found)

	output := u.shell(t, preparation+commands+"go generate\ngo test ./...\ngo tool -n air")
	t.Log(output)
	air := output[strings.LastIndex(strings.TrimSpace(output), "\n")+1:]

	project := source(filepath.Join(u.dir, "helpdesk"))
	assert.NotContains(t, project.read(t, "go.mod"), "replace")

	chart := regexp.MustCompile(`helm install helpdesk (\S+)`).FindStringSubmatch(project.read(t, "values.yaml"))
	require.NotNil(t, chart, "values.yaml names no chart")
	run(t, ".", nil, "diff", "-r", checkout.path("helm/cqrsflow"), project.path(chart[1]))

	u.shell(t, preparation+`CGO_ENABLED=0 go install -ldflags="-s -w" `+modulePath+"/cmd/cqrsflow@latest")
	program, err := os.Stat(filepath.Join(u.dir, "cqrsflow"))
	require.NoError(t, err)
	assert.Less(t, program.Size(), int64(maxProgramSize))

	checkCommandReachesItsRow(t, u.watch(t, strings.TrimSpace(air), project))
}

// watch starts the project's watcher, in a terminal in which the user has forgotten to turn cgo off, and waits for dev.
func (u *user) watch(t *testing.T, air string, project source) (dev *datadir.DevFile) {
	var output harness.Output
	watcher := exec.Command(air, "--",
		"--http", harness.FreeAddr(t), "--ops", harness.FreeAddr(t), "--kafka", harness.FreeAddr(t))
	watcher.Dir = string(project)
	watcher.Env = append(watcher.Environ(), u.variables...)
	watcher.Stdout = &output
	watcher.Stderr = &output
	require.NoError(t, watcher.Start())
	t.Cleanup(func() {
		assert.NoError(t, watcher.Process.Signal(syscall.SIGINT))
		assert.NoError(t, watcher.Wait(), "%s", &output)
	})

	poll.Eventually(t, harness.Timeout, "the watcher starts dev", func() (err error) {
		dev, err = datadir.FindDevFile(project.path(".cqrsflow"))
		if err == nil && dev == nil {
			return fmt.Errorf("it has printed:\n%s", &output)
		}

		return err
	})
	return dev
}

func checkCommandReachesItsRow(t *testing.T, dev *datadir.DevFile) {
	poll.Eventually(t, harness.Timeout, "the command is accepted", func() error {
		response, err := harness.Request(t.Context(), http.MethodPost, dev.Server+"/v1/tickets/t-1/open",
			`{"subject": "The printer is on fire", "customer": "ada"}`,
			"Authorization: Bearer "+dev.Token, "Idempotency-Key: open")
		if err == nil && response.Status != http.StatusOK {
			return fmt.Errorf("%s", response)
		}

		return err
	})

	conn, err := harness.Target{Prefix: dev.Prefix, Postgres: dev.Postgres}.SQL(t.Context())
	require.NoError(t, err)
	defer conn.Close(t.Context())

	awaitExactly(t, "the ticket's row", []string{"The printer is on fire"}, func() ([]string, error) {
		rows, _ := conn.Query(t.Context(), `SELECT state->>'subject' FROM tickets`) // CollectRows returns the error
		return pgx.CollectRows(rows, pgx.RowTo[string])
	})
}
