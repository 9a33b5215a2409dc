//go:build full

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/traffic"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	defer harness.Clean()
	m.Run()
}

// clock is the format of times in the test's log, to compare them with the pods' logs.
const clock = "15:04:05.000"

// maxLoggedRetries is the number of repeated requests for which the reason is logged.
const maxLoggedRetries = 20

// load sends orders over HTTP until it is stopped.
type load struct {
	*traffic.HTTP
	stop func()
	shop model.Shop
}

func (r *release) load(t *testing.T) *load {
	t.Helper()
	stopped := make(chan struct{})
	done := make(chan error, 1)
	var told atomic.Int64
	// If a partition moves, clients wait for their command as long as the API allows.
	l := &load{
		HTTP: &traffic.HTTP{
			API:          r.API,
			Orders:       math.MaxInt32,
			Stop:         stopped,
			Clients:      4,
			Name:         "web",
			Wait:         60,
			Read:         true,
			RetryTimeout: 3 * time.Minute,
			OnRetry: func(path string, took time.Duration, why error) {
				if told.Add(1) <= maxLoggedRetries {
					t.Logf("%s %s: after %v: %v", time.Now().Format(clock), path, took, why)
				}
			},
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		shop, err := l.Run(ctx)
		l.shop = shop
		done <- err
	}()
	ended := false
	l.stop = func() {
		if ended {
			return
		}

		ended = true
		close(stopped)
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(func() { cancel(); l.stop() })
	return l
}

// finish ends the load and compares the log, SQL, history and search with the expected orders.
func (r *release) finish(t *testing.T, l *load) {
	t.Helper()
	l.stop()
	poll.Eventually(t, 2*harness.Timeout, "everything completes", func() error {
		return validate.Complete(t.Context(), r.Target, l.shop)
	})
	if err := validate.Everything(t.Context(), r.Target, l.shop); err != nil {
		t.Fatal(err)
	}

	for _, args := range [][]string{
		{"verify"},
		{"verify", "order/web-0"},
		{"topology", "verify"},
	} {
		result := harness.RunProgram(t, cmp.Or(r.upgraded, harness.Binary(t)), r.Settings, "", args...)
		assert.Zero(t, result.Code, "%v: %s", args, result)
	}

	t.Logf("%d orders, %d commands completed; sent again: %d after a 503, %d after a 504, %d connections broken; "+
		"the slowest response took %v",
		len(l.shop), l.Acknowledged(), l.Unavailable(), l.TimedOut(), l.Broken(),
		l.Slowest().Round(10*time.Millisecond))
}

// After an install, every pod is ready. A rolling update of every role to a higher decider.Version, under load, fails
// no request, and loses and duplicates no command. Afterwards, `helm test` passes.
func TestUpgrade(t *testing.T) {
	r := install(t)
	r.upgraded = r.loadImage(t, "cqrsflow:cluster-2", harness.OrderVersionFlag(t, 2), harness.Program)
	l := r.load(t)
	poll.Eventually(t, harness.Timeout, "orders are placed", func() error { return l.AtLeast(100) })
	began := time.Now()
	r.must(t, "helm",
		append([]string{
			"upgrade", r.name, "--set", "image.tag=cluster-2", "--set-file",
			`policies.files.all\.cedar=testdata/all.cedar`, "--wait", "--timeout", "8m",
		}, r.args...)...)
	t.Logf("helm upgrade --wait took %.0f s", time.Since(began).Seconds())
	for _, pod := range r.pods(t) {
		if image := r.must(t, "kubectl", "get", "pod", pod, "-o",
			"jsonpath={.spec.containers[0].image}"); image != "cqrsflow:cluster-2" {
			t.Errorf("%s runs %s", pod, image)
		}
	}

	more := l.Acknowledged() + 100 // the new pods must continue the work
	poll.Eventually(t, harness.Timeout, "more orders are placed", func() error { return l.AtLeast(more) })
	r.finish(t, l)
	assert.Zero(t, l.Repeated(), "requests that had to be repeated")
	for _, pod := range []string{"-cqrsflow-command-0", "-cqrsflow-command-1"} {
		const rebuiltBeforeJoining = `(?s)another version of the aggregate type.*the warm-up has ended`
		assert.Regexp(t, rebuiltBeforeJoining, r.must(t, "kubectl", "logs", r.name+pod))
	}

	if out := r.must(t, "helm", "test", r.name); !strings.Contains(out, "Succeeded") {
		t.Errorf("helm test did not succeed: %s", out)
	}

	r.forbid(t)
}

// forbid changes the policies. They take effect without a restart once the kubelet has updated the files, which it does
// every minute.
func (r *release) forbid(t *testing.T) {
	t.Helper()
	annotate := func() int {
		a, err := harness.Request(t.Context(), http.MethodPost, r.API+"/v1/orders/web-0/annotate",
			`{"text":"once more"}`)
		if err != nil {
			t.Fatal(err)
		}

		return a.Status
	}
	if got := annotate(); got != http.StatusOK {
		t.Errorf("a permitted command got status %d", got)
	}

	before := r.pods(t)
	r.must(t, "kubectl", "patch", "configmap", r.name+"-cqrsflow-policies", "--type=merge", "--patch",
		`{"data":{"less.cedar":"@id(\"no-notes\") forbid (principal, action == Action::\"order.v1.AnnotateOrder\", resource);"}}`)
	began := time.Now()
	poll.Eventually(t, 2*harness.Timeout, "the new policy takes effect", func() error {
		if got := annotate(); got != http.StatusForbidden {
			return fmt.Errorf("a forbidden command got status %d", got)
		}

		return nil
	})
	t.Logf("a changed policy took effect after %.0f s", time.Since(began).Seconds())
	if after := r.pods(t); !slices.Equal(before, after) {
		t.Errorf("the change replaced pods: %v, then %v", before, after)
	}
}

// If the role command is scaled down, the remaining pods take over the partitions within a minute, before waiting
// callers time out.
func TestFewerProcessors(t *testing.T) {
	r := install(t)
	l := r.load(t)
	poll.Eventually(t, harness.Timeout, "orders are placed", func() error { return l.AtLeast(100) })
	r.must(t, "kubectl", "scale", "statefulset/"+r.name+"-cqrsflow-command", "--replicas=1")
	r.must(t, "kubectl", "wait", "--for=delete", "pod/"+r.name+"-cqrsflow-command-1", "--timeout=120s")
	more := l.Acknowledged() + 500 // to every partition
	poll.Eventually(t, 2*harness.Timeout, "more orders are placed", func() error { return l.AtLeast(more) })
	r.finish(t, l)
	if l.Repeated() > 0 {
		t.Errorf("%d requests were repeated", l.Repeated())
	}
}

// For killFor, one pod is killed every killEvery.
const (
	killFor   = 5 * time.Minute
	killEvery = 10 * time.Second
)

// Random pods are killed for five minutes, alternately by SIGKILL and by a forced deletion, which reschedules them. No
// command is lost or duplicated. The gateway is spared in the first half, so clients see no failures other than 503. In
// the second half, the gateway is killed too, which also breaks its connections.
func TestKills(t *testing.T) {
	r := install(t)
	l := r.load(t)
	poll.Eventually(t, harness.Timeout, "orders are placed", func() error { return l.AtLeast(100) })
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, seed))
	kills := 0
	half := time.Now().Add(killFor / 2)
	end := time.After(killFor)
	spared := true
	tick := time.NewTicker(killEvery)
	defer tick.Stop()
	for again := true; again; {
		pods := r.pods(t)
		if len(pods) == 0 {
			t.Fatal("there are no pods")
		}

		if spared && time.Now().After(half) {
			spared = false
			t.Logf("%d pods behind the gateway were killed: %d commands completed, %d requests got a 503",
				kills, l.Acknowledged(), l.Unavailable())
			if l.TimedOut() > 0 || l.Broken() > 0 {
				t.Errorf("although the gateway was not killed, %d requests timed out, %d connections broke",
					l.TimedOut(), l.Broken())
			}
		}

		if spared {
			pods = slices.DeleteFunc(pods, func(pod string) bool { return strings.Contains(pod, "-gateway-") })
		}

		victim := pods[random.IntN(len(pods))]
		t.Log(time.Now().Format(clock), "killing", victim)
		kills++
		if kills%2 == 0 {
			r.must(t, "kubectl", "delete", "pod", victim, "--grace-period=0", "--force")
		} else if err := kill9(victim); err != nil {
			t.Fatal(err)
		}

		select {
		case <-tick.C:
		case <-end:
			again = false
		}
	}

	for _, workload := range []string{
		"statefulset/" + r.name + "-cqrsflow-command",
		"deployment/" + r.name + "-cqrsflow-api",
	} {
		r.must(t, "kubectl", "rollout", "status", workload, "--timeout=180s")
	}

	t.Logf("%d pods were killed", kills)
	r.finish(t, l)
	if l.TimedOut() > 0 {
		t.Errorf("%d requests timed out", l.TimedOut())
	}
}
