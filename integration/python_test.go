//go:build integration || full

package integration_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The example in docs/examples/python reads the events with nothing but the AsyncAPI document. It gets each event once,
// and in the order of its stream.
func TestPythonConsumer(t *testing.T) {
	testmode.RequireFull(t)
	s := harness.OnContainers(t)
	r := s.Serve(t, "command,api")
	r.AwaitReady(t)
	f := &flow{t: t, Target: s.Target}
	const orders = 12
	for i := range orders {
		path := fmt.Sprintf("/v1/orders/py-%d/", i)
		f.post(200, path+"place", placeByAda)
		f.post(200, path+"pay", `{}`)
	}

	python := harness.Virtualenv(t, "../docs/examples/python/requirements.txt")
	run := func(args ...string) (string, error) {
		args = append([]string{
			"../docs/examples/python/consume.py", "--brokers", s.Brokers, "--asyncapi",
			s.API + "/asyncapi.json",
		}, args...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, python, args...)
		var stderr bytes.Buffer
		cmd.Env = append(os.Environ(), "CQRSFLOW_TOKEN="+harness.Token)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, stderr.String())
		}

		return string(out), err
	}
	out, err := run("order", "--until-end")
	if err != nil {
		t.Fatal(err)
	}

	type event struct {
		ID, Stream, Type string
		Sequence         int
		Data             struct {
			Customer string
			Lines    []struct {
				Sku      string
				Quantity int
			}
			Total struct{ Amount, Currency string }
		}
	}
	next := map[string]int{}
	lines := bufio.NewScanner(strings.NewReader(out))
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Fatalf("%s: %v", lines.Text(), err)
		}

		next[e.Stream]++
		if e.Sequence != next[e.Stream] || e.ID != fmt.Sprintf("%s/%d", e.Stream, e.Sequence) {
			t.Errorf("%s was read after %d others of its stream", e.ID, next[e.Stream]-1)
		}

		if placed := e.Sequence == 1; placed != strings.HasSuffix(e.Type, ".OrderPlaced") ||
			placed && (e.Data.Customer != "ada" || len(e.Data.Lines) != 1 || e.Data.Lines[0].Quantity != 2) {
			t.Errorf("unexpected event: %s", lines.Text())
		}
	}

	for i := range orders {
		if n := next[fmt.Sprintf("py-%d", i)]; n != 2 {
			t.Errorf("py-%d: %d events were read, want 2", i, n)
		}
	}

	if len(next) != orders {
		t.Errorf("events of %d streams were read, want %d", len(next), orders)
	}

	if _, err := run("ordre"); err == nil || !strings.Contains(err.Error(), "there is no aggregate 'ordre'") {
		t.Errorf("an aggregate that does not exist: %v", err)
	}

	r.Stop(t)
}
