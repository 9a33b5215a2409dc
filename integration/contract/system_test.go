//go:build integration || full

package contract_test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const (
	allRoles      = "command,project,react,api"
	inboundTopic  = "bank-payments"
	outboundTopic = "public-bookings"
	// traceID is the trace of every input.
	traceID     = "4bf92f3577b34da6a3ce929d0e0e4736"
	traceParent = "00-" + traceID + "-00f067aa0ba902b7-01"
)

// system is the program in one process, with servers of its own. All topics have one partition, so that one input can
// hold up all later ones.
type system struct {
	harness.Target
	t          testing.TB
	executable string
	// serverURL leads to another database in the same PostgreSQL.
	serverURL string
	kafka     *kgo.Client
	search    *elastictest.Server
	functions *functions
	process   *harness.Process
	roles     string
	// without lists what the deployed release lacks.
	without []string
}

// newSystem starts a system with the consumers of the contract.
func newSystem(t *testing.T) *system {
	t.Parallel()
	s := newStoppedSystem(t)
	s.without = []string{"webhooks"}
	s.start()
	for _, c := range allConsumers {
		s.awaitStatus(t, c.name, "it runs", func(got status) bool { return got.State == "running" })
	}

	return s
}

func newStoppedSystem(t testing.TB) *system {
	testmode.RequireServers(t)
	executable, err := buildProgram()
	require.NoError(t, err)

	s := &system{t: t, executable: executable, search: elastictest.New(t), functions: newFunctions()}
	s.roles = allRoles
	s.Brokers, s.serverURL = harness.StartEmbedded(t)
	s.API = "http://" + harness.FreeAddr(t)
	s.Ops = "http://" + harness.FreeAddr(t)
	s.kafka = s.Kafka(t)
	_, err = kadm.NewClient(s.kafka).CreateTopics(t.Context(), 1, 1, nil, inboundTopic, outboundTopic)
	require.NoError(t, err)

	functions := httptest.NewServer(s.functions)
	t.Cleanup(functions.Close)
	s.Settings = []string{
		"CONTRACT_URL=" + functions.URL,
		"CONTRACT_INBOUND=" + inboundTopic,
		"CONTRACT_OUTBOUND=" + outboundTopic,
		"CQRSFLOW_KAFKA_BROKERS=" + s.Brokers,
		"CQRSFLOW_ELASTICSEARCH_URL=" + s.search.URL,
		"CQRSFLOW_SERVER=" + s.API,
		"CQRSFLOW_OPS_URL=" + s.Ops,
		"CQRSFLOW_TOKEN=" + harness.Token,
		"CQRSFLOW_POLICY_MODE=off",
		"CQRSFLOW_PERSONAL_DATA_KEYS=k0:" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+"padded")),
		"CQRSFLOW_PARTITIONS=1",
		"CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_PROCESSOR_SESSION_TIMEOUT=6s",
	}
	s.usePrefix("first")
	s.must(t, "topology", "apply")
	return s
}

// usePrefix switches to other topics and to an empty database.
func (s *system) usePrefix(prefix string) {
	s.Prefix = prefix
	s.Postgres = harness.Database(s.t, s.serverURL, prefix)
}

func (s *system) settings() []string {
	return slices.Concat(s.Settings, []string{
		"CQRSFLOW_PREFIX=" + s.Prefix, "CQRSFLOW_POSTGRES_URL=" + s.Postgres,
		"CONTRACT_WITHOUT=" + strings.Join(s.without, ","),
	})
}

// serve starts a process of the deployed release.
func (s *system) serve(flags ...string) *harness.Process {
	args := append([]string{"serve", "--data", s.t.TempDir()}, flags...)
	return harness.StartProgram(s.t, s.executable, "serve", s.settings(), args...)
}

// start starts the process that has the API, and waits for it.
func (s *system) start() {
	s.process = s.serve("--roles", s.roles,
		"--http", strings.TrimPrefix(s.API, "http://"), "--ops", strings.TrimPrefix(s.Ops, "http://"))
	poll.Eventually(s.t, harness.Timeout, "the process starts", func() error {
		require.True(s.t, s.process.Running(), "the process has ended")
		_, err := harness.Request(s.t.Context(), http.MethodGet, s.API+"/v1/pipeline/consumers", "")
		return err
	})
}

// deploy replaces the process by a release that lacks the given consumers or event types.
func (s *system) deploy(without ...string) {
	s.process.Terminate(s.t)
	s.without = append([]string{"webhooks"}, without...)
	s.start()
}

// restoreBackup takes a backup, loses all topics and the database, and starts the restored system.
// The release that takes the backup lacks the given consumers.
func (s *system) restoreBackup(unknown ...string) {
	s.restorePaused(func() {}, unknown...)
	s.must(s.t, "consumer", "resume", "--all", "--yes")
}

// restorePaused is like restoreBackup, but resumes nothing. It calls meanwhile between the backup and the loss.
func (s *system) restorePaused(meanwhile func(), unknown ...string) {
	dir := s.t.TempDir()
	files := []string{filepath.Join(dir, "backup"), "--key-file", filepath.Join(dir, "keys")}
	deployed := s.without
	s.without = slices.Concat(deployed, unknown)
	s.must(s.t, append([]string{"backup"}, files...)...)
	s.without = deployed
	meanwhile()
	require.NoError(s.t, s.process.Kill9())

	s.usePrefix(s.Prefix + "r")
	s.must(s.t, append([]string{"restore"}, files...)...)
	s.start()
}

// run runs a subcommand.
func (s *system) run(t testing.TB, args ...string) harness.Result {
	return harness.RunProgram(t, s.executable, s.settings(), "", args...)
}

// must runs a subcommand that must succeed, and returns its output.
func (s *system) must(t testing.TB, args ...string) string {
	t.Helper()
	result := s.run(t, args...)
	require.Zero(t, result.Code, "%v: %s", args, result)
	return result.Stdout + result.Stderr
}

func (s *system) jobs() harness.Jobs { return s.run }

// awaitJobs waits until a consumer has exactly count jobs in a state.
func (s *system) awaitJobs(t testing.TB, c consumer, state jobs.State, count int) []jobs.Job {
	t.Helper()
	return s.jobs().Await(t, count, "--consumer", c.name, "--state", string(state))
}

func (s *system) awaitDeadJob(t testing.TB, c consumer) jobs.Job {
	t.Helper()
	return s.awaitJobs(t, c, jobs.Dead, 1)[0]
}

// drop tries to drop one job.
func (s *system) drop(t testing.TB, job jobs.Job) harness.Result {
	return s.run(t, "jobs", "drop", string(job.ID), "--reason", harness.DropReason)
}

func (s *system) mustDrop(t testing.TB, job jobs.Job) {
	t.Helper()
	result := s.drop(t, job)
	require.Zero(t, result.Code, "drop %s: %s", job.ID, result)
}

// dropWaiting drops a consumer's waiting jobs during a pause, and returns their number.
func (s *system) dropWaiting(t testing.TB, c consumer) int {
	t.Helper()
	s.must(t, "consumer", "pause", c.name)
	dropped := s.jobs().Apply(t, "drop", "--consumer", c.name, "--state", "waiting")
	s.must(t, "consumer", "resume", c.name)
	return dropped
}

// post sends a request to the API until it succeeds.
func (s *system) post(t testing.TB, path, body string, headers ...string) {
	t.Helper()
	require.NoError(t, s.tryPost(path, body, headers...))
}

func (s *system) tryPost(path, body string, headers ...string) error {
	headers = append(headers, "Idempotency-Key: "+rand.Text())
	return poll.Try(harness.Timeout, func() error {
		resp, err := harness.Request(s.t.Context(), http.MethodPost, s.API+path, body, headers...)
		if err == nil && resp.Status/100 != 2 {
			return fmt.Errorf("%s: %v", path, resp)
		}

		return err
	})
}

// nameOf returns the personal data in the booking of an input.
func nameOf(input string) string { return "nameof" + input }

// feed gives every consumer one input: a booking whose deadline is due, or a record.
func (s *system) feed(input string) {
	booking := fmt.Sprintf(`{"guestId": %q, "contact": {"name": %q}, "anonymizeAt": %q}`,
		input, nameOf(input), time.Now().Format(time.RFC3339))
	s.post(s.t, "/v1/bookings/"+input+"/book", booking, "Traceparent: "+traceParent)

	record := &kgo.Record{
		Topic: inboundTopic, Key: []byte(input), Value: []byte("paid"),
		Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte(traceParent)}},
	}
	require.NoError(s.t, s.kafka.ProduceSync(s.t.Context(), record).FirstErr())
}

// pauseAll pauses all consumers, and waits until they have stopped.
func (s *system) pauseAll() {
	for _, c := range allConsumers {
		s.post(s.t, "/v1/pipeline/"+c.name+"/pause?reason=incident", "")
	}

	for _, c := range allConsumers {
		s.awaitStatus(s.t, c.name, "it is paused", func(got status) bool { return got.State == "paused" })
	}
}

func (s *system) resumeAll() {
	for _, c := range allConsumers {
		s.must(s.t, "consumer", "resume", c.name, "--yes")
	}
}

// status is an item of GET /v1/pipeline/consumers.
type status struct {
	Name, Kind, State, Problem         string
	Unknown                            string
	Lag, Waiting, Blocked, DeadLetters int
	Pause                              struct{ Reason string }
}

// readStatus returns the zero value for a consumer that is not listed.
func (s *system) readStatus(name string) (status, error) {
	var list struct{ Items []status }
	err := s.Get(s.t.Context(), "/v1/pipeline/consumers", func(body []byte) error {
		return json.Unmarshal(body, &list)
	})
	for _, item := range list.Items {
		if item.Name == name && item.Unknown != "" {
			return item, errors.New(item.Unknown)
		}
		if item.Name == name {
			return item, nil
		}
	}

	return status{}, err
}

func (s *system) awaitStatus(t testing.TB, name, what string, holds func(status) bool) (got status) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, name+": "+what, func() (err error) {
		if got, err = s.readStatus(name); err == nil && !holds(got) {
			return fmt.Errorf("its status is %+v", got)
		}

		return err
	})
	return got
}

// readMetric returns the value of the series with a name and its labels.
func (s *system) readMetric(series string) (value float64, err error) {
	resp, err := harness.Request(s.t.Context(), http.MethodGet, s.Ops+"/metrics", "")
	_, rest, found := strings.Cut(string(resp.Body), "\n"+series+" ")
	if !found {
		return 0, fmt.Errorf("there is no series %s (%w)", series, err)
	}

	_, err = fmt.Sscan(rest, &value)
	return value, err
}

// awaitMetric waits for the value of one of the metrics cqrsflow_consumer_*.
func (s *system) awaitMetric(t testing.TB, c consumer, metric string, want float64) {
	t.Helper()
	series := fmt.Sprintf("cqrsflow_consumer_%s{consumer=%q,kind=%q}", metric, c.name, c.kind)
	poll.Eventually(t, harness.Timeout, fmt.Sprint(series, " is ", want), func() error {
		got, err := s.readMetric(series)
		if err == nil && got != want {
			return fmt.Errorf("it is %v", got)
		}

		return err
	})
}
