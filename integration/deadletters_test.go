//go:build integration || full

package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The log contains an event that cannot be decoded. The projections that need the event dead-letter its stream, and all
// other projections continue. An operator lists, retries and drops the dead letter.
func TestUndecodableEvent(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, g harness.Target) {
		f := &flow{t: t, Target: g}
		f.post(200, "/v1/orders/bad-1/place", placeByAda)
		f.post(200, "/v1/orders/bad-1/pay", `{}`, "Cqrs-Wait-For: sql, search, history")
		f.writeGarbage("bad-1", "order.v1.OrderShipped", 3)

		for i := range 4 * harness.Partitions { // some of them are on its partition, after it
			id := "good-" + strconv.Itoa(i)
			f.post(200, "/v1/orders/"+id+"/place", placeByAda)
			r, _ := f.post(200, "/v1/orders/"+id+"/pay", `{}`, "Cqrs-Wait-For: sql, search, history", "Prefer: wait=60")
			if r.Behind != nil {
				t.Errorf("%s: %v are behind", id, r.Behind)
			}

			var o struct{ Status string }
			if a := f.get("/v1/orders/"+id, &o); o.Status != "paid" || a.Header.Get("Cqrs-Stale") != "" {
				t.Errorf("%s: got %s, want a paid order without Cqrs-Stale", id, a)
			}
		}

		wanted := []string{"orders"}
		if strings.Contains(f.Must(t, "projection", "list").Stdout, "orders_search") { // dev has no Elasticsearch
			wanted = []string{"baskets", "orders", "orders_search"}
		}

		poll.Eventually(t, harness.Timeout, "the event is dead-lettered", func() error {
			var who []string
			for _, p := range f.deadLetters() {
				require.EqualValues(t, "bad-1", p.Stream)
				require.Positive(t, p.Attempts)
				require.NotEmpty(t, p.Error)

				who = append(who, p.Consumer)
			}

			slices.Sort(who)
			if !slices.Equal(who, wanted) {
				return fmt.Errorf("by %v", who)
			}

			return nil
		})
		var o struct {
			Status  string
			Version int
		}
		a := f.get("/v1/orders/bad-1", &o)
		assert.Equal(t, "paid", o.Status, "the dead-lettered order: %s", a)
		assert.Equal(t, 2, o.Version)
		assert.Equal(t, "dead-letters", a.Header.Get("Cqrs-Stale"))

		var events struct {
			Items []struct {
				Data    json.RawMessage
				Problem *struct{ Code string }
			}
		}
		f.get("/v1/orders/bad-1/events", &events)
		require.Len(t, events.Items, 3)
		assert.NotNil(t, events.Items[2].Problem)
		assert.Equal(t, "null", string(events.Items[2].Data))

		id := string(f.Jobs().Await(t, 1, "--consumer", "orders", "--stream", "order/bad-1")[0].ID)
		f.Must(t, "jobs", "show", id)

		f.Must(t, "jobs", "retry", id)
		poll.Eventually(t, harness.Timeout, "the dead letter has been retried", func() error {
			for _, p := range f.deadLetters() {
				if p.Consumer == "orders" && p.Attempts > 1 {
					return nil
				}
			}

			return errors.New("not yet")
		})
		f.Must(t, "jobs", "drop", id, "--reason", "it is garbage") // the index only waited for the row
		poll.Eventually(t, harness.Timeout, "no dead letters are left", func() error {
			if left := f.deadLetters(); len(left) > 0 {
				return fmt.Errorf("%+v", left)
			}

			return nil
		})
		if a := f.Do(t, http.MethodGet, "/v1/orders/bad-1", ""); a.Status != 200 || a.Header.Get("Cqrs-Stale") != "" {
			t.Errorf("the order whose event was dropped: %s", a)
		}
	})
}

// Like a projection, a reactor dead-letters an event that it cannot decode, and continues with other orders. An
// operator's requests to retry and to drop reach the process that owns the partition.
func TestUndecodableEventOfAReactor(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, g harness.Target) {
		f := &flow{t: t, Target: g}
		f.post(200, "/v1/orders/bad-2/place", placeByAda, "Cqrs-Wait-For: sql, search, history")
		f.writeGarbage("bad-2", "order.v1.OrderPaid", 2)
		for i := range 4 * harness.Partitions {
			id := "fine-" + strconv.Itoa(i)
			f.post(200, "/v1/orders/"+id+"/place", placeByAda)
			f.post(200, "/v1/orders/"+id+"/pay", `{}`)
		}

		mine := func() (list []jobs.Job) {
			for _, p := range f.deadLetters() {
				if p.Consumer == "purchases" {
					list = append(list, p)
				}
			}

			return list
		}
		f.awaitPurchases("ada", 4*harness.Partitions)
		poll.Eventually(t, harness.Timeout, "the event is dead-lettered", func() error {
			if p := mine(); len(p) != 1 || p[0].Stream != "bad-2" || p[0].Attempts != 1 {
				return fmt.Errorf("%+v", p)
			}

			return nil
		})
		id := string(mine()[0].ID)
		f.Must(t, "jobs", "show", id)
		f.Must(t, "jobs", "retry", id)
		poll.Eventually(t, harness.Timeout, "the dead letter has been retried", func() error {
			if p := mine(); len(p) != 1 || p[0].Attempts != 2 {
				return fmt.Errorf("%+v", p)
			}

			return nil
		})
		f.Must(t, "jobs", "drop", id, "--reason", "it is garbage")
		poll.Eventually(t, harness.Timeout, "it is given up", func() error {
			if r := f.CLI(t, "jobs", "retry", id); r.Code != 1 {
				return errors.New(r.String())
			}

			return nil
		})
		if p := mine(); len(p) > 0 {
			t.Errorf("got the dead letters %+v, want none", p)
		}
	})
}

// A reactor that is killed at any moment neither loses a dead letter nor sends a command twice, because it writes its
// pointers to dead letters, its commands and its offset in one transaction.
func TestReactorKilled(t *testing.T) {
	t.Parallel()
	const rounds = 4
	d := harness.NewDev(t)
	f := &flow{t: t, Target: d.Start(t)}
	var want []string
	for i := range rounds {
		bad := "bad-" + strconv.Itoa(i)
		f.post(200, "/v1/orders/"+bad+"/place", placeByAda)
		want = append(want, bad)
		for j := range 20 {
			if j == 18 {
				f.writeGarbage(bad, "order.v1.OrderPaid", 2)
				for _, earlier := range f.Jobs().List(t, "--consumer", "purchases", "--state", "dead") {
					f.CLI(t, "jobs", "retry", string(earlier.ID))
				}
			}

			id := fmt.Sprintf("fine-%d-%d", i, j)
			f.post(200, "/v1/orders/"+id+"/place", placeByAda)
			f.post(200, "/v1/orders/"+id+"/pay", `{}`)
		}

		if err := d.Kill9(); err != nil { // while it reacts to the last orders
			t.Fatal(err)
		}

		f.Target = d.Start(t)
	}

	f.awaitPurchases("ada", 20*rounds)
	poll.Eventually(t, harness.Timeout, "all invalid events are dead-lettered", func() error {
		var got []string
		for _, p := range f.deadLetters() {
			if p.Consumer == "purchases" {
				got = append(got, string(p.Stream))
			}
		}

		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("%v", got)
		}

		return nil
	})
	seen := map[string]int{}
	l, err := validate.ReadLog(t.Context(), f.Target)
	if err != nil {
		t.Fatal(err)
	}

	for i := range l.Commands {
		if c := &l.Commands[i]; c.Aggregate == "customer" {
			seen[c.Headers["ce_id"]]++
		}
	}

	if len(seen) != 20*rounds {
		t.Errorf("%d commands, want %d", len(seen), 20*rounds)
	}

	for id, n := range seen {
		if n != 1 {
			t.Errorf("command %s was committed %d times", id, n)
		}
	}

	d.Stop(t)
}

func (f *flow) deadLetters() []jobs.Job {
	f.t.Helper()
	return f.Jobs().List(f.t, "--state", "dead")
}

// writeGarbage appends an event like the processor, in a transaction and with all headers, but with a body that is not
// valid protobuf.
func (f *flow) writeGarbage(stream, typ string, version int) {
	f.t.Helper()
	l, err := validate.ReadLog(f.t.Context(), f.Target)
	if err != nil {
		f.t.Fatal(err)
	}

	var last *validate.Record
	for i := range l.Events {
		if l.Events[i].Key == stream {
			last = &l.Events[i]
		}
	}

	if last == nil {
		f.t.Fatalf("the log has no event of %s", stream)
	}

	headers := map[string]string{}
	maps.Copy(headers, last.Headers)

	now := time.Now().UTC().Format(time.RFC3339Nano)
	headers["ce_id"], headers["ce_streamversion"] = fmt.Sprintf("%s/%d", stream, version), strconv.Itoa(version)
	headers["ce_type"] = typ
	headers["ce_time"] = now
	headers["ce_recordedtime"] = now
	r := &kgo.Record{
		Topic:     f.Topic("order.events"),
		Key:       []byte(stream),
		Partition: last.Partition,
		Value:     []byte{0xff, 0xff, 0xff},
	}
	for k, v := range headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: k, Value: []byte(v)})
	}

	cl := f.Kafka(f.t, kgo.TransactionalID("garbage-"+f.Prefix), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.BeginTransaction(); err != nil {
		f.t.Fatal(err)
	}

	if err := cl.ProduceSync(f.t.Context(), r).FirstErr(); err != nil {
		f.t.Fatal(err)
	}

	if err := cl.EndTransaction(f.t.Context(), kgo.TryCommit); err != nil {
		f.t.Fatal(err)
	}
}

// awaitPurchases waits until a customer's row exists and has the given number of purchases.
func (f *flow) awaitPurchases(customer string, want int) {
	f.t.Helper()
	poll.Eventually(f.t, harness.Timeout, "the purchases are recorded", func() error {
		return f.Get(f.t.Context(), "/v1/customers/"+customer, func(body []byte) error {
			var c struct{ Orders int }
			if err := json.Unmarshal(body, &c); err != nil || c.Orders != want {
				return fmt.Errorf("not %d purchases: %s", want, body)
			}

			return nil
		})
	})
}
