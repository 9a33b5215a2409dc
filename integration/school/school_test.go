//go:build full

// Package school_test runs the sample school on real servers, with many callers, while its processors are killed and
// frozen.
package school_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/examples/school/cmd/school"
	harness.Logs = harness.LogCounts{Partitioned: 2} // the boundary "school" and the rates
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

const callers = 50

// principalKeys are required although policies are off, because the school has a prepared command.
var principalKeys = "CQRSFLOW_PRINCIPAL_KEYS=a:" + base64.StdEncoding.EncodeToString(make([]byte, 32))

// run is a system with a tenant on each partition, so that every fault affects some tenants.
type run struct {
	*harness.System
	t       *testing.T
	tenants []string
	// clock orders the beginnings and the ends of all calls.
	clock atomic.Int64

	mu    sync.Mutex
	calls map[string]*call // by idempotency key
}

// call is a command with its response.
type call struct {
	op
	key, code    string
	began, ended int64
}

// send sends a command until it has a definite response, and returns its code.
func (r *run) send(c *call) (code string, replayed bool) {
	path, body := c.request()
	for deadline := time.Now().Add(harness.Timeout); time.Now().Before(deadline); {
		a, err := harness.Request(context.Background(), http.MethodPost, r.API+path, body, "Cqrs-Tenant: "+c.tenant,
			"Idempotency-Key: "+c.key, "Prefer: wait=3")
		if err == nil && a.Status != http.StatusAccepted && a.Status < 500 {
			return a.Code(), a.Header.Get("Idempotent-Replayed") != ""
		}
	}

	r.t.Errorf("%+v has no response", c)
	return "none", false
}

func (r *run) do(o op) {
	c := &call{op: o, began: r.clock.Add(1)}
	c.key = fmt.Sprint("k", c.began)
	c.code, _ = r.send(c)
	c.ended = r.clock.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls[c.key] = c
}

// awaitCalls waits until the given number of additional calls has been made.
func (r *run) awaitCalls(calls int64) {
	harness.AwaitMore(r.t, "the calls go on", 2*calls, r.clock.Load)
}

// credit returns the number of a tenant's wallets and their sum, from one read of their list.
func (r *run) credit(tenant string) (wallets, sum int) {
	var page struct {
		Items []struct{ Balance int }
	}
	if a, err := harness.Request(context.Background(), http.MethodGet, r.API+"/v1/wallets?limit=100",
		"", "Cqrs-Tenant: "+tenant); err == nil {
		_ = json.Unmarshal(a.Body, &page) // then there are none
	}

	for _, w := range page.Items {
		sum += w.Balance
	}

	return len(page.Items), sum
}

func TestRulesHoldUnderFaults(t *testing.T) {
	containers.Require(t)
	r := &run{
		t:     t,
		calls: map[string]*call{},
		System: harness.NewSystem(t, harness.Servers{
			Brokers:  containers.Kafka(t).Brokers[0],
			Postgres: containers.Postgres(t).URL,
		}, principalKeys, harness.PersonalDataKeys),
	}
	for n := 0; len(r.tenants) < harness.Partitions; n++ {
		if name := fmt.Sprint("org", n); topology.PartitionOf(name, harness.Partitions) == int32(len(r.tenants)) {
			r.tenants = append(r.tenants, name)
		}
	}

	// The API is ready only if the school's inbound topic exists.
	if _, err := kadm.NewClient(r.Kafka(t)).CreateTopic(t.Context(), 1, 1, nil, "bank.payments"); err != nil {
		t.Fatal(err)
	}

	// each processor has a separate store, so a takeover needs a restore
	processors := []*harness.Role{r.Serve(t, "command"), r.Serve(t, "command")}
	r.Serve(t, "api,project").AwaitReady(t)
	harness.AwaitBalanced(t, processors...)
	var work sync.WaitGroup
	for _, tenant := range r.tenants {
		work.Go(func() {
			for _, o := range opening(tenant) {
				r.do(o)
			}
		})
	}

	work.Wait()
	for _, tenant := range r.tenants {
		poll.Eventually(t, harness.Timeout, "the wallets are listed", func() error {
			if n, _ := r.credit(tenant); n != students {
				return fmt.Errorf("%d of %d", n, students)
			}

			return nil
		})
	}

	ctx, stop := context.WithCancel(t.Context())
	defer work.Wait()
	defer stop()
	random, reads := faults.Random(t), 0
	for range callers {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		work.Go(func() {
			for ctx.Err() == nil {
				r.do(anyOp(own, r.tenants))
			}
		})
	}

	work.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			if n, sum := r.credit(r.tenants[reads%len(r.tenants)]); n > 0 {
				reads++
				if sum != students*deposit {
					t.Errorf("a list of %d wallets has the sum %d, want %d", n, sum, students*deposit)
					return
				}
			}
		}
	})
	for _, p := range processors {
		r.awaitCalls(500)
		if err := p.Kill9(); err != nil {
			t.Fatal(err)
		}

		r.awaitCalls(500)
		p.Start(t)
		harness.AwaitBalanced(t, processors...)
	}

	r.awaitCalls(500)
	if err := syscall.Kill(processors[0].PID(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}

	r.awaitCalls(1000) // soon all callers wait for its tenants, so this includes the takeover
	if err := syscall.Kill(processors[0].PID(), syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}

	harness.AwaitBalanced(t, processors...)
	r.awaitCalls(500)
	stop()
	work.Wait()

	repeated := 0
	for _, c := range r.calls { // in no order, so most are from before a takeover
		if c.code == "" && c.kind != changeEmail && repeated < 100 {
			if code, replayed := r.send(c); code != "" || !replayed {
				t.Errorf("the repeat of %+v has the code %q; replayed: %v", c, code, replayed)
			}

			repeated++
		}
	}

	if codes := r.check(); reads < 100 || len(codes) < 7 {
		t.Errorf("only %d reads of the wallets, and the responses %v", reads, codes)
	} else {
		t.Logf("%d calls, %d reads of the wallets; responses: %v", len(r.calls), reads, codes)
	}
}

// check replays the calls on the model, in the order of their outcomes. That order must explain every response and
// every event, and a call that ended before another began must come first. It returns how often each code was the
// response.
func (r *run) check() (codes map[string]int) {
	t, codes := r.t, map[string]int{}
	models := map[string]*model{}
	decided := map[string][]string{}
	latest := map[string]int64{}
	var want, got []string
	r.read("school.outcomes", func(rec *kgo.Record) error {
		o, err := record.ParseOutcome(rec, "school", nil)
		if err != nil {
			return err
		}

		c := r.calls[o.CommandID]
		if models[c.tenant] == nil {
			models[c.tenant] = newModel()
		}

		before := decided[c.key]
		if len(before) == 0 && c.ended < latest[c.tenant] {
			t.Errorf("%+v was decided after a call that began later than it ended", c)
		}

		latest[c.tenant] = max(latest[c.tenant], c.began)
		code, events := "", []string(nil)
		if !slices.Contains(before, "") {
			code, events = models[c.tenant].decide(c.op, strconv.Itoa(o.RecordedTime.UTC().Year()))
		}

		for _, e := range events {
			want = append(want, c.tenant+"/"+e)
		}

		decided[c.key] = append(before, code)
		if o.Code != code {
			return fmt.Errorf("%+v has the outcome %q, but the model expects %q", c, o.Code, code)
		}

		return nil
	})
	for _, c := range r.calls {
		codes[c.code]++
		if !slices.Contains(decided[c.key], c.code) || c.code != "" && slices.Contains(decided[c.key], "") {
			t.Errorf("%+v is a false response: the model expects %q", c, decided[c.key])
		}
	}

	versions := map[event.Address]event.Version{}
	r.read("school.events", func(rec *kgo.Record) error {
		var e event.Envelope
		if err := record.ParseEvent(rec, "school", nil, &e); err != nil {
			return err
		}

		versions[e.Address()]++
		if e.Version != versions[e.Address()] {
			return fmt.Errorf("%s has the version %d, want %d", e.Address(), e.Version, versions[e.Address()])
		}

		got = append(got, e.Address().String()+" "+e.Type[len("school.v1."):])
		return nil
	})
	if !slices.Equal(got, want) {
		t.Errorf("the log has %d events, the model %d, and they differ", len(got), len(want))
	}

	return codes
}

// read calls f for the committed records of a topic, one partition after the other.
func (r *run) read(name string, f func(*kgo.Record) error) {
	ctx, topic := r.t.Context(), r.Topic(name)
	client := r.Kafka(r.t)
	ends, err := kafkaclient.Complete(kadm.NewClient(client).ListEndOffsets(ctx, topic))
	for p := int32(0); p < harness.Partitions && err == nil; p++ {
		end, _ := ends.Lookup(topic, p)
		err = partitionlog.Read(ctx, client, partitionlog.Span{
			Topic:     topic,
			Partition: p,
			To:        end.Offset,
		}, nil, f)
	}

	if err != nil {
		r.t.Fatal(err)
	}
}
