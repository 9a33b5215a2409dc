//go:build full

package platforms_test

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
)

// A partition leader sleeps if the transaction coordinator is busy when the leader registers a partition (see package
// txn). The test raises that sleep from 20 ms to 4 s, so that it can count the commands that had to wait for it. A
// shorter sleep would be ambiguous: on two busy cores, a command that waits for a reactor takes up to 1.7 s without any
// sleep.
func TestTransactionsDoNotWaitForTheBackoff(t *testing.T) {
	const (
		backoff  = 4 * time.Second
		commands = 300
		maxSlow  = 3
	)
	kafka := containers.Kafka(t,
		containers.Env("KAFKA_ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MS", fmt.Sprint(backoff.Milliseconds())),
		containers.Env("KAFKA_ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MAX_MS", fmt.Sprint(2*backoff.Milliseconds())),
		containers.ThreeBrokers())
	s := harness.NewSystem(t, harness.Servers{
		Brokers:  strings.Join(kafka.Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	})
	s.Serve(t, strings.Join(harness.AllRoles, ",")).AwaitReady(t)

	post := func(path, body string, headers ...string) {
		resp, err := harness.Request(t.Context(), http.MethodPost, s.API+"/v1/orders/"+path, body,
			append(headers, "Prefer: wait=20")...)
		if err != nil || resp.Status != http.StatusOK {
			t.Errorf("%s: %s, %v", path, resp, err)
		}
	}
	place := func(id string) {
		post(id+"/place",
			`{"customer":"ada","lines":[{"sku":"cd","quantity":1,"price":{"amount":"1.00","currency":"USD"}}]}`)
	}
	payAndAwait := func(id string) { post(id+"/pay", "{}", "Cqrs-Await: customer.v1.PurchaseRecorded") }
	for n := range 50 { // the brokers load classes, and the clients connect
		place(fmt.Sprint("warm-", n))
		payAndAwait(fmt.Sprint("warm-", n))
	}

	for _, load := range []struct {
		name string
		// interval is the time between two commands, or 0 to send each command when the previous one is done.
		interval time.Duration
		orders   string
		send     func(id string)
	}{
		{"one client", 0, "a-", place},
		{"20 a second", time.Second / 20, "b-", place},
		{"one client, waiting for a reactor", 0, "a-", payAndAwait},
		{"20 a second, waiting for a reactor", time.Second / 20, "b-", payAndAwait},
	} {
		var slow atomic.Int64
		var sending sync.WaitGroup
		tick := time.Tick(load.interval)
		for n := 0; n < commands && slow.Load() <= maxSlow; n++ {
			sending.Go(func() {
				began := time.Now()
				load.send(fmt.Sprint(load.orders, n))
				if time.Since(began) >= backoff {
					slow.Add(1)
				}
			})
			if load.interval > 0 {
				<-tick
			} else {
				sending.Wait()
			}
		}

		sending.Wait()
		if slow.Load() > maxSlow {
			t.Fatalf("%s: more than %d of %d commands took %v or longer", load.name, maxSlow, commands, backoff)
		}

		t.Logf("%s: %d of %d commands took %v or longer", load.name, slow.Load(), commands, backoff)
	}
}

// Each transaction uses up one of its producer ID's 32,767 epochs. The test uses up nearly all epochs of all
// transactional IDs, so that they get new producer IDs under load. No command is lost or duplicated.
func TestProducerIDsRollOver(t *testing.T) {
	s := harness.NewSystem(t,
		harness.Servers{Brokers: containers.Kafka(t).Brokers[0], Postgres: containers.Postgres(t).URL},
		"CQRSFLOW_PROCESSOR_WORKERS=1")
	process := s.Serve(t, strings.Join(harness.AllRoles, ","))
	process.AwaitReady(t)
	process.Stop(t)

	client, err := kafkaclient.New(kgo.SeedBrokers(s.Seeds()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	producerIDs := func() map[string]int64 {
		listed, err := kadm.NewClient(client).ListTransactions(t.Context(), nil, nil)
		if err != nil {
			t.Fatal(err)
		}

		ids := map[string]int64{}
		for id, transaction := range listed {
			if strings.HasPrefix(id, s.Prefix+".processor-") || strings.HasPrefix(id, s.Prefix+".purchases.") {
				ids[id] = transaction.ProducerID
			}
		}

		return ids
	}
	before := producerIDs()
	if len(before) != 4 {
		t.Fatalf("the transactional IDs are %v, want two of the processor and two of the reactor", before)
	}

	var raising errgroup.Group
	for id := range before {
		raising.Go(func() error { return raiseEpoch(t, client, id, math.MaxInt16-15) })
	}

	if err := raising.Wait(); err != nil {
		t.Fatal(err)
	}

	process.Start(t)
	process.AwaitReady(t)
	shop(t, s, 400)
	for id, producerID := range producerIDs() {
		if producerID == before[id] {
			t.Errorf("%s still has the producer ID %d", id, producerID)
		}
	}

	process.Stop(t)
	if log := process.Stderr.String(); strings.Contains(log, "aborted") || strings.Contains(log, "new session") {
		t.Errorf("a transaction has failed:\n%s", log)
	}
}

// raiseEpoch initializes a transactional ID until it has the target epoch.
func raiseEpoch(t *testing.T, client *kgo.Client, id string, target int16) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis = 10_000
	for epoch := int16(0); epoch < target; {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}

		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return fmt.Errorf("initialize %s: %w", id, err)
		}

		epoch = resp.ProducerEpoch
	}

	return nil
}
