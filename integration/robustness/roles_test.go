//go:build full

package robustness_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/traffic"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// loadedSystem is a system on real servers under load, from an import and from traffic over HTTP.
type loadedSystem struct {
	*harness.System
	t     *testing.T
	roles map[string]*harness.Role
	// want has the expected orders of the import. At the end, the orders of the HTTP traffic are added.
	want     model.Shop
	file     string
	imports  *harness.Process
	web      *traffic.HTTP
	traffic  chan struct{}
	shop     model.Shop
	err      error
	progress *validate.Progress
	// spares is set by a test that causes broker failures itself. calm stops the faults of the three brokers.
	spares bool
	calm   func()
}

// newLoadedSystem starts one process per role, and passes the given flags to the role command. It prepares an import
// and HTTP traffic with the given numbers of purchases and orders. Call begin to start both.
func newLoadedSystem(t *testing.T, purchases, orders int, command ...string) *loadedSystem {
	t.Helper()
	var settings []string
	if containers.Platform("three") {
		// A role can start during a broker fault. Without this setting it would exit, and nothing here restarts it.
		settings = append(settings, "CQRSFLOW_START_WAIT=2m")
	}

	b := &loadedSystem{
		System:  harness.OnContainers(t, settings...),
		t:       t,
		roles:   map[string]*harness.Role{},
		traffic: make(chan struct{}),
		calm:    func() {},
	}
	b.file, b.want = model.CDNOW(t, cdnow, purchases)
	for _, role := range harness.AllRoles {
		var flags []string
		if role == "command" {
			flags = command
		}

		b.roles[role] = b.Serve(t, role, flags...)
	}

	for _, r := range b.roles {
		r.AwaitReady(t)
	}

	var err error
	if b.progress, err = validate.NewProgress(t.Context(), b.System, kadm.NewClient(b.Kafka(t))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.progress.Close)
	b.web = &traffic.HTTP{API: b.API, Orders: orders, Clients: 4, Name: "web", RetryTimeout: harness.Timeout}
	return b
}

// begin starts the import and the traffic.
func (b *loadedSystem) begin() {
	b.t.Helper()
	b.imports = harness.Start(b.t, "import", b.Settings, "import", "cdnow", "--no-wait", b.file)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(b.traffic)
		b.shop, b.err = b.web.Run(ctx)
	}()
	b.t.Cleanup(func() { cancel(); <-b.traffic })
	if containers.Platform("three") && !b.spares {
		b.startBrokerFaults()
	}
}

// brokerFaultCount counts the faults of all tests, so that each test continues with the next fault.
var brokerFaultCount int

// startBrokerFaults kills, freezes and restarts the brokers in turn, until calm is called.
func (b *loadedSystem) startBrokerFaults() {
	kafka := containers.Kafka(b.t)
	var shaking sync.WaitGroup
	var calmed atomic.Bool
	shaking.Go(func() {
		for ; !calmed.Load(); brokerFaultCount++ {
			f := faults.BrokerFaults[brokerFaultCount%3]
			victim := (brokerFaultCount + brokerFaultCount/3) % 3
			if _, err := f.Apply(context.Background(), kafka, victim, func() {}); err != nil {
				b.t.Error(err)
				return
			}

			b.t.Logf("broker %d was %s", victim+1, f.Name)
		}
	})
	b.calm = func() { calmed.Store(true); shaking.Wait() }
	b.t.Cleanup(b.calm)
}

// metBrokerFault reports whether the output of a failed subcommand is explained by startBrokerFaults. Until a killed
// broker's partitions have new leaders, subcommands fail as "unavailable", and an operator repeats them.
func metBrokerFault(stderr string) bool {
	return containers.Platform("three") && strings.Contains(stderr, "cqrsflow: unavailable: ")
}

// mustDespiteBrokerFaults is like Must, but repeats a subcommand that has met a broker fault.
func (b *loadedSystem) mustDespiteBrokerFaults(args ...string) (result harness.Result) {
	b.t.Helper()
	poll.Eventually(b.t, harness.Timeout, "Kafka is available for the subcommand", func() error {
		result = b.CLI(b.t, args...)
		if result.Code != 0 && metBrokerFault(result.Stderr) {
			return errors.New(result.Stderr)
		}

		return nil
	})
	if result.Code != 0 {
		b.t.Fatalf("cqrsflow %v: %s", args, result)
	}

	return result
}

// orderEvents returns the total number of events of orders.
func (b *loadedSystem) orderEvents() int64 { return int64(2*len(b.want)) + int64(4*b.web.Orders) }

// awaitResponses waits until every command has a response.
func (b *loadedSystem) awaitResponses() {
	b.t.Helper()
	if code := b.imports.Exit(b.t); code != 0 {
		b.t.Fatalf("the import ended with code %d\n%s%s", code, b.imports.Stdout.String(), b.imports.Stderr.String())
	}

	select {
	case <-b.traffic:
	case <-time.After(2 * harness.Timeout):
		b.t.Fatalf("the traffic did not end: %d of %d commands got a response", b.web.Acknowledged(), b.web.Total())
	}

	b.calm()
	if b.err != nil {
		b.t.Error(b.err)
	}

	b.want.Add(b.shop)
}

// finish waits until all work is done, and compares the results.
func (b *loadedSystem) finish() {
	b.t.Helper()
	b.awaitResponses()
	b.compare()
	b.t.Logf("%d requests over HTTP had no response and were repeated", b.web.Repeated())
}

// compare waits until the read models are complete, and compares them and the log with the expected orders.
func (b *loadedSystem) compare() {
	b.t.Helper()
	poll.Eventually(b.t, 2*harness.Timeout, "everything completes", func() error {
		return validate.Complete(b.t.Context(), b.Target, b.want)
	})
	if err := validate.Everything(b.t.Context(), b.Target, b.want); err != nil {
		b.t.Fatal(err)
	}

	verify(b.t, b.Target, "order/cdnow-1", "order/web-0", "customer/web-buyer-0")
}

// smallTransactions limits the size of transactions. With thousands of commands per transaction, a fast machine would
// finish before anything can fail in the middle.
var smallTransactions = []string{"--processor-batch-records", "500"}

// Each role is killed and restarted at random moments of its work.
func TestRolesKilled(t *testing.T) {
	b := newLoadedSystem(t, 10_000, 100, smallTransactions...)
	b.begin()
	r := faults.Random(t)
	ctx := t.Context()
	victim := func(role string, kills int, total int64, done func() (int64, error)) *faults.Victim {
		p := b.roles[role]
		return &faults.Victim{
			Name: role, Moments: faults.Moments(r, kills, 0.05, 0.5), Total: total, Done: done,
			Kill: func() error { return p.Kill9() }, Start: func() { p.Start(t) },
		}
	}
	events := b.orderEvents()
	faults.KillAll(t, 3*harness.Timeout,
		victim("command", 2, events+int64(len(b.want)+b.web.Orders), func() (int64, error) {
			return b.progress.Ends(ctx, "order.events", "customer.events")
		}),
		victim("project", 4, events, func() (int64, error) { return b.progress.Orders(ctx) }),
		victim("react", 2, events, func() (int64, error) { return b.progress.Group(ctx, "purchases.v1") }),
		victim("api", 2, b.web.Total(), func() (int64, error) { return b.web.Acknowledged(), nil }),
	)
	b.finish()
	if b.web.Repeated() == 0 {
		t.Error("no request met a dead process")
	}

	for _, p := range b.roles {
		p.Stop(t)
	}
}
