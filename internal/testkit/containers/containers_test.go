//go:build integration || full

package containers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/elastic/elastic-transport-go/v8/elastictransport"
	"github.com/elastic/go-elasticsearch/v8/esapi"
	"github.com/jackc/pgx/v5"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The tests also run their own binary as another process, in one of two modes.
const (
	leaveEnv = "CONTAINERS_TEST_LEAVE" // if set, creates a container and ends without removing it
	noneEnv  = "CONTAINERS_TEST_NONE"  // if set, behaves as if Docker were unavailable
)

func TestMain(m *testing.M) {
	if os.Getenv(leaveEnv) != "" {
		s, err := run(context.Background(), postgresSpec(), "leftover")
		if err != nil {
			fmt.Println("failed:", err)
			os.Exit(1)
		}

		fmt.Println(s.id)
		os.Exit(0)
	}

	if os.Getenv(noneEnv) != "" {
		docker.once.Do(func() { docker.err = errors.New("nobody there") })
	}

	Main(m, WithPostgres())
}

func kafkaClient(t *testing.T, k *KafkaServer, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(k.Brokers...), kgo.DisableClientMetrics()}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func commit(t *testing.T, k *KafkaServer, topic, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := kafkaClient(t, k, kgo.TransactionalID("test"), kgo.ProducerLinger(0))
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	require.NoError(t, cl.EndTransaction(ctx, kgo.TryCommit))
}

func read(t *testing.T, k *KafkaServer, topic string, n int) (values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := kafkaClient(t, k, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for len(values) < n {
		f := cl.PollFetches(ctx)
		require.NoError(t, f.Err())
		f.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}

	return values
}

// There is one test per server, because starting one takes seconds.
func TestKafka(t *testing.T) {
	testmode.RequireFull(t)
	k := Kafka(t)
	ctx := t.Context()
	_, err := kadm.NewClient(kafkaClient(t, k)).CreateTopic(ctx, 1, 1, nil, "events")
	require.NoError(t, err)
	commit(t, k, "events", "one")
	require.Equal(t, []string{"one"}, read(t, k, "events", 1))

	t.Run("kill and restart keep address and data", func(t *testing.T) {
		require.NoError(t, k.Kill(ctx))
		require.Error(t, dockerserver.KafkaReady(ctx, k.hostPort))
		require.NoError(t, k.Restart(ctx))
		commit(t, k, "events", "two")
		require.Equal(t, []string{"one", "two"}, read(t, k, "events", 2))
	})
	t.Run("pause freezes it", func(t *testing.T) {
		require.NoError(t, k.Pause(ctx))
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorIs(t, dockerserver.KafkaReady(short, k.hostPort), context.DeadlineExceeded)
		require.NoError(t, k.Unpause(ctx))
		commit(t, k, "events", "three")
		require.Equal(t, []string{"one", "two", "three"}, read(t, k, "events", 3))
	})
	t.Run("the log is at hand", func(t *testing.T) {
		require.Contains(t, k.Logs(ctx), "INFO")
	})
}

func TestPostgresIsShared(t *testing.T) {
	a := Postgres(t)
	ctx := t.Context()
	conn, err := pgx.Connect(ctx, a.URL)
	require.NoError(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "CREATE TABLE orders (id text); INSERT INTO orders VALUES ('1')")
	require.NoError(t, err)

	require.Equal(t, a.id, Postgres(t).id, "a second test gets the same server")
	var id string
	require.NoError(t, conn.QueryRow(ctx, "SELECT id FROM orders").Scan(&id))
	require.Equal(t, "1", id)
}

func TestOwnPostgres(t *testing.T) {
	testmode.RequireFull(t)
	var own *PostgresServer
	t.Run("test", func(t *testing.T) {
		own = Postgres(t, Env("POSTGRES_INITDB_ARGS", ""))
		ctx := t.Context()
		require.NotEqual(t, Postgres(t).id, own.id, "a server with options is not shared")

		conn, err := pgx.Connect(ctx, own.URL)
		require.NoError(t, err)
		_, err = conn.Exec(ctx, "CREATE TABLE t (id int); INSERT INTO t VALUES (1)")
		require.NoError(t, err)
		require.NoError(t, own.Kill(ctx))
		require.Error(t, conn.Ping(ctx))
		require.NoError(t, own.Restart(ctx))
		conn, err = pgx.Connect(ctx, own.URL)
		require.NoError(t, err)
		var n int
		require.NoError(t, conn.QueryRow(ctx, "SELECT count(*) FROM t").Scan(&n))
		require.Equal(t, 1, n)
		require.NoError(t, conn.Close(ctx))

		state, err := own.docker.ContainerInspect(ctx, own.id, client.ContainerInspectOptions{})
		require.NoError(t, err)
		require.Equal(t, t.Name(), state.Container.Config.Labels[labelTest])
	})
	if own == nil {
		t.Skip("the test itself was skipped or failed")
	}

	_, err := own.docker.ContainerInspect(t.Context(), own.id, client.ContainerInspectOptions{})
	require.ErrorContains(t, err, "No such container", "the server is removed with its test")
}

func TestElasticsearch(t *testing.T) {
	testmode.RequireFull(t)
	s := Elasticsearch(t)
	ctx := t.Context()
	node, err := url.Parse(s.URL)
	require.NoError(t, err)
	es, err := elastictransport.NewClient(elastictransport.WithURLs(node))
	require.NoError(t, err)
	send := func(request esapi.Request) string {
		res, err := request.Do(ctx, es)
		require.NoError(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.False(t, res.IsError(), "%s", body)
		return string(body)
	}
	send(esapi.IndexRequest{
		Index:      "orders",
		DocumentID: "1",
		Refresh:    "true",
		Body:       strings.NewReader(`{"customer":"Grace Hopper","cents":1250}`),
	})
	found := send(esapi.SearchRequest{
		Index: []string{"orders"},
		Body:  strings.NewReader(`{"query":{"match":{"customer":"hopper"}}}`),
	})
	require.Contains(t, found, `"_id":"1"`)

	require.NoError(t, s.Restart(ctx))
	require.Contains(t, send(esapi.GetRequest{Index: "orders", DocumentID: "1"}), `"cents":1250`)
}

func TestProgramIsKilledForItsMemory(t *testing.T) {
	testmode.RequireFull(t)
	limits := Limits{Memory: 64 << 20}
	ended := func(p *Program) (exit *Exit) {
		require.Eventually(t, func() bool {
			p.Peak()
			return errors.As(p.Ended(t.Context()), &exit)
		}, time.Minute, 10*time.Millisecond)
		return exit
	}
	require.Equal(t, &Exit{Code: 137, OutOfMemory: true}, ended(Run(t, "tail", limits, "/usr/bin/tail", "/dev/zero")),
		"tail keeps the last line, which never ends")
	require.Equal(t, &Exit{}, ended(Run(t, "true", limits, "/bin/true")))

	p := Run(t, "sleep", limits, "/bin/sleep", "60")
	require.NoError(t, p.Ended(t.Context()))
	require.Positive(t, p.Peak())
	require.Less(t, p.Peak(), limits.Memory)
}

func TestServerThatEndsIsReported(t *testing.T) {
	Require(t)
	sp := postgresSpec()
	sp.Cmd = []string{"postgres", "-c", "shared_buffers=nonsense"}
	_, err := run(t.Context(), sp, t.Name())
	require.ErrorContains(t, err, "ended with exit code")
	require.ErrorContains(t, err, "shared_buffers", "the error contains the server's log")
	requireNoneLeft(t)
}

func TestMissingImageIsReported(t *testing.T) {
	Require(t)
	t.Setenv("CQRSFLOW_POSTGRES_IMAGE", "cqrsflow.invalid/none:1")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // testcontainers retries for a long time
	defer cancel()
	_, err := run(ctx, postgresSpec(), t.Name())
	require.ErrorContains(t, err, "cqrsflow.invalid/none:1")
	require.ErrorContains(t, err, "CQRSFLOW_POSTGRES_IMAGE")
	requireNoneLeft(t)
}

// requireNoneLeft checks that no container of this test is left.
func requireNoneLeft(t *testing.T) {
	t.Helper()
	cli, err := connect()
	require.NoError(t, err)
	found, err := cli.ContainerList(t.Context(), client.ContainerListOptions{
		All:     true,
		Filters: client.Filters{}.Add("label", labelTest+"="+t.Name()),
	})
	require.NoError(t, err)
	require.Empty(t, found.Items)
}

// The containers of a process that could not remove them are removed by the next process.
func TestLeftoversAreRemoved(t *testing.T) {
	testmode.RequireFull(t)
	Require(t)
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), leaveEnv+"=1")
	out, err := child.Output()
	require.NoError(t, err, "%s", out)
	id := strings.TrimSpace(string(out))
	cli, err := connect()
	require.NoError(t, err)
	_, err = cli.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	require.NoError(t, err, "the container is left over")

	removeLeftovers(cli)
	_, err = cli.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	require.ErrorContains(t, err, "No such container")
}

// verdict records with which message a test was skipped or failed.
type verdict struct{ skipped, failed string }

func (v *verdict) Helper()                      {}
func (v *verdict) Skipf(f string, args ...any)  { v.skipped = fmt.Sprintf(f, args...) }
func (v *verdict) Fatalf(f string, args ...any) { v.failed = fmt.Sprintf(f, args...) }

func TestDemand(t *testing.T) {
	gone := errors.New("connection refused")
	var v verdict
	skipOrFail(&v, nil, "require")
	require.Equal(t, verdict{}, v)
	skipOrFail(&v, gone, "")
	require.Equal(t, verdict{skipped: "this test needs Docker, but Docker is unavailable: connection refused"}, v)
	v = verdict{}
	skipOrFail(&v, gone, "require")
	require.Equal(t, verdict{failed: "CQRSFLOW_INTEGRATION=require, but Docker is unavailable: connection refused"}, v)
}

// Without Docker, tests are skipped, or fail if it is required.
func TestWithoutDocker(t *testing.T) {
	for mode, want := range map[string]string{
		"":        "--- SKIP: TestPostgresIsShared",
		"require": "--- FAIL: TestPostgresIsShared",
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPostgresIsShared$", "-test.v")
		child.Env = append(os.Environ(), noneEnv+"=1", "CQRSFLOW_INTEGRATION="+mode)
		out, _ := child.CombinedOutput() // fails in one of the cases
		require.Contains(t, string(out), want)
		require.Contains(t, string(out), "Docker is unavailable: nobody there")
	}
}
