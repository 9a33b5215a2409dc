//go:build integration || full

package release_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testprogram"
)

// programs contains the executables of ./program.
type programs struct {
	release, current string
	// isFirstRelease is true if release is version 0.1.0, which stores fewer kinds of data.
	isFirstRelease bool
}

func buildPrograms(t *testing.T, release source) programs {
	dir := t.TempDir()
	built := programs{release: filepath.Join(dir, "release"), current: filepath.Join(dir, "current")}
	require.NoError(t, testprogram.Build("./program", built.current, "-ldflags=-w"))

	// An overlay adds the program to the release's module, without changing the shared copy of the release.
	files, err := filepath.Glob("program/*")
	require.NoError(t, err)

	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for _, file := range files {
		overlay.Replace[release.path("upgraded/"+file)], err = filepath.Abs(file)
		require.NoError(t, err)
	}

	text, err := json.Marshal(overlay)
	require.NoError(t, err)
	run(t, string(release), nil, "go", "build", "-ldflags=-w", "-overlay", harness.File(t, string(text)),
		"-o", built.release, "./upgraded/program")
	return built
}

// system is an installation of ./program with production settings.
type system struct {
	harness.Target
	// program runs the subcommands. It is the executable of the process that API and Ops belong to.
	program string
	// dir is the directory that the test shares with the program.
	dir    string
	outbox string
	kafka  *kgo.Client
}

// scansTopic returns the name of the inbound topic.
func (s *system) scansTopic() string { return "foreign-" + s.Prefix }

// newSystem creates an empty database and the inbound topic.
func newSystem(t *testing.T, servers harness.Servers, program string) *system {
	identity := harness.NewIdentity(t)
	name := fmt.Sprintf("release%08x", rand.Uint32())
	s := &system{
		Target:  harness.NewSystemWithoutTopics(t, name, servers, identity.Settings...).Target,
		program: program,
		dir:     t.TempDir(),
		outbox:  identity.Outbox,
	}
	s.Settings = append(s.Settings, harness.PersonalDataKeys, "CQRSFLOW_PARTITIONS=2",
		"RELEASE_TEST_DIR="+s.dir, "RELEASE_TEST_TOPIC="+s.scansTopic())

	s.kafka = s.Kafka(t)
	_, err := kadm.NewClient(s.kafka).CreateTopic(t.Context(), 1, -1, nil, s.scansTopic())
	require.NoError(t, err)
	return s
}

// server is a process of a system.
type server struct {
	*harness.Process
	program, api, ops string
}

// serve starts all roles, and directs the following requests and subcommands to them. The directory data is below dir.
func (s *system) serve(t *testing.T, program, data string) server {
	t.Helper()
	return s.serveRoles(t, program, data, "command,project,react,api,identity")
}

func (s *system) serveRoles(t *testing.T, program, data, roles string) server {
	t.Helper()
	api := harness.FreeAddr(t)
	ops := harness.FreeAddr(t)
	process := harness.StartProgram(t, program, filepath.Base(program), s.Settings,
		"serve", "--roles", roles, "--http", api, "--ops", ops, "--data", filepath.Join(s.dir, data))

	// harness.AwaitReady would also wait for paused consumers.
	poll.Eventually(t, harness.Timeout, process.Name+" is ready", func() error {
		require.True(t, process.Running(), "%s has ended", process.Name)
		return harness.Target{API: "http://" + ops}.Get(t.Context(), "/readyz", func([]byte) error { return nil })
	})

	started := server{process, program, "http://" + api, "http://" + ops}
	s.use(started)
	return started
}

// use directs the following requests and subcommands to a process.
func (s *system) use(process server) {
	s.program = process.program
	s.API = process.api
	s.Ops = process.ops
}

// cli runs a subcommand.
func (s *system) cli(t testing.TB, args ...string) harness.Result {
	t.Helper()
	settings := s.Settings
	if s.Ops != "" {
		settings = slices.Concat(settings, []string{"CQRSFLOW_SERVER=" + s.API, "CQRSFLOW_OPS_URL=" + s.Ops})
	}

	return harness.RunProgram(t, s.program, settings, "", args...)
}

// must runs a subcommand that must succeed, and returns its output.
func (s *system) must(t *testing.T, args ...string) string {
	t.Helper()
	result := s.cli(t, args...)
	require.Zero(t, result.Code, "%s %v: %s", filepath.Base(s.program), args, result)
	return result.Stdout
}

func (s *system) jobs() harness.Jobs { return s.cli }

// send sends a command with an idempotency key, and returns the response, which must have the status. Like any client,
// it repeats the command while partitions move between processes.
func (s *system) send(t *testing.T, status int, path, key, body string) (response harness.Response) {
	t.Helper()
	poll.Within(t, harness.Timeout, "an outcome of "+path, func() bool {
		response = s.Do(t, http.MethodPost, "/v1/"+path, body, "Idempotency-Key: "+key)
		return response.Status != http.StatusServiceUnavailable && response.Status != http.StatusGatewayTimeout
	})
	require.Equal(t, status, response.Status, "%s: %s", path, response)
	return response
}

// newUser registers a user, who is then logged in.
func (s *system) newUser(t *testing.T, name string) *harness.User {
	user := &harness.User{
		Email: name + "@example.org", Password: "seven lamps over the quay", Name: name,
		API: s.API, Outbox: s.outbox,
	}
	user.Register(t)
	user.Login(t)
	return user
}

// scan writes records to the inbound topic.
func (s *system) scan(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		record := &kgo.Record{Topic: s.scansTopic(), Key: []byte(key), Value: []byte("scanned")}
		require.NoError(t, s.kafka.ProduceSync(t.Context(), record).FirstErr())
	}
}

// repair lets all handlers of the program succeed.
func (s *system) repair(t *testing.T) {
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "repaired"), nil, 0o600))
}

// calls returns the calls that the subscribers have made.
func (s *system) calls() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(s.dir, "calls"))
	return strings.Fields(string(text)), err
}

// notes returns the notes of a guest.
func (s *system) notes(t *testing.T, guest string) ([]string, error) {
	var response struct{ State struct{ Notes []string } }
	unmarshal := func(body []byte) error { return json.Unmarshal(body, &response) }
	err := s.Get(t.Context(), "/v1/guests/"+guest+"/state", unmarshal)
	return response.State.Notes, err
}

// query returns the results of a statement that selects one text.
func (s *system) query(t *testing.T, sql string) ([]string, error) {
	conn, err := s.SQL(t.Context())
	if err != nil {
		return nil, err
	}
	defer conn.Close(t.Context())

	rows, _ := conn.Query(t.Context(), sql) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// awaitExactly waits until read returns each wanted text once, in any order, and nothing else.
func awaitExactly(t *testing.T, what string, want []string, read func() ([]string, error)) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	poll.Eventually(t, harness.Timeout, what, func() error {
		got, err := read()
		slices.Sort(got)
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}

		return err
	})
}
