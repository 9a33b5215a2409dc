package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

// runCLI runs a command.
func runCLI(t *testing.T, stdin string, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = commandLine.Run(t.Context(), &cmdline.Env{
		Program: shop(),
		Args:    args,
		Environ: environ,
		Stdin:   strings.NewReader(stdin),
		Stdout:  &out,
		Stderr:  &errs,
	})
	return code, out.String(), errs.String()
}

func TestAnApplicationUsesItsOwnName(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--help":                    "Usage: helpdesk <command>",
		"nothing":                   "See helpdesk --help",
		"version":                   "helpdesk ",
		"verify --help":             "'helpdesk",
		"user forget ada@a.example": "`helpdesk ",
		"consumer list":             "no `helpdesk dev` is running",
	} {
		t.Run(args, func(t *testing.T) {
			var output bytes.Buffer
			commandLine.Renamed(filepath.Join("bin", "helpdesk")).Run(t.Context(), &cmdline.Env{
				Program: shop(),
				Args:    strings.Fields(args),
				Environ: []string{"CQRSFLOW_DATA=" + t.TempDir()},
				Stdout:  &output,
				Stderr:  &output,
			})
			require.Contains(t, output.String(), want)
			require.NotRegexp(t, "(?m)(^|[`'])cqrsflow[ :]", output.String())
		})
	}
}

func TestAMissingCommandNamesItsPart(t *testing.T) {
	withoutFeatures, err := program.New(cqrsflow.Aggregate(order.Aggregate))
	require.NoError(t, err)

	for _, feature := range shop().Features {
		if feature.CommandLine.Commands == nil {
			continue
		}

		for _, command := range feature.CommandLine.Commands(shop()) {
			var stderr bytes.Buffer
			env := &cmdline.Env{Program: withoutFeatures, Args: []string{command.Name}, Stderr: &stderr}
			require.Equal(t, cmdline.ExitUsage, commandLine.Run(t.Context(), env))
			require.Contains(t, stderr.String(), "add "+feature.Name+".Part()")
		}
	}
}

func TestUsage(t *testing.T) {
	nowhere := t.TempDir()
	for name, c := range map[string]struct {
		args    []string
		environ []string
		code    int
		out     string
		err     string
	}{
		"help":            {args: []string{"--help"}, out: "Usage: cqrsflow <command>"},
		"help of one":     {args: []string{"topology", "apply", "--help-all"}, out: "--kafka-brokers=BROKERS"},
		"version":         {args: []string{"version"}, out: "cqrsflow "},
		"version, a flag": {args: []string{"--version"}, out: runtime.Version()},
		"nothing":         {args: nil, code: 2, err: "See cqrsflow --help"},
		"no such command": {args: []string{"bogus"}, code: 2, err: "unexpected argument bogus"},
		"no such flag":    {args: []string{"version", "--bogus"}, code: 2, err: "unknown flag --bogus"},
		"a flag is near":  {args: []string{"dev", "--htpp", "127.0.0.1:9000"}, code: 2, err: `"--http"`},
		"half a flag": {
			args: []string{"dev", "--parti", "3"},
			code: 2,
			err:  `unknown flag --parti, did you mean "--partitions"?`,
		},
		"near commands": {args: []string{"strem"}, code: 2, err: `unexpected argument strem, did you mean "stream"?`},
		"a near one":    {args: []string{"stream", "stat"}, code: 2, err: `"state"`},
		"unset variable": {
			args: []string{"jobs", "retry", "--stream", ""},
			code: 2,
			err:  `the argument after "jobs retry --stream" is empty`,
		},
		"verify an unknown index": {args: []string{"verify", "order_search"}, code: 2, err: "orders_search"},
		"bad value": {
			args: []string{"topology", "plan", "--partitions", "0"},
			code: 2,
			err:  `--partitions is "0": it must be from 1 to 10000`,
		},
		"bad variable": {
			args:    []string{"topology", "plan"},
			environ: []string{"CQRSFLOW_KAFKA_BROKER=a:1"},
			code:    2,
			err:     "did you mean CQRSFLOW_KAFKA_BROKERS?",
		},
		"no server": {
			args: []string{"topology", "plan", "--data", nowhere},
			code: 2,
			err:  "no `cqrsflow dev` is running on " + nowhere,
		},
		"no broker there": {
			args: []string{"topology", "plan", "--kafka-brokers", "127.0.0.1:1"},
			code: 1,
			err:  "CQRSFLOW_KAFKA_BROKERS",
		},
		"no API there": {
			args: []string{"stream", "show", "order/o-1", "--server", "http://127.0.0.1:1"},
			code: 1,
			err:  "server (--server or CQRSFLOW_SERVER)",
		},
		"ready, nobody": {
			args: []string{"ready", "--ops-url", "http://127.0.0.1:1"},
			code: 1,
			err:  "ops.url (--ops-url or CQRSFLOW_OPS_URL)",
		},
		"smoke, no API": {
			args: []string{"smoke", "--server", "http://127.0.0.1:1"},
			code: 1,
			err:  "decide a command of experiments",
		},
		"no aggregate": {
			args: []string{"stream", "show", "house/1"},
			code: 2,
			err:  `unknown aggregate type "house"; there are user, experiment, order, customer`,
		},
		"no stream":  {args: []string{"stream", "show", "o-1"}, code: 2, err: "write AGGREGATE/ID"},
		"bad stream": {args: []string{"stream", "show", "order/o 1"}, code: 2, err: "the stream ID"},
		"no such command of the aggregate": {
			args: []string{"publish", "order/o-1", "burn"}, code: 2,
			err: `order has no command "burn"; it has place, `,
		},
		"serve, no role":      {args: []string{"serve"}, code: 2, err: "serve needs roles (--roles or CQRSFLOW_ROLES)"},
		"serve, no such role": {args: []string{"serve", "--roles", "comand"}, code: 2, err: "did you mean command?"},
		"serve, no servers": {
			args: []string{"serve", "--roles", "command,project,api"}, code: 2,
			err: "the roles project, api need postgres.url (--postgres-url or CQRSFLOW_POSTGRES_URL)",
		},
		"serve, no broker": {
			args: []string{
				"serve", "--policy-mode", "off", "--roles", "command", "--ops", "127.0.0.1:0",
				"--kafka-brokers", "127.0.0.1:1", "--data", nowhere,
			},
			code: 1,
			err:  "CQRSFLOW_KAFKA_BROKERS",
		},
		"await without waiting": {
			args: []string{"publish", "order/o-1", "pay", "--await", "order.v1.OrderPaid", "--wait", "0"},
			code: 2,
			err:  "--await needs a --wait",
		},
		"bad command ID": {
			args: []string{"publish", "order/o-1", "pay", "--id", "é"},
			code: 2,
			err:  "printable ASCII",
		},
		"two times": {
			args: []string{"stream", "state", "order/o-1", "--version", "1", "--recorded-at", "2026-01-01T00:00:00Z"},
			code: 2,
			err:  "can't be used together",
		},
		"no file": {
			args: []string{"import", "cdnow", "/does/not/exist", "--dry-run"},
			code: 1,
			err:  "no such file",
		},
		"no such data": {
			args: []string{"import", "cdnow", "-", "--dry-run"}, code: 1,
			err: "-: the file is empty",
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, stdout, stderr := runCLI(t, "", c.environ, c.args...)
			if code != c.code || !strings.Contains(stdout, c.out) || !strings.Contains(stderr, c.err) {
				t.Errorf("exit code %d, want %d\nstdout: %s\nstderr: %s", code, c.code, stdout, stderr)
			}
			if c.code == 0 && stderr != "" || c.code == 2 && stdout != "" {
				t.Errorf("stdout: %s\nstderr: %s", stdout, stderr)
			}
		})
	}
}

// Missing settings are accepted, because they may come from elsewhere. Invalid ones are reported.
func TestConfigCheck(t *testing.T) {
	files := map[string]string{}
	for name, text := range map[string]string{
		"right": "roles: [api]\nprocessor: {workers: 4}",
		"key":   "processor: {worker: 4}",
		"value": "processor: {workers: 0}",
	} {
		files[name] = filepath.Join(t.TempDir(), name+".yaml")
		if err := os.WriteFile(files[name], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if code, out, errs := runCLI(t, "", nil, "config", "check", files["right"]); code != 0 ||
		!strings.Contains(out, "right.yaml") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}

	code, _, errs := runCLI(t, "", nil, "config", "check", files["right"], files["key"], files["value"])
	if code != cmdline.ExitUsage || !strings.Contains(errs, "did you mean processor.workers?") ||
		!strings.Contains(errs, "it must be from 1 to 64") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
}

// Exit code 2 tells the chart's Job not to retry.
func TestApplyRejectedByKafka(t *testing.T) {
	code, _, errs := runCLI(t, "", nil, "topology", "apply", "--kafka-brokers", brokers(t), "--replication", "3",
		"--data", t.TempDir())
	if code != cmdline.ExitUsage || !strings.Contains(errs, "INVALID_REPLICATION_FACTOR") ||
		!strings.Contains(errs, "CQRSFLOW_REPLICATION") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
}

func TestVersionJSON(t *testing.T) {
	_, out, _ := runCLI(t, "", nil, "version", "--json")
	var v versionInfo
	if err := json.Unmarshal([]byte(out), &v); err != nil || v.Version == "" || v.Go == "" {
		t.Errorf("%s: %v", out, err)
	}
}

// Values that the linker has set take precedence, because images may be built without a repository.
func TestVersionOfTheLinker(t *testing.T) {
	linkedVersion = "v1.2.3"
	linkedCommit = "0123456789abcdef"
	linkedDate = "2026-01-02T03:04:05Z"
	defer func() {
		linkedVersion = ""
		linkedCommit = ""
		linkedDate = ""
	}()
	if _, out, _ := runCLI(t, "", nil, "version"); !strings.Contains(out, "cqrsflow v1.2.3 ") ||
		!strings.Contains(out, " 0123456789ab 2026-01-02T03:04:05Z") {
		t.Error(out)
	}
}

// brokers starts a Kafka broker and returns its address.
func brokers(t *testing.T) string {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
	}))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(c)
	t.Cleanup(c.Close)
	return strings.Join(c.ListenAddrs(), ",")
}

func TestTopology(t *testing.T) {
	kafka := []string{"CQRSFLOW_KAFKA_BROKERS=" + brokers(t)}
	flags := []string{"--replication", "1", "--partitions", "2"}
	on := func(words ...string) []string { return append(append([]string{"topology"}, words...), flags...) }
	code, out, errs := runCLI(t, "", kafka, on("plan")...)
	if code != 0 || !strings.Contains(out, "create topic cqrsflow.order.events: 2 partitions, 1 replicas") {
		t.Fatalf("plan: %d\n%s%s", code, out, errs)
	}

	code, out, _ = runCLI(t, "", kafka, on("verify")...)
	if code != 1 || !strings.Contains(out, "topic cqrsflow.order.commands does not exist") {
		t.Errorf("verify before: %d\n%s", code, out)
	}

	code, out, errs = runCLI(t, "", kafka, on("apply")...)
	if code != 0 {
		t.Fatalf("apply: %d\n%s%s", code, out, errs)
	}

	code, out, _ = runCLI(t, "", kafka, on("apply")...)
	if code != 0 || !strings.Contains(out, "nothing to change") {
		t.Errorf("apply again: %d\n%s", code, out)
	}

	code, out, _ = runCLI(t, "", kafka, on("verify")...)
	if code != 0 || !strings.Contains(out, "no problems found") {
		t.Errorf("verify: %d\n%s", code, out)
	}

	var plan topology.Plan
	code, out, _ = runCLI(t, "", kafka, on("plan", "--json", "--prefix", "other")...)
	// and the topics for schemas, consumers and operations
	if err := json.Unmarshal([]byte(out), &plan); code != 0 || err != nil ||
		len(plan.Changes) != 6*len(shop().Names())+3 {
		t.Errorf("plan --json: %d, %v\n%s", code, err, out)
	}

	for _, args := range [][]string{{"recover"}, {"restore", t.TempDir()}} {
		if code, _, errs := runCLI(t, "", kafka, args...); code != 2 || !strings.Contains(errs, "--by") {
			t.Errorf("%s without an author: %d\n%s", args[0], code, errs)
		}
	}

	kafka = append(kafka, "CQRSFLOW_BY=on-call")
	code, out, _ = runCLI(t, "", kafka, "recover")
	if code != 0 || !strings.Contains(out, "Kafka shows no loss") {
		t.Errorf("recover: %d\n%s", code, out)
	}

	var done backup.Result
	code, out, _ = runCLI(t, "", kafka, "recover", "--json")
	if err := json.Unmarshal([]byte(out), &done); code != 0 || err != nil || done.Lost == nil || len(done.Lost) > 0 {
		t.Errorf("recover --json: %d, %v\n%s", code, err, out)
	}

	code, out, _ = runCLI(t, "", kafka, "recover", "--lost", "cqrsflow.order.events/1")
	for _, want := range []string{
		"recovered: cqrsflow.order.events/1 has lost records",
		"cqrsflow projection rebuild NAME",
		"The reactor purchases waits for `consumer seek purchases",
	} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("recover --lost: %d, without %q\n%s", code, want, out)
		}
	}

	code, _, errs = runCLI(t, "", kafka, "recover", "--lost", "order/1")
	if code == 0 || !strings.Contains(errs, "write TOPIC or TOPIC/PARTITION") {
		t.Errorf("recover from nonsense: %d\n%s", code, errs)
	}
}

// processing starts a Kafka broker with topics, and a processor.
func processing(t *testing.T) []string {
	t.Helper()
	addr := brokers(t)
	environ := []string{"CQRSFLOW_KAFKA_BROKERS=" + addr, "CQRSFLOW_BY=on-call"}
	if code, out, errs := runCLI(t, "", environ, "topology", "apply", "--replication", "1", "--partitions",
		"2"); code != 0 {
		t.Fatalf("apply: %d\n%s%s", code, out, errs)
	}

	p, err := producerserver.NewProcessor(producerserver.ProcessorConfig{
		Kafka:    []kgo.Opt{kgo.SeedBrokers(addr)},
		Types:    shop().Types,
		Dir:      t.TempDir(),
		Instance: "test",
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := p.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { stop(); running.Wait() })
	return environ
}

// published is what publish prints.
type published struct {
	CommandID, Outcome, Code, Position string
	Replayed                           bool
	Version                            *int64
	Offset                             *int64
	Errors                             []event.FieldError
	Events                             []struct{ Type string }
	State                              json.RawMessage
	Awaited                            *published
}

func TestPublish(t *testing.T) {
	environ := processing(t)
	const body = `{"customer":"ada","lines":[{"sku":"a","quantity":2,"price":{"amount":"1.50","currency":"EUR"}}]}`
	publish := func(stdin string, args ...string) (int, published, string) {
		t.Helper()
		code, out, errs := runCLI(t, stdin, environ, append([]string{"publish", "--json"}, args...)...)
		var p published
		if err := json.Unmarshal([]byte(out), &p); err != nil {
			t.Fatalf("%v: %v\n%s%s", args, err, out, errs)
		}

		return code, p, errs
	}
	code, p, errs := publish("", "order/o-1", "place", body, "--id", "one", "--time", "1997-01-01T00:00:00Z")
	if code != 0 || p.Outcome != "accepted" || *p.Version != 1 || p.CommandID != "one" || len(p.Events) != 1 ||
		p.Events[0].Type != "order.v1.OrderPlaced" ||
		!strings.Contains(string(p.State), "1997-01-01T00:00:00Z") || p.Position == "" {
		t.Errorf("place: %d, %+v, %s\n%s", code, p, p.State, errs)
	}

	code, p, _ = publish(body, "order/o-1", "place", "-", "--id", "one", "--time", "1997-01-01T00:00:00Z")
	if code != 0 || !p.Replayed {
		t.Errorf("repeated: %d, %+v", code, p)
	}

	code, p, _ = publish("", "orders/o-1", "ship")
	if code != 1 || p.Outcome != "rejected" || p.Code != "order_not_paid" || p.State == nil {
		t.Errorf("ship: %d, %+v", code, p)
	}

	code, p, _ = publish("", "order/o-1", "pay", "--expected-version", "0")
	if code != 1 || p.Outcome != "conflict" {
		t.Errorf("pay: %d, %+v", code, p)
	}

	file := filepath.Join(t.TempDir(), "body.json")
	if err := os.WriteFile(file, []byte(`{"customer":"","lines":[]}`), 0o600); err != nil {
		t.Fatal(err)
	}

	code, p, _ = publish("", "order/o-2", "order.v1.PlaceOrder", "@"+file)
	if code != 1 || p.Outcome != "invalid" || len(p.Errors) < 2 {
		t.Errorf("invalid: %d, %+v", code, p)
	}

	code, p, _ = publish("", "order/o-1", "pay", "--wait", "0")
	if code != 0 || p.Offset == nil || p.CommandID == "" {
		t.Errorf("without waiting: %d, %+v", code, p)
	}

	code, out, _ := runCLI(t, "", environ, "publish", "order/o-3", "pay")
	if code != 1 || !strings.Contains(out, "rejected  order_not_found: ") {
		t.Errorf("for people: %d\n%s", code, out)
	}
}
