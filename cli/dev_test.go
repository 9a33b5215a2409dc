//go:build integration || full

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// asProgram is the variable that makes the test binary run as cqrsflow, for tests that kill it.
const asProgram = "TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		Main(allParts()...)
	}

	testmode.SetParallelism(4) // half of the time, a program waits for its servers
	os.Exit(m.Run())
}

// running is a running `cqrsflow dev`.
type running struct {
	t      *testing.T
	dir    string
	pid    int // of a separate process
	stdout *output
	stderr *output
	ended  chan int
	stop   func()
	kill   func()
}

func devArgs(dir string, more ...string) []string {
	return append([]string{
		"dev", "--data", dir, "--http", "127.0.0.1:0", "--ops", "127.0.0.1:0", "--kafka",
		"127.0.0.1:0", "--partitions", "4",
	}, more...)
}

// startDev runs dev within the test.
func startDev(t *testing.T, dir string, more ...string) *running {
	t.Helper()
	testmode.RequireServers(t)
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{
		t:      t,
		dir:    dir,
		stdout: newOutput(),
		stderr: newOutput(),
		ended:  make(chan int, 1),
		stop:   cancel,
		kill:   cancel,
	}
	go func() {
		r.ended <- commandLine.Run(ctx, &cmdline.Env{
			Program: shop(),
			Args:    devArgs(dir, more...),
			Stdin:   strings.NewReader(""),
			Stdout:  r.stdout,
			Stderr:  r.stderr,
		})
	}()
	t.Cleanup(func() { cancel(); r.wait() })
	return r
}

// spawnDev runs dev as a separate process.
func spawnDev(t *testing.T, dir string, more ...string) *running {
	t.Helper()
	return spawn(t, os.Args[0], dir, more...)
}

// spawn runs the command dev of a program.
func spawn(t *testing.T, program, dir string, more ...string) *running {
	t.Helper()
	return spawnCommand(t, program, dir, devArgs(dir, more...)...)
}

// spawnCommand runs a program, whose data directory is dir, as a separate process.
func spawnCommand(t *testing.T, program, dir string, args ...string) *running {
	t.Helper()
	testmode.RequireServers(t)
	r := &running{t: t, dir: dir, stdout: newOutput(), stderr: newOutput(), ended: make(chan int, 1)}
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	cmd.Stdout, cmd.Stderr = r.stdout, r.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	r.pid = cmd.Process.Pid
	r.stop = func() { _ = cmd.Process.Signal(os.Interrupt) }
	r.kill = func() { _ = cmd.Process.Kill() }
	go func() {
		_ = cmd.Wait()
		r.ended <- cmd.ProcessState.ExitCode()
	}()
	t.Cleanup(func() { r.kill(); r.wait() })
	return r
}

// wait waits for the end and returns the exit code. It can be called more than once.
func (r *running) wait() int {
	select {
	case code := <-r.ended:
		r.ended <- code
		return code
	case <-time.After(time.Minute):
		r.t.Errorf("the program does not end\n%s", r.stderr)
		return -1
	}
}

// await blocks until dev has printed text.
func (r *running) await(text string) {
	r.t.Helper()
	deadline := time.After(3 * time.Minute)
	for !strings.Contains(r.stdout.String(), text) {
		select {
		case <-r.stdout.news:
		case code := <-r.ended:
			r.ended <- code
			if strings.Contains(r.stderr.String(), pgserver.ErrNoBinaries.Error()) &&
				os.Getenv("CQRSFLOW_INTEGRATION") != "require" {
				r.t.Skipf("PostgreSQL is not installed and could not be downloaded:\n%s", r.stderr)
			}

			r.t.Fatalf("dev ended with %d before it printed %q\n%s%s", code, text, r.stdout, r.stderr)
		case <-deadline:
			r.t.Fatalf("dev does not print %q\n%s%s", text, r.stdout, r.stderr)
		}
	}
}

func (r *running) file() *datadir.DevFile {
	r.t.Helper()
	f, err := datadir.FindDevFile(r.dir)
	if err != nil || f == nil {
		r.t.Fatalf("dev.json: %+v, %v", f, err)
	}

	return f
}

// get sends a GET request to the HTTP API and decodes the response. Any status other than 200 fails the test.
func (r *running) get(path string, out any) {
	r.t.Helper()
	if status := r.tryGet(path, out); status != http.StatusOK {
		r.t.Fatalf("%s: %d", path, status)
	}
}

func (r *running) tryGet(path string, out any) (status int) {
	r.t.Helper()
	resp := r.send(http.MethodGet, path, "", r.file().Token)
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		r.t.Fatalf("%s: %v", path, err)
	}

	return resp.StatusCode
}

// send sends a request with a token and headers, which are alternating names and values. The caller must close the
// response's body.
func (r *running) send(method, path, body, token string, headers ...string) *http.Response {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.file().Server+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}

	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(jobs.AuthorHeader, "on-call")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}

	return resp
}

// client runs a client command on the dev and checks its exit code.
func (r *running) client(code int, args ...string) string {
	r.t.Helper()
	got, out, errs := runCLI(r.t, "", nil, append(args, "--data", r.dir)...)
	if got != code {
		r.t.Errorf("%v: exit code %d, want %d\n%s%s", args, got, code, out, errs)
	}

	return out
}

// The parts of a running dev that need no restart. They share one, because each start takes seconds.
func TestRunningDev(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("seven lamps over the quay"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := collect(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.url) // so this test cannot run beside others
	t.Setenv("OTEL_SERVICE_NAME", "shop")
	t.Setenv("OTEL_METRIC_EXPORT_INTERVAL", "500")
	d := startDev(t, filepath.Join(t.TempDir(), "data"), "--dev-password-file", password, "--log-level", "info",
		"--import", cdnowFile(t, 2))
	d.await("All read models are complete")
	for _, part := range []struct {
		name string
		test func(*running)
	}{
		{"policies", enforcesPolicies},
		{"users", administersUsers},
		{"foreign hosts", rejectsForeignHosts},
		{"Git", keepsItsSecretsOutOfGit},
		{"traces", c.followsACommand},
		{"metrics", c.countsCommands},
	} {
		t.Run(part.name, func(t *testing.T) {
			within := *d
			within.t = t
			part.test(&within)
		})
	}
}

// The whole program on embedded servers: commands through each interface, everything that shows them, a restart and a
// reset.
func TestDev(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	d := startDev(t, dir)
	d.await("Ctrl-C stops")
	for _, want := range []string{
		"cqrsflow dev is ready", d.file().Server + "/docs", d.file().Server + "/console",
		d.file().Kafka, d.file().Postgres, "/v1/orders/o-1/place", "unsigned commands act as service:dev",
	} {
		if !strings.Contains(d.stdout.String(), want) {
			t.Errorf("the first screen lacks %q:\n%s", want, d.stdout)
		}
	}

	if code, _, errs := runCLI(t, "", nil, devArgs(dir)...); code != 1 ||
		!strings.Contains(errs, "another cqrsflow is running") || !strings.Contains(errs, dir) {
		t.Errorf("a second dev: %d, %s", code, errs)
	}

	if token := d.file().Token; strings.ContainsAny(token, "=/") {
		t.Errorf("a browser cannot send the token %q as a subprotocol of a WebSocket", token)
	}

	documentsAreCurrent(t, d)
	place := `{"customer":"ada","lines":[{"sku":"cd","name":"CD","quantity":1,"total":{"amount":"11.77","currency":"USD"}}]}`
	resp := d.send(http.MethodPost, "/v1/orders/o-1/place", place, d.file().Token)
	_ = resp.Body.Close()
	position := resp.Header.Get("Cqrs-Position")
	if resp.StatusCode != 200 || position == "" {
		t.Fatalf("place: %s, position %q", resp.Status, position)
	}

	if out := d.client(0, "publish", "order/o-1", "annotate", `{"text":"a gift"}`); !strings.Contains(out,
		"version   2") {
		t.Errorf("publish: %s", out)
	}

	d.client(1, "publish", "order/o-1", "ship")
	awaitReadModels(t, d)
	pipelineShows(t, d)
	consoleShows(t, d, "order/o-1", "OrderPlaced", "OrderAnnotated", "<ins>a gift</ins>", "Sample admin")
	if out := d.client(0, "stream", "show", "order/o-1"); !strings.Contains(out, "order.v1.OrderPlaced") ||
		!strings.Contains(out, "order.v2.OrderAnnotated") {
		t.Errorf("stream show: %s", out)
	}

	if out := d.client(0, "stream", "state", "order/o-1", "--version", "1"); strings.Contains(out, "a gift") ||
		!strings.Contains(out, `"status": "placed"`) {
		t.Errorf("stream state: %s", out)
	}

	if out := d.client(0, "stream", "diff", "order/o-1", "1", "2"); !strings.Contains(out, "a gift") {
		t.Errorf("stream diff: %s", out)
	}

	belongsTogether(t, d)
	d.client(0, "verify", "order/o-1")
	d.client(0, "verify")
	if out := d.client(0, "projection", "list"); !strings.Contains(out, "cqrsflow.experiments.v1  Stable") {
		t.Errorf("projection list: %s", out)
	}

	if out := d.client(0, "jobs", "list"); !strings.Contains(out, "no jobs") {
		t.Errorf("jobs list: %s", out)
	}

	d.client(1, "jobs", "retry", string(jobs.NewID("orders", "unknown")))
	d.client(1, "jobs", "drop", string(jobs.NewID("history", "unknown")), "--reason", "a test")
	d.client(0, "topology", "verify")
	rebuildAndHeal(t, d)
	for _, path := range []string{
		"/metrics", "/livez", "/readyz", "/startupz", "/debug/pprof/", "/debug/vars",
		"/users", "/jobs", "/versions",
	} {
		resp, err := http.Get(d.file().Server + path)
		if err != nil {
			t.Fatal(err)
		}

		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound {
			t.Errorf("%s is on the public port: %s", path, resp.Status)
		}
	}

	if out := d.client(0, "ready"); !strings.Contains(out, "command ") || strings.Contains(out, "not ready") {
		t.Errorf("ready: %s", out)
	}

	rebuildsOverHTTP(t, d)
	smoked := d.client(0, "smoke")
	for _, want := range []string{
		"decide a command of orders       rejected, as intended: ", "list orders",
		"search orders",
	} {
		if !strings.Contains(smoked, want) {
			t.Errorf("smoke lacks %q:\n%s", want, smoked)
		}
	}

	for path, want := range map[string]string{
		"/metrics":          `cqrsflow_command_outcomes_total{aggregate="order",kind="rejected",replayed="false"} 1`,
		"/readyz":           `"ready":true`,
		"/v1/pipeline/jobs": `"unauthenticated"`,
	} {
		resp, err := http.Get(d.file().Ops + path)
		if err != nil {
			t.Fatal(err)
		}

		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("%s lacks %s (%v):\n%s", path, want, err, body)
		}
	}

	d.stop()
	if code := d.wait(); code != 0 {
		t.Fatalf("dev ended with %d\n%s", code, d.stderr)
	}

	if f, err := datadir.FindDevFile(dir); f != nil || err != nil {
		t.Errorf("dev.json was left: %+v, %v", f, err)
	}

	again := startDev(t, dir)
	again.await("Ctrl-C stops")
	var order struct {
		Version int    `json:"version"`
		Status  string `json:"status"`
	}
	again.get("/v1/orders/o-1", &order)
	if order.Version != 2 || order.Status != "placed" {
		t.Errorf("after a restart: %+v", order)
	}

	again.client(0, "publish", "order/o-1", "pay", "--expected-version", "2")
	again.stop()
	if code := again.wait(); code != 0 {
		t.Fatalf("dev ended with %d\n%s", code, again.stderr)
	}

	file := filepath.Join(dir, "mine")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	fresh := startDev(t, dir, "--reset")
	fresh.await("Ctrl-C stops")
	var list struct {
		Items []any `json:"items"`
	}
	fresh.get("/v1/orders", &list)
	if len(list.Items) != 0 {
		t.Errorf("after a reset: %v", list.Items)
	}

	if _, err := os.Stat(file); err != nil {
		t.Errorf("a reset deleted a file that is not its own: %v", err)
	}
}

// belongsTogether checks that events caused by one command, directly or through a reactor, can be found by its
// correlation ID.
func belongsTogether(t *testing.T, d *running) {
	t.Helper()
	d.client(0, "publish", "order/o-2", "place",
		`{"customer":"bea","lines":[{"sku":"cd","quantity":1,"total":{"amount":"2.00","currency":"USD"}}]}`, "--id",
		"place-o-2")
	d.client(0, "publish", "order/o-2", "pay", "--id", "pay-o-2")
	type related struct{ Aggregate, Stream, Type, CausedBy string }
	var found struct{ Items []related }
	poll.Within(t, time.Minute, "the purchase follows from the payment", func() bool {
		d.get("/v1/events?correlation=pay-o-2", &found)
		return len(found.Items) > 1
	})
	want := []related{
		{"order", "o-2", "order.v1.OrderPaid", ""},
		{"customer", "bea", "customer.v1.PurchaseRecorded", "order/o-2/2"},
	}
	if !slices.Equal(found.Items, want) {
		t.Errorf("the related events are %+v", found.Items)
	}

	if out := d.client(0, "publish", "order/o-2", "pay", "--id", "pay-o-2", "--await",
		"order.v1.OrderShipped, customer.v1.PurchaseRecorded"); !strings.Contains(out, "customer/bea") {
		t.Errorf("a repeat that waits for what has followed: %s", out)
	}

	d.client(1, "stream", "state", "order/o-2", "--version", "0")
}

// awaitReadModels waits until the read models include everything that has been published so far.
func awaitReadModels(t *testing.T, d *running) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		var order struct {
			Version int `json:"version"`
		}
		var found struct {
			Total int `json:"total"`
		}
		var events struct {
			Items []any `json:"items"`
		}
		d.tryGet("/v1/orders/o-1", &order)
		d.tryGet("/v1/orders?q=gift", &found)
		d.tryGet("/v1/orders/o-1/events", &events)
		if order.Version == 2 && found.Total == 1 && len(events.Items) == 2 {
			return
		}

		if time.Now().After(deadline) {
			t.Fatalf("the read models are not complete: version %d, %d found, %d events",
				order.Version, found.Total, len(events.Items))
		}
	}
}

// If a topic of the embedded Kafka is lost, dev reports the loss and does not start. After a recovery, it continues.
func TestDevRecovers(t *testing.T) {
	testmode.RequireFull(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	d := startDev(t, dir)
	d.await("Ctrl-C stops")
	const body = `{"customer":"ada","lines":[{"sku":"cd","name":"CD","quantity":1,"total":{"amount":"11.77","currency":"USD"}}],"notes":"a gift"}`
	d.client(0, "publish", "order/o-1", "place", body)
	d.client(0, "publish", "order/o-1", "annotate", `{"text":"a gift"}`)
	awaitReadModels(t, d)
	d.client(1, "recover") // while it runs
	cl, err := kgo.NewClient(kgo.SeedBrokers(d.file().Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).DeleteTopics(t.Context(), "cqrsflow.order.events"); err != nil {
		t.Fatal(err)
	}

	d.stop()
	if code := d.wait(); code != 0 {
		t.Fatalf("dev ended with %d\n%s", code, d.stderr)
	}

	d = startDev(t, dir)
	if code := d.wait(); code == 0 {
		t.Fatal("dev has ended without an error")
	}

	for _, want := range []string{"has lost records", "cqrsflow.order.events/", "cqrsflow recover"} {
		if !strings.Contains(d.stderr.String(), want) {
			t.Errorf("the error lacks %q:\n%s", want, d.stderr)
		}
	}

	readyz := func(part string) string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, d.file().Ops+"/readyz", nil)
		if err != nil {
			t.Fatal(err)
		}

		req.Header.Set("Authorization", "Bearer "+d.file().Token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var r ops.Readiness
		if err := json.NewDecoder(resp.Body).Decode(&r); err != nil {
			t.Fatal(err)
		}

		for _, p := range r.Parts {
			if p.Name == part {
				return p.Reason
			}
		}

		return ""
	}

	var done backup.Result
	if out := d.client(0, "recover", "--json"); json.Unmarshal([]byte(out), &done) != nil || len(done.Lost) != 1 ||
		done.Lost[0].Topic != "cqrsflow.order.events" {
		t.Errorf("recover: %s", out)
	}

	d = startDev(t, dir)
	poll.Within(t, time.Minute, "dev runs", func() bool {
		f, err := datadir.FindDevFile(dir)
		return err == nil &&
			f != nil
	})
	poll.Within(t, time.Minute, "the processor serves", func() bool {
		return strings.HasSuffix(readyz("command"), " partitions")
	})
	d.client(0, "consumer", "pause", "purchases")
	d.client(0, "consumer", "seek", "purchases", "--to", "end", "--yes")
	d.client(0, "consumer", "resume", "purchases", "--yes")
	if out := d.client(0, "publish", "order/o-1", "place", body); !strings.Contains(out, "version   1") {
		t.Errorf("publish: %s", out)
	}

	poll.Within(t, time.Minute, "the projection says what to do", func() bool {
		return strings.Contains(readyz("project/orders"), "cqrsflow projection rebuild orders")
	})
	var order struct {
		Version int `json:"version"`
	}
	d.get("/v1/orders/o-1", &order)
	if order.Version != 2 {
		t.Errorf("the old row is gone: %+v", order)
	}

	d.client(0, "topology", "verify")
	if out := d.client(0, "projection", "rebuild",
		"--all"); strings.Count(out, "readers now see version 2") != projections {
		t.Errorf("rebuild: %s", out)
	}

	d.get("/v1/orders/o-1", &order)
	if order.Version != 1 {
		t.Errorf("the row is still the old one: %+v", order)
	}

	d.client(0, "verify", "orders")
}

// All ports that are in use are reported together, each with its flag.
func TestTakenPorts(t *testing.T) {
	taken := func() string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l.Addr().String()
	}
	http := taken()
	ops := taken()
	kafka := taken()
	dir := t.TempDir()
	for name, c := range map[string]struct {
		args  []string
		flags map[string]string
	}{
		"dev": {
			[]string{"dev", "--data", dir, "--http", http, "--ops", ops, "--kafka", kafka},
			map[string]string{"--http": http, "--ops": ops, "--kafka": kafka},
		},
		"serve": {
			[]string{
				"serve", "--roles", "gateway", "--postgres-url", "postgres://a@127.0.0.1:1/x", "--http", http,
				"--ops", ops,
			},
			map[string]string{"--http": http, "--ops": ops},
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, _, stderr := runCLI(t, "", nil, c.args...)
			lines := strings.Split(strings.TrimSpace(stderr), "\n")
			if code != 1 || len(lines) != len(c.flags) {
				t.Errorf("%d\n%s", code, stderr)
			}

			for flag, addr := range c.flags {
				if !slices.ContainsFunc(lines, func(l string) bool {
					return strings.Contains(l, flag+" ") && strings.Contains(l, addr)
				}) {
					t.Errorf("no line has %s with %s:\n%s", flag, addr, stderr)
				}
			}
		})
	}

	if left, err := os.ReadDir(dir); err != nil || slices.ContainsFunc(left, os.DirEntry.IsDir) {
		t.Errorf("something was started: %v, %v", left, err)
	}
}

// Problems with ports, folders and files are reported before anything is started, with the setting to change.
func TestDevFailsToStart(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"HTTP port":  {[]string{"--http", taken.Addr().String()}, "--http"},
		"ops port":   {[]string{"--ops", taken.Addr().String()}, "--ops"},
		"Kafka port": {[]string{"--kafka", taken.Addr().String()}, "--kafka"},
		"no folder":  {[]string{"--data", filepath.Join(file, "data")}, "--data"},
		"no data":    {[]string{"--import", file}, "the file is empty"},
	} {
		t.Run(name, func(t *testing.T) {
			code, stdout, stderr := runCLI(t, "", nil, append(devArgs(t.TempDir()), c.args...)...)
			if code != 1 || stdout != "" || !strings.Contains(stderr, c.want) {
				t.Errorf("%d\n%s%s\nwant %q", code, stdout, stderr, c.want)
			}
			if strings.Contains(name, "port") && !strings.Contains(stderr, taken.Addr().String()) {
				t.Errorf("the address is not named: %s", stderr)
			}
		})
	}
}

// pipelineShows checks that every stage of the orders works.
func pipelineShows(t *testing.T, d *running) {
	t.Helper()
	status := func() (p struct {
		Aggregates []struct {
			Aggregate  string
			Waiting    int
			Partitions []struct{ Owner string }
			Refusals   []struct{ Command, Code string }
		}
		Consumers []struct {
			Name, Kind string
			Running    bool
			Lag        int
			Reads      []struct{ Aggregate string }
			Rebuild    *struct{ Version int }
		}
	},
	) {
		t.Helper()
		resp := d.send(http.MethodGet, "/v1/pipeline", "", d.file().Token)
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&p); err != nil || resp.StatusCode != 200 {
			t.Fatalf("the pipeline: %s, %v", resp.Status, err)
		}

		return p
	}
	kinds, said := map[string]string{}, ""
	// Each consumer has its own pace.
	poll.Within(t, time.Minute, "the pipeline shows that everything is done", func() bool {
		now, done := status(), true
		if text := fmt.Sprintf("%+v", now); text != said {
			said = text
			t.Log(text)
		}

		for _, a := range now.Aggregates {
			done = done && a.Waiting == 0 && len(a.Partitions) > 0 && a.Partitions[0].Owner != ""
			if a.Aggregate == "order" {
				done = done && len(a.Refusals) == 1 && a.Refusals[0].Command == "order.v1.ShipOrder" &&
					a.Refusals[0].Code == "order_not_paid"
			}
		}

		for _, c := range now.Consumers {
			kinds[c.Name] = c.Kind
			done = done && c.Running && c.Lag == 0
		}

		return done
	})
	if kinds["orders"] != "projection" || kinds["purchases"] != "reactor" {
		t.Errorf("consumers: %v", kinds)
	}
}

// rebuildsOverHTTP builds a read model again, as the console does.
func rebuildsOverHTTP(t *testing.T, d *running) {
	t.Helper()
	resp := d.send(http.MethodPost, "/v1/pipeline/daily_sales/rebuild", "", d.file().Token)
	defer resp.Body.Close()
	var begun struct{ Version int }
	if err := json.NewDecoder(resp.Body).Decode(&begun); err != nil || resp.StatusCode != 200 || begun.Version < 2 {
		t.Errorf("rebuild: %s, %+v, %v", resp.Status, begun, err)
	}
}
