//go:build full

package robustness_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// startSecondProcessor starts a second command processor.
func (b *loadedSystem) startSecondProcessor() *harness.Role {
	b.t.Helper()
	r := b.Serve(b.t, "command", "--processor-instance", "second", "--data", b.t.TempDir())
	r.AwaitReady(b.t)
	return r
}

var restores = regexp.MustCompile(`(?m)^cqrsflow_restore_seconds_count\{[^}]*\} (\d+)$`)

// restored returns the number of partitions that a processor has restored since its start. Each assignment of a
// partition causes one restore.
func restored(t *testing.T, r *harness.Role) (n int) {
	t.Helper()
	a, err := harness.Request(t.Context(), http.MethodGet, r.Ops+"/metrics", "")
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range restores.FindAllSubmatch(a.Body, -1) {
		one, err := strconv.Atoi(string(m[1]))
		if err != nil {
			t.Fatal(err)
		}

		n += one
	}

	return n
}

// beginAndAwaitOrders starts the work and waits for the first orders.
func (b *loadedSystem) beginAndAwaitOrders() {
	b.t.Helper()
	b.begin()
	poll.Eventually(b.t, harness.Timeout, "orders are placed", func() error { return b.web.AtLeast(10) })
}

// During a rolling update under load, every process finishes its current work on SIGTERM and exits with code 0. A new
// process replaces it.
func TestRollingUpdate(t *testing.T) {
	b := newLoadedSystem(t, 10_000, 100, "--processor-instance", "first")
	first := b.roles["command"]
	second := b.startSecondProcessor()
	b.beginAndAwaitOrders()
	for _, restarted := range []*harness.Role{first, second} {
		harness.AwaitBalanced(t, first, second)
		restarted.Terminate(t)
		restarted.Start(t)
		restarted.AwaitReady(t)
	}

	for _, role := range harness.AllRoles {
		if role != "command" {
			b.roles[role].Terminate(t)
			b.roles[role].Start(t)
			b.roles[role].AwaitReady(t)
		}
	}

	b.finish()
	second.Terminate(t)
	for _, p := range b.roles {
		p.Terminate(t)
	}
}

// A processor is killed and not restarted. The other processor takes over its partitions and all their pending
// commands.
func TestTakeover(t *testing.T) {
	b := newLoadedSystem(t, 10_000, 100, "--processor-instance", "first")
	second := b.startSecondProcessor()
	poll.Eventually(t, harness.Timeout, "the second has partitions", func() error {
		if restored(t, second) == 0 {
			return fmt.Errorf("none")
		}

		return nil
	})
	b.roles["command"].AwaitReady(t)
	b.beginAndAwaitOrders()
	before := restored(t, second)
	if err := b.roles["command"].Kill9(); err != nil {
		t.Fatal(err)
	}

	b.finish()
	if restored(t, second) <= before {
		t.Error("the second processor has not taken over any partition")
	}

	second.Terminate(t)
}
