//go:build full

package longlog_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// eventsEnv is the variable with the number of events for the long version of the test.
const eventsEnv = "CQRSFLOW_EVENTS"

// maxVerifiedEvents is the largest number of events for which all read models are verified. Verifying them takes as
// long as filling them.
const maxVerifiedEvents = 1_000_000

const partitions = 8

// Without eventsEnv, the log and the memory are small.
const (
	fewEvents    = 40_000
	littleMemory = 512 << 20
	memory       = 1 << 30
)

// longLogSystem is a system with a long log.
type longLogSystem struct {
	*harness.System
	events int
	memory int64
	// within is the timeout for a process to catch up. Its only purpose is to end a test that hangs.
	within time.Duration
	table  []row
	disks  []string
	orders int // that were placed to see whether all goes on
}

// row is the measurement of one process.
type row struct {
	what   string
	events int
	took   time.Duration
	peak   int64
}

func newLongLogSystem(t *testing.T) *longLogSystem {
	t.Helper()
	l := &longLogSystem{events: fewEvents, memory: littleMemory}
	if text := os.Getenv(eventsEnv); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 100*partitions {
			t.Fatalf("%s is %q; it must be a number of events, at least %d", eventsEnv, text, 100*partitions)
		}

		l.events, l.memory = n, memory
	}

	// By default, a partition gets no snapshots before it has 100,000 events.
	round := min(100_000, l.events/partitions/4)
	l.within = harness.Timeout + time.Duration(l.events)*time.Millisecond
	l.System = harness.OnContainers(t, fmt.Sprintf("CQRSFLOW_PARTITIONS=%d", partitions),
		fmt.Sprintf("CQRSFLOW_PROCESSOR_SNAPSHOT_EVENTS=%d", round))
	t.Cleanup(func() { t.Log(l) })
	return l
}

// String returns the table of all measurements.
func (l *longLogSystem) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(&b, "%d events, %d MiB for each process\n", l.events, l.memory>>20)
	fmt.Fprintln(w, "\tevents\tseconds\tevents/s\tpeak MiB\t")
	for _, r := range l.table {
		fmt.Fprintln(w, r)
	}

	_ = w.Flush() // a Builder does not fail
	fmt.Fprintf(&b, "disk: %s\n", strings.Join(l.disks, ", "))
	return b.String()
}

func (r row) String() string {
	return fmt.Sprintf("%s\t%d\t%.1f\t%.0f\t%d\t", r.what, r.events, r.took.Seconds(),
		float64(r.events)/r.took.Seconds(), r.peak>>20)
}

// add adds a measurement to the table. It fails the test if the process was close to its limit.
func (l *longLogSystem) add(t *testing.T, what string, took time.Duration, peak int64) {
	t.Helper()
	r := row{what, l.events, took, peak}
	l.table = append(l.table, r)
	t.Logf("%s: %d events in %.1f s, %.0f/s, peak %d MiB", what, r.events, took.Seconds(),
		float64(r.events)/took.Seconds(), peak>>20)
	if most := l.memory / 10 * 7; peak > most {
		t.Errorf("%s had %d MiB resident; at most %d of %d MiB are allowed", what, peak>>20, most>>20, l.memory>>20)
	}
}

// run starts a process, and measures how long it takes until check returns nil. Afterwards, a new order must be
// accepted, and be visible in the read model that waitFor names, if any.
func (l *longLogSystem) run(t *testing.T, what string, p *harness.Limited, waitFor string, check func() error) {
	t.Helper()
	began := time.Now()
	p.Start(t)
	p.Await(t, l.within, what+" catches up", check)
	took := time.Since(began)
	l.order(t, waitFor)
	l.add(t, what, took, p.Peak())
}

// order places and pays a new order of a new customer.
func (l *longLogSystem) order(t *testing.T, waitFor string) (customer string) {
	t.Helper()
	l.orders++
	customer = fmt.Sprintf("new-%d", l.orders)
	l.accept(t, customer, "place",
		fmt.Sprintf(`{"customer":%q,"lines":[{"sku":"a","quantity":1,"total":{"amount":"1.00","currency":"USD"}}]}`,
			customer), waitFor)
	l.accept(t, customer, "pay", "{}", waitFor)
	return customer
}

// accept sends a command to an order, which must be accepted.
func (l *longLogSystem) accept(t *testing.T, order, command, body, waitFor string) {
	t.Helper()
	a := l.Do(t, http.MethodPost, "/v1/orders/"+order+"/"+command, body, "Cqrs-Wait-For: "+waitFor, "Prefer: wait=30")
	var got struct {
		Outcome string
		Behind  []string
	}
	a.Decode(t, &got)
	if got.Outcome != "accepted" || len(got.Behind) > 0 {
		t.Fatalf("%s a new order: %s", command, a)
	}
}

// served returns nil if the process decides the commands of every partition.
func (l *longLogSystem) served(ctx context.Context, p *harness.Limited) error {
	a, err := harness.Request(ctx, http.MethodGet, p.Ops+"/readyz", "")
	if err != nil {
		return err
	}

	if want := fmt.Sprintf(`"%d partitions"`, harness.TotalPartitions(partitions)); a.Status != http.StatusOK ||
		!strings.Contains(string(a.Body), want) {
		return fmt.Errorf("not %s: %s", want, a.Body)
	}

	return nil
}

// applied returns nil if the projections have applied the whole log. The last offset of a partition belongs to a
// transaction marker, and projections write no checkpoint for a marker alone.
func (l *longLogSystem) applied(ctx context.Context, projections ...string) error {
	a, err := harness.Request(ctx, http.MethodGet, l.Ops+"/v1/pipeline/versions", "")
	if err != nil {
		return err
	}

	var versions operator.VersionList
	if err := json.Unmarshal(a.Body, &versions); err != nil {
		return fmt.Errorf("%w: %s", err, a)
	}

	list := versions.Items
	for _, name := range projections {
		i := slices.IndexFunc(list, func(v operator.ProjectionVersion) bool { return v.Projection == name })
		if i < 0 || list[i].Total == 0 || list[i].Lag > 2*partitions {
			return fmt.Errorf("%s has not applied everything: %+v", name, list)
		}
	}

	return nil
}

// reacted returns nil if the reactor has read all events of orders. The last offset of a partition can belong to a
// transaction marker, and the reactor does not commit that offset.
func (l *longLogSystem) reacted(ctx context.Context, admin *kadm.Client) error {
	ends, err := admin.ListEndOffsets(ctx, l.Topic("order.events"))
	if err != nil {
		return err
	}

	offsets, err := admin.FetchOffsets(ctx, l.Prefix+".purchases.v1")
	if err != nil {
		return err
	}

	ends.Each(func(end kadm.ListedOffset) {
		if o, ok := offsets.Lookup(end.Topic, end.Partition); err == nil && (!ok || o.At < end.Offset-1) {
			err = fmt.Errorf("partition %d: %d of %d", end.Partition, o.At, end.Offset)
		}
	})
	return err
}

// purchase waits until a new order is recorded as a purchase of its customer. This happens after the purchases of all
// orders in the log.
func (l *longLogSystem) purchase(t *testing.T) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), l.within)
	defer stop()
	cl := l.Kafka(t, kgo.ConsumeTopics(l.Topic("customer.events")), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	customer, found := l.order(t, ""), false
	for !found {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s has no purchase: %v", customer, err)
		}

		fetches.EachRecord(func(r *kgo.Record) { found = found || string(r.Key) == customer })
	}
}

// snapshots waits until the processor has written snapshots of all orders, even though it receives no commands.
func (l *longLogSystem) snapshots(t *testing.T, p *harness.Limited) {
	t.Helper()
	began := time.Now()
	ctx, stop := context.WithTimeout(t.Context(), l.within)
	defer stop()
	if err := l.AwaitSnapshots(ctx, t, partitions, p.Ended); err != nil {
		t.Error(err)
	}

	l.add(t, "its snapshots", time.Since(began), p.Peak())
}

func TestLongLog(t *testing.T) {
	l := newLongLogSystem(t)
	began := time.Now()
	l.Fill(t, partitions, l.events/2)
	l.add(t, "filling the log", time.Since(began), 0)
	l.Must(t, "topology", "verify")

	api := l.Limited(t, l.memory, "api")
	api.Start(t)
	api.AwaitReady(t, l.within)
	node := l.Limited(t, l.memory, "command")
	t.Run("command", func(t *testing.T) { l.commands(t, node) })

	// The other roles are tested with a processor without a limit, so that they do not depend on the result.
	l.Serve(t, "command", "--data", node.Dir).AwaitReady(t)
	t.Run("project", l.project)
	t.Run("verify", l.verify)
	t.Run("compare", func(t *testing.T) { l.client(t, "compare", "order") })
	t.Run("react", func(t *testing.T) {
		admin := kadm.NewClient(l.Kafka(t))
		l.run(t, "react", l.Limited(t, l.memory, "react"), "", func() error { return l.reacted(t.Context(), admin) })
		l.purchase(t)
	})
	if err := api.Ended(t.Context()); err != nil {
		t.Errorf("api: %v", err)
	}

	l.add(t, "api", time.Since(began), api.Peak())
	l.disk(t, node.Dir)
}

// commands tests how the role command starts: from the log alone, from its local stores, from snapshots alone, and when
// it takes over the partitions of a dead process.
func (l *longLogSystem) commands(t *testing.T, node *harness.Limited) {
	served := func(p *harness.Limited) func() error {
		return func() error { return l.served(t.Context(), p) }
	}
	l.run(t, "command from the log alone", node, "", served(node))
	l.snapshots(t, node)
	if err := node.Terminate(t.Context()); err != nil {
		t.Fatal(err)
	}

	l.run(t, "command with its stores", node, "", served(node))
	if err := node.Terminate(t.Context()); err != nil {
		t.Fatal(err)
	}

	lost := l.Limited(t, l.memory, "command", "--processor-instance", "lost")
	l.run(t, "command with snapshots", lost, "", served(lost))

	heir := l.Limited(t, l.memory, "command", "--processor-instance", "heir")
	heir.Start(t)
	heir.AwaitReady(t, l.within)
	began := time.Now()
	if err := lost.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}

	heir.Await(t, l.within, "the partitions move", served(heir))
	took := time.Since(began)
	l.order(t, "")
	l.add(t, "command after another died", took, heir.Peak())
}

// readModels lists the read models that are measured.
var readModels = []string{"orders", "daily_sales", "history", "orders_search"}

// project tests the role project, which fills all read models at the same time. The table gets a row for the time at
// which each read model caught up, and a last row for the process.
func (l *longLogSystem) project(t *testing.T) {
	began := time.Now()
	behind := slices.Clone(readModels)
	l.run(t, "project", l.Limited(t, l.memory, "project"), "sql, history, search", func() error {
		behind = slices.DeleteFunc(behind, func(name string) bool {
			if l.applied(t.Context(), name) != nil {
				return false
			}

			l.add(t, name, time.Since(began), 0)
			return true
		})
		return l.applied(t.Context(), behind...)
	})
}

// verify compares the read models with the log.
func (l *longLogSystem) verify(t *testing.T) {
	l.Serve(t, "project").AwaitReady(t)
	poll.Eventually(t, l.within, "everything is applied", func() error {
		return l.applied(t.Context(), readModels...)
	})
	l.client(t, "verify", "order/o-0")
	l.migrate(t)
	if l.events > maxVerifiedEvents {
		t.Logf("with more than %d events, `verify` takes as long as filling the read models did, and is "+
			"left out", maxVerifiedEvents)
		return
	}

	l.client(t, "verify")
}

// migrate compares the running release with all stored data.
func (l *longLogSystem) migrate(t *testing.T) {
	report := l.measure(t, "migrate", l.System, t.TempDir(), "migrate")
	t.Log(report)
	for _, what := range []string{"the snapshots of order: ", "the list orders: ", "the projection daily_sales: "} {
		if !strings.Contains(report, what) {
			t.Errorf("migrate has not compared %q", what)
		}
	}
}

// client runs a command that reads whole topics.
func (l *longLogSystem) client(t *testing.T, args ...string) {
	t.Helper()
	l.measure(t, strings.Join(args, " "), l.System, t.TempDir(), args...)
}

// measure runs a command of a system with a folder, adds it to the table, and returns its output.
func (l *longLogSystem) measure(t *testing.T, what string, s *harness.System, dir string, args ...string) string {
	t.Helper()
	began := time.Now()
	out, peak, err := s.RunLimited(t, l.memory, dir, l.within, args...)
	if exit, ok := errors.AsType[*containers.Exit](err); !ok || exit.Code != 0 {
		t.Errorf("cqrsflow %v: %v\n%s", args, err, out)
	}

	l.add(t, what, time.Since(began), peak)
	return out
}
