//go:build integration || full

package main

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow-bench/internal/bench"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// asProgram makes the test's binary run main.
const asProgram = "TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
	}

	pgtest.Main(m)
}

func run(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(environ, asProgram+"=1")
	cmd.Stdout = &out
	cmd.Stderr = &errs
	err := cmd.Run()
	if cmd.ProcessState == nil { // the program did not start
		t.Fatal(err)
	}

	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// startKafka returns the environment that selects a new broker.
func startKafka(t *testing.T) []string {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	broker, err := kafkaserver.Start(t.Context(), kafkaserver.Config{DataDir: t.TempDir(), Listener: port})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = broker.Close() })
	return []string{"CQRSFLOW_KAFKA_BROKERS=" + broker.Addr()}
}

func TestQueries(t *testing.T) {
	servers := append(startKafka(t), "CQRSFLOW_POSTGRES_URL="+pgtest.URL(t))
	code, out, errs := run(t, servers, "queries", "--orders=200", "--rounds=1", "--clients=2", "--turn=10ms", "--json")
	require.Zero(t, code, errs)
	var report bench.QueriesReport
	require.NoError(t, json.Unmarshal([]byte(out), &report))
	require.Len(t, report.Results, 13)
	assert.Equal(t, "gateway", report.Results[2].Server)
	assert.Positive(t, report.Results[2].Ratio)
}

func TestBench(t *testing.T) {
	kafka := startKafka(t)
	few := []string{"--commands", "300", "--partitions", "2", "--rounds", "1"}
	for name, c := range map[string]struct {
		args []string
		what string
	}{
		"commands": {args: []string{"commands"}, what: "commands"},
		"latency":  {args: []string{"commands", "--latency", "8"}, what: "commands-latency"},
		"guarded":  {args: []string{"commands", "--guarded"}, what: "commands"},
		"rate":     {args: []string{"commands", "--rate", "500"}, what: "commands-latency"},
	} {
		t.Run(name, func(t *testing.T) {
			profile := filepath.Join(t.TempDir(), "cpu")
			code, out, errs := run(t, kafka, append(append(c.args, few...), "--json", "--cpu-profile", profile)...)
			if code != 0 {
				t.Fatalf("exit code %d\n%s%s", code, out, errs)
			}

			var r bench.Report
			d := json.NewDecoder(strings.NewReader(out))
			d.DisallowUnknownFields()
			if err := d.Decode(&r); err != nil || d.More() {
				t.Fatalf("not one report: %v\n%s", err, out)
			}

			if r.Bench != c.what || r.Ratio <= 0 || r.Ours == (bench.Figures{}) || r.Bare == (bench.Figures{}) ||
				len(r.Inputs) == 0 {
				t.Errorf("%s", out)
			}

			if f, err := os.Stat(profile); err != nil || f.Size() == 0 {
				t.Errorf("profile: %v", err)
			}
		})
	}

	code, out, errs := run(t, kafka, append([]string{"commands"}, few...)...)
	if code != 0 || !strings.Contains(out, "bare loop") || !strings.Contains(out, "ratio") ||
		strings.Contains(out, "{") {
		t.Errorf("table: %d\n%s%s", code, out, errs)
	}
}

func TestBenchUsage(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)

	nowhere := t.TempDir()
	for name, c := range map[string]struct {
		args []string
		code int
		err  string
	}{
		"no Kafka": {args: []string{"commands", "--data", nowhere}, code: 2, err: "CQRSFLOW_KAFKA_BROKERS"},
		"no Postgres": {
			args: []string{"shop", "--kafka-brokers", "a:1", "--data", nowhere},
			code: 2,
			err:  "CQRSFLOW_POSTGRES_URL",
		},
		"Postgres is away": {
			args: []string{
				"queries", "--kafka-brokers", cluster.ListenAddrs()[0], "--postgres-url", "postgres://127.0.0.1:1/d",
			},
			code: 1,
			err:  "127.0.0.1",
		},
		"less than none": {
			args: []string{"commands", "--partitions=-1", "--kafka-brokers", "a:1"},
			code: 2,
			err:  "--partitions is -1",
		},
		"two at a time": {
			args: []string{"commands", "--rate", "1", "--latency", "1", "--kafka-brokers", "a:1"},
			code: 2,
			err:  "can't be used together",
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, out, errs := run(t, nil, c.args...)
			if code != c.code || out != "" || !strings.Contains(errs, c.err) {
				t.Errorf("exit code %d, want %d\n%s%s", code, c.code, out, errs)
			}
		})
	}
}

// People copy the commands of the benchmarks from their page. Their flags exist.
func TestDocumentedBenchmarks(t *testing.T) {
	text, err := os.ReadFile("../../benchmarks/README.md")
	commands := regexp.MustCompile(`(?m)^\$ cqrsflow-bench ([^#\n]*)`).FindAllStringSubmatch(string(text), -1)
	if err != nil || len(commands) == 0 {
		t.Fatalf("no commands: %v", err)
	}

	for _, c := range commands {
		if code, _, errs := run(t, nil, append(strings.Fields(c[1]), "--help")...); code != 0 {
			t.Errorf("%s: %s", c[0], errs)
		}
	}
}
