package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
)

// With start_wait, a role can start before its servers and topics exist. It reports what is missing, and continues
// automatically.
func TestServeWaits(t *testing.T) {
	port, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}

	kafka := "127.0.0.1:" + strconv.Itoa(port)

	ctx, cancel := context.WithCancel(context.Background())
	dir := t.TempDir()
	errs := newOutput()
	ended := make(chan int, 1)
	go func() {
		ended <- commandLine.Run(ctx, &cmdline.Env{
			Program: shop(),
			Stdin:   strings.NewReader(""),
			Stdout:  newOutput(),
			Stderr:  errs,
			Args: []string{
				"serve", "--policy-mode", "off", "--roles", "command",
				"--kafka-brokers", kafka, "--start-wait", "5m", "--ops", "127.0.0.1:0", "--data", dir, "--log-format",
				"json",
			},
		})
	}()
	stop := sync.OnceFunc(func() { // before its Kafka ends
		cancel()
		if code := <-ended; code != 0 {
			t.Errorf("serve ended with %d\n%s", code, errs)
		}
	})
	t.Cleanup(stop)
	opsAddr := ""
	poll.Within(t, time.Minute, "the operations port", func() bool {
		m := regexp.MustCompile(`"ops":"([^"]+)"`).FindStringSubmatch(errs.String())
		if m != nil {
			opsAddr = m[1]
		}

		return m != nil
	})
	get := func(path string) (status int, r ops.Readiness) {
		resp, err := http.Get("http://" + opsAddr + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&r); err != nil {
			t.Fatal(err)
		}

		return resp.StatusCode, r
	}
	expectReason := func(words ...string) {
		t.Helper()
		poll.Within(t, time.Minute, "readiness that reports "+strings.Join(words, ", "), func() bool {
			status, r := get("/readyz")
			for _, w := range words {
				if status != http.StatusServiceUnavailable || len(r.Parts) == 0 ||
					!strings.Contains(r.Parts[0].Reason, w) {
					return false
				}
			}

			return true
		})
		code, out, _ := runCLI(t, "", nil, "ready", "--ops-url", "http://"+opsAddr)
		if code != 1 || !strings.Contains(out, "start  not ready  waiting: ") {
			t.Errorf("ready: %d\n%s", code, out)
		}

		if status, _ := get("/livez"); status != http.StatusOK {
			t.Errorf("/livez returns %d while it waits", status)
		}

		if status, _ := get("/startupz"); status != http.StatusServiceUnavailable {
			t.Errorf("/startupz returns %d while it waits", status)
		}
	}
	expectReason("waiting: ", kafka, "CQRSFLOW_KAFKA_BROKERS")

	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
	}))
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(c)
	t.Cleanup(c.Close)
	expectReason("waiting: ", "missing topics: cqrsflow.user.commands", "topology apply")

	if code, out, errs := runCLI(t, "", nil, "topology", "apply", "--replication", "1", "--partitions", "3",
		"--kafka-brokers", kafka); code != 0 {
		t.Fatalf("apply: %d\n%s%s", code, out, errs)
	}

	poll.Within(t, time.Minute, "ready", func() bool {
		status, r := get("/readyz")
		return status == http.StatusOK && r.Ready
	})
	if !strings.Contains(errs.String(), `"has":3,"configured":2`) {
		t.Errorf("no warning that the topics have another number of partitions than configured:\n%s", errs)
	}

	stop()
}
