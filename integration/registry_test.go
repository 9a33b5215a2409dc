//go:build integration || full

package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The programs in docs/examples/registry read the shop's events with deserializers that look for the ID of a schema:
// Confluent's for Python in a header, and Apicurio's for Java in the body. docs/guides/kafka-clients.md#read-events
// explains them.
//
// CQRSFLOW_SERVERS is a folder with a program registry.sh, which runs an Apicurio Registry on a port.
func TestSchemaRegistry(t *testing.T) {
	servers := os.Getenv("CQRSFLOW_SERVERS")
	if servers == "" {
		t.Skip("CQRSFLOW_SERVERS is not set: it names a folder with registry.sh, which runs Apicurio Registry on " +
			"the port that it is given")
	}

	registry := runRegistry(t, filepath.Join(servers, "registry.sh"))
	example := t.TempDir()
	if err := os.CopyFS(example, os.DirFS("../docs/examples/registry")); err != nil {
		t.Fatal(err)
	}

	run := func(program string, args ...string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = example
		out, err := cmd.Output()
		if err != nil {
			output := ""
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				output = string(exit.Stderr)
			}

			t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, output)
		}

		return string(out)
	}
	// paid starts a cqrsflow that has one paid order.
	paid := func(where string) *flow {
		d := harness.NewDev(t, "--schema-registry-url", registry+"/apis/ccompat/v6", "--schema-registry-id", where)
		f := &flow{t: t, Target: d.Start(t)}
		f.post(200, "/v1/orders/o-1/place", placeByAda)
		f.post(200, "/v1/orders/o-1/pay", `{}`)
		return f
	}
	const want = "o-1/2 ada 23.54 USD\n"

	f := paid("header")
	asyncapi := f.Do(t, http.MethodGet, "/asyncapi.json", "")
	if err := os.WriteFile(filepath.Join(example, "asyncapi.json"), asyncapi.Body, 0o600); err != nil {
		t.Fatal(err)
	}

	run("./protos.sh", "asyncapi.json", "src/main/protobuf")
	python := harness.Virtualenv(t, "../docs/examples/registry/requirements.txt")
	run(python, "-m", "grpc_tools.protoc", "-I", "src/main/protobuf", "--python_out=.",
		"cqrsflow/type/v1/money.proto", "order/v1/events.proto")
	if got := run(python, "read.py", f.Brokers); got != want {
		t.Errorf("Python has read %q, want %q", got, want)
	}

	f = paid("body")
	run("mvn", "-q", "-B", "compile")
	if got := run("mvn", "-q", "-B", "exec:java",
		"-Dexec.args="+f.Brokers+" "+registry+"/apis/registry/v2"); !strings.Contains(got, want) {
		t.Errorf("Java has read %q, want %q", got, want)
	}

	// The rows come from the same records.
	if a := f.Do(t, http.MethodGet, "/v1/orders/o-1/events", ""); a.Status != http.StatusOK ||
		!strings.Contains(string(a.Body), "order.v1.OrderPaid") {
		t.Errorf("got %s, want status 200 and an OrderPaid event", a)
	}

	// The schemas are registered once, and a schema's address is in the event.
	plan := harness.Run(t, append(f.Settings, "CQRSFLOW_SCHEMA_REGISTRY_URL="+registry+"/apis/ccompat/v6"), "",
		"topology", "plan", "--json")
	var p struct{ Changes []struct{ Action string } }
	if err := json.Unmarshal([]byte(plan.Stdout), &p); err != nil || len(p.Changes) != 0 {
		t.Errorf("got %s, %v; want a plan without changes", plan, err)
	}
}

// runRegistry returns the URL of a new registry.
func runRegistry(t *testing.T, program string) string {
	t.Helper()
	address := harness.FreeAddr(t)
	var output harness.Output
	cmd := exec.Command(program, strings.TrimPrefix(address, "127.0.0.1:"))
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
		if t.Failed() {
			t.Log(output.String())
		}
	})
	poll.Eventually(t, 3*time.Minute, "the registry is ready", func() error {
		select {
		case <-ended:
			t.Fatalf("%s has ended: %s", program, cmd.ProcessState)
		default:
		}

		a, err := harness.Request(t.Context(), http.MethodGet, "http://"+address+"/apis/ccompat/v6/subjects", "")
		if err == nil && a.Status != http.StatusOK {
			err = errors.New(a.String())
		}

		return err
	})
	return "http://" + address
}
