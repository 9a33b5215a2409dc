//go:build linux && (integration || full)

package growth

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	adminEmail    = "admin@example.org"
	adminPassword = "seven lamps over the quay"
	// partitions is the default of cqrsflow.
	partitions = 2
	// tenant is the tenant of all requests to the school.
	tenant = "t0"
	// replyTopic receives the replies to the commands of publish.
	replyTopic = "bench.replies"
	// idleTimeout is how long the largest job may take on a busy machine.
	idleTimeout = 15 * time.Minute
)

// system is an application with servers of its own, so that their CPU time belongs to it.
type system struct {
	*harness.System
	// t is the test of the current case, and owner the test with which the system ends.
	t, owner testing.TB
	size     int
	dir      string
	// core has the pipeline and the HTTP API. front has the gateway, the console, the accounts and another API.
	core, front *harness.Role
	settings    []string
	postmaster  int
	profileDir  string

	// headers are sent with each request to the API. cookies are the session of the console.
	headers    []string
	cookies    string
	loggedInAt time.Time
	// sequence and usedOnce count the values of the placeholders {next} and {once}.
	sequence, usedOnce int
	viewers            []*viewer

	// endedCPU is the CPU time of the processes that have ended. commandMemory is the peak memory of the command line.
	endedCPU      time.Duration
	commandMemory uint64
}

func startSystem(t testing.TB, application string, size int) *system {
	harness.Binary(t)
	var servers harness.Servers
	if application == "search" {
		servers.Elasticsearch = containers.Elasticsearch(t).URL
	}

	servers.Brokers, servers.Postgres = harness.StartEmbedded(t)
	return startSystemOn(t, servers, application, size)
}

func startSystemOn(t testing.TB, servers harness.Servers, application string, size int) *system {
	s := &system{t: t, owner: t, size: size, dir: t.TempDir(), headers: []string{"Prefer: wait=60"}}
	s.settings = append(harness.NewIdentity(t).Settings,
		"GROWTH_APPLICATION="+application,
		fmt.Sprint("CQRSFLOW_PARTITIONS=", partitions),
		"CQRSFLOW_CONSOLE_KEYS="+secret.GenerateText("a"),
		"CQRSFLOW_IDENTITY_SECOND_FACTOR=false",
		"CQRSFLOW_HTTP_LIVE_QUERIES_PER_CALLER=5000")
	switch application {
	case "hotel", "school":
		s.settings = append(s.settings, harness.PersonalDataKeys)
	default:
		s.settings = append(s.settings, "CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS=order;service=bench;roles=admin")
	}

	s.System = harness.NewSystem(t, servers, s.settings...)
	if application == "replies" {
		s.createTopics(replyTopic)
		s.Configure("CQRSFLOW_REPLIES_TOPICS=bench=" + replyTopic)
	}
	if application == "school" {
		s.headers = append(s.headers, "Cqrs-Tenant: "+tenant)
		s.createTopics(school.Payments.Topic, school.Enrolments.Topic)
	}

	s.postmaster = s.findPostmaster()
	s.core = s.Serve(t, "command,project,react,api")
	s.core.AwaitReady(t)

	api, ops := harness.FreeAddr(t), harness.FreeAddr(t)
	s.front = &harness.Role{API: "http://" + api, Ops: "http://" + ops, Process: harness.Start(t, "front", s.Settings,
		"serve", "--roles", "gateway,api,identity", "--http", api, "--ops", ops, "--data", t.TempDir())}
	s.front.AwaitReady(t)

	created := harness.Run(t, s.Settings, adminPassword, "user", "create", adminEmail, "--name", "Admin",
		"--roles", "admin", "--password-stdin", "--ops-url", s.front.Ops)
	require.Zero(t, created.Code, created)
	s.awaitIdle()
	return s
}

func (s *system) roles() map[string]*harness.Role {
	return map[string]*harness.Role{"core": s.core, "front": s.front}
}

func (s *system) findPostmaster() int {
	conn, err := s.SQL(s.t.Context())
	require.NoError(s.t, err)
	defer func() { _ = conn.Close(s.t.Context()) }()

	backend, err := procfs.NewProc(int(conn.PgConn().PID()))
	require.NoError(s.t, err)
	stat, err := backend.Stat()
	require.NoError(s.t, err)
	return stat.PPID
}

// request fails the test unless the request succeeds.
func (s *system) request(method, address, body string, headers ...string) harness.Response {
	s.t.Helper()
	response, err := harness.Request(s.t.Context(), method, address, body, headers...)
	require.NoError(s.t, err)
	if response.Status >= http.StatusMultipleChoices || response.Status == http.StatusAccepted {
		s.t.Fatalf("%s %s: %.2000s", method, address, response)
	}

	return response
}

// awaitIdle waits until all commands are decided, and all consumers have handled their input.
func (s *system) awaitIdle() {
	poll.Eventually(s.t, idleTimeout, "the system is idle", func() error {
		response, err := harness.Request(s.t.Context(), http.MethodPost, s.core.API+"/control/idle", "")
		if err == nil && response.Status != http.StatusOK {
			return fmt.Errorf("%s", response)
		}

		return err
	})
}

// logIn begins a session of the console, unless the last one is too young to need a refresh during a case.
func (s *system) logIn() {
	if time.Since(s.loggedInAt) < time.Minute {
		return
	}

	form := url.Values{"email": {adminEmail}, "password": {adminPassword}}.Encode()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.front.API+"/console/login",
		strings.NewReader(form))
	require.NoError(s.t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Sec-Fetch-Site", "same-origin")
	response, err := http.DefaultTransport.RoundTrip(request) // does not follow the redirect
	require.NoError(s.t, err)
	defer response.Body.Close()
	require.Equal(s.t, http.StatusSeeOther, response.StatusCode, "the login to the console")

	s.cookies = ""
	for _, cookie := range response.Cookies() {
		s.cookies += cookie.Name + "=" + cookie.Value + "; "
	}

	s.loggedInAt = time.Now()
}

// restartCore replaces the process core with one that has no local stores, and waits until it is ready.
func (s *system) restartCore() {
	s.endedCPU += cpuOf(s.core.PID())
	s.core.Stop(s.t)
	require.NoError(s.t, os.RemoveAll(s.core.Dir))
	s.core.Start(s.owner)
	s.core.AwaitReady(s.t)
}
