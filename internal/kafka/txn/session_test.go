package txn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// fixture is a cluster with the topics "in", "out" and "copy", which have one partition each. Its sessions copy each
// record of "in" to the other two topics.
type fixture struct {
	t       *testing.T
	ctx     context.Context
	cluster *kfake.Cluster
	kafka   []kgo.Opt
	client  *kgo.Client
	// assigned receives a value at the end of each rebalance.
	assigned chan struct{}

	mu sync.Mutex
	// requests lists the transactional requests so far, each as its name and its transactional ID.
	requests []string
}

// version1 makes clients use version 1 of the transaction protocol.
var version1 = kgo.MaxVersions(kversion.V3_8_0())

func newFixture(t *testing.T, opts ...kgo.Opt) *fixture {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in", "out", "copy"),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(cluster.Close)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	f := &fixture{t: t, ctx: ctx, cluster: cluster, assigned: make(chan struct{}, 100)}
	f.kafka = append(opts, kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	f.client, err = kgo.NewClient(f.kafka...)
	f.must(err)
	t.Cleanup(f.client.Close)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// recordRequests makes the fixture list the transactional requests from now on.
func (f *fixture) recordRequests() {
	f.cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.cluster.KeepControl()
		if id := transactionalIDOf(req); id != "" {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.requests = append(f.requests, kmsg.NameForKey(req.Key())+" "+id)
		}

		return nil, nil, false
	})
}

// takeRequests returns the listed requests, and empties the list.
func (f *fixture) takeRequests() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	requests := f.requests
	f.requests = nil
	return requests
}

func transactionalIDOf(req kmsg.Request) string {
	var id *string
	switch r := req.(type) {
	case *kmsg.InitProducerIDRequest:
		id = r.TransactionalID
	case *kmsg.AddPartitionsToTxnRequest:
		id = &r.TransactionalID
	case *kmsg.ProduceRequest:
		id = r.TransactionID
	case *kmsg.AddOffsetsToTxnRequest:
		id = &r.TransactionalID
	case *kmsg.TxnOffsetCommitRequest:
		id = &r.TransactionalID
	case *kmsg.EndTxnRequest:
		id = &r.TransactionalID
	}

	if id == nil {
		return ""
	}

	return *id
}

// open opens a session with the given ID, and waits until it has joined the group.
func (f *fixture) open(id string, heartbeat time.Duration) *Session {
	f.t.Helper()
	s, err := Open(f.ctx, Config{
		Kafka: f.kafka,
		Consumer: []kgo.Opt{
			kgo.ConsumeTopics("in"),
			kgo.HeartbeatInterval(heartbeat),
			kgo.SessionTimeout(3 * time.Minute),
			kgo.FetchMaxWait(50 * time.Millisecond),
		},
		Group:    "g",
		ID:       id,
		Timeout:  time.Minute,
		Hanging:  Hanging{Log: slog.New(slog.DiscardHandler)},
		Written:  func() kadm.TopicsSet { return nil },
		Assigned: func(*kgo.Client, map[string][]int32) { f.assigned <- struct{}{} },
		Revoked:  func(map[string][]int32) {},
	})
	f.must(err)
	f.t.Cleanup(func() { _ = s.Close() })
	f.awaitAssignment()
	return s
}

// The heartbeat intervals of a member that notices a rebalance at once, and of one that seems to be frozen.
const (
	alert  = 10 * time.Millisecond
	frozen = 2 * time.Minute
)

func (f *fixture) awaitAssignment() {
	f.t.Helper()
	select {
	case <-f.assigned:
	case <-f.ctx.Done():
		f.t.Fatal("the group did not rebalance")
	}
}

// send writes a record to "in".
func (f *fixture) send(value string) {
	f.t.Helper()
	f.must(f.client.ProduceSync(f.ctx, &kgo.Record{Topic: "in", Value: []byte(value)}).FirstErr())
}

// copyNext polls one record, and writes its copies in a transaction that it leaves open.
func (f *fixture) copyNext(s *Session) *Transaction {
	f.t.Helper()
	fetches := s.Poll(f.ctx, 1)
	f.must(fetches.Err())
	tx, err := s.Begin(f.ctx)
	f.must(err)
	value := fetches.Records()[0].Value
	tx.Produce(Input{Topic: "in"}, &kgo.Record{Topic: "out", Value: value})
	tx.Produce(Input{Topic: "in"}, &kgo.Record{Topic: "copy", Value: value})
	f.must(tx.Flush(f.ctx))
	return tx
}

// process sends a record, and commits its copies.
func (f *fixture) process(s *Session, value string) {
	f.t.Helper()
	f.send(value)
	f.must(f.copyNext(s).Commit(f.ctx))
}

// expect checks the committed records of "out". It fails if a transaction is still open there.
func (f *fixture) expect(want ...string) {
	f.t.Helper()
	ends, err := partitionlog.Ends(f.ctx, kadm.NewClient(f.client), 0, "out")
	f.must(err)
	var got []string
	isOpen := func(context.Context) error { return errors.New("a transaction is still open") }
	span := partitionlog.Span{Topic: "out", To: ends["out"]}
	f.must(partitionlog.Read(f.ctx, f.client, span, isOpen, func(r *kgo.Record) error {
		got = append(got, string(r.Value))
		return nil
	}))
	if !slices.Equal(got, want) {
		f.t.Errorf("the committed records are %q, want %q", got, want)
	}
}

// expectFenced checks that the transaction cannot be committed, and aborts it.
func (f *fixture) expectFenced(tx *Transaction) {
	f.t.Helper()
	if err := tx.Commit(f.ctx); !errors.Is(err, wire.ErrFenced) {
		f.t.Fatalf("Commit returned %v, want ErrFenced", err)
	}

	f.must(tx.Abort(f.ctx))
}

// removeFromGroup removes the session's member, as the group does after a session timeout.
func (f *fixture) removeFromGroup(s *Session) {
	f.t.Helper()
	member, _ := s.Consumer().GroupMetadata()
	f.must(Remove(f.ctx, f.client, "g", "test", member))
}

// Each transaction takes four requests, of which the first registers all partitions, and the IDs take turns.
func TestRequestsOfATransaction(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", alert)
	f.process(s, "a") // the first transactions load metadata, and show the protocol's version
	f.process(s, "b")
	f.recordRequests()
	for _, id := range []string{"s.0", "s.1", "s.0"} {
		f.process(s, id)
		want := []string{"AddPartitionsToTxn " + id, "Produce " + id, "TxnOffsetCommit " + id, "EndTxn " + id}
		if got := f.takeRequests(); !slices.Equal(got, want) {
			t.Errorf("the requests are %q, want %q", got, want)
		}
	}

	f.expect("a", "b", "s.0", "s.1", "s.0")
}

func TestAbortedRecordsArePolledAgain(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"version 2": nil, "version 1": {version1}} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, opts...)
			s := f.open("s", alert)
			f.process(s, "a")
			f.send("b")
			f.send("c")
			f.must(f.copyNext(s).Abort(f.ctx))
			f.expect("a")
			f.must(f.copyNext(s).Commit(f.ctx))
			f.must(f.copyNext(s).Commit(f.ctx))
			f.expect("a", "b", "c")
		})
	}
}

// A member that was frozen does not know yet that it has lost its partition. Only the group can stop it.
func TestFrozenMemberCommitsNothing(t *testing.T) {
	f := newFixture(t)
	sleeper := f.open("sleeper", frozen)
	f.send("a")
	late := f.copyNext(sleeper)
	f.removeFromGroup(sleeper)
	f.must(f.copyNext(f.open("successor", alert)).Commit(f.ctx))
	f.expectFenced(late)
	f.expect("a")
}

// A transaction that has polled nothing is fenced by the offset that it commits again. Without any offset, it is not
// committed at all.
func TestTransactionWithoutPolledRecords(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", frozen)
	f.process(s, "a")
	write := func(value string, recommit bool) *Transaction {
		tx, err := s.Begin(f.ctx)
		f.must(err)
		tx.Produce(Input{Topic: "in"}, &kgo.Record{Topic: "out", Value: []byte(value)})
		if recommit {
			f.must(tx.Recommit(f.ctx, "in", 0, 99))
		}

		f.must(tx.Flush(f.ctx))
		return tx
	}
	unfenced := write("without an offset", false)
	if unfenced.Commit(f.ctx) == nil {
		t.Fatal("a transaction without an offset was committed")
	}

	f.must(unfenced.Abort(f.ctx))
	f.must(write("as a member", true).Commit(f.ctx))
	f.removeFromGroup(s)
	f.expectFenced(write("after the removal", true))
	f.expect("a", "as a member")

	offsets, err := kadm.NewClient(f.client).FetchOffsets(f.ctx, "g")
	f.must(err)
	if committed, _ := offsets.Lookup("in", 0); committed.At != 1 {
		t.Errorf("the committed offset is %d, want 1", committed.At)
	}
}

// A consumer can give up its partitions while the coordinator still accepts its generation, for example after
// heartbeats have failed. Polling more records does not hide that.
func TestRevocationPreventsTheCommit(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", frozen)
	f.send("a")
	tx := f.copyNext(s)
	s.onRevoked(f.ctx, s.consumer, map[string][]int32{"in": {0}})
	f.send("b")
	f.must(s.PollMore(f.ctx, 1).Err())
	f.expectFenced(tx)
	f.expect()
}

// The offsets are committed with the generation of the poll, not with the current generation.
func TestRebalancePreventsTheCommit(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", alert)
	f.send("a")
	tx := f.copyNext(s)
	f.open("other", alert) // there is only one partition, and it stays where it is
	f.awaitAssignment()
	f.expectFenced(tx)
	f.must(f.copyNext(s).Commit(f.ctx))
	f.expect("a")
}

func TestSinglePartitionIsRegisteredByItsLeader(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", alert)
	f.process(s, "a")
	f.process(s, "b")
	f.send("c")
	f.must(s.Poll(f.ctx, 1).Err())
	f.recordRequests()

	tx, err := s.Begin(f.ctx)
	f.must(err)
	tx.Produce(Input{Topic: "in"}, &kgo.Record{Topic: "out", Value: []byte("c")})
	f.must(tx.Flush(f.ctx))
	f.must(tx.Commit(f.ctx))

	want := []string{"Produce s.0", "TxnOffsetCommit s.0", "EndTxn s.0"}
	if got := f.takeRequests(); !slices.Equal(got, want) {
		t.Errorf("the requests are %q, want %q", got, want)
	}

	f.expect("a", "b", "c")
}

// After a request without a response, its ID gets a new epoch before either ID begins another transaction.
func TestUnansweredRequestRaisesTheEpoch(t *testing.T) {
	keys := []kmsg.Key{
		kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,
	}
	for _, key := range keys {
		for earlierTransactions, id := range []string{"s.0", "s.1"} {
			t.Run(key.Name()+" "+id, func(t *testing.T) {
				f := newFixture(t, version1, kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
				s := f.open("s", alert)
				var want []string
				for range earlierTransactions {
					f.process(s, "earlier")
					want = append(want, "earlier")
				}

				var dropped atomic.Bool
				f.cluster.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
					f.cluster.KeepControl()
					return nil, net.ErrClosed, transactionalIDOf(req) == id && !dropped.Swap(true)
				})
				f.process(s, "retried")
				f.recordRequests()
				f.process(s, "next")
				if first := f.takeRequests()[0]; first != "InitProducerID "+id {
					t.Errorf("the next request is %q, want InitProducerID for %s", first, id)
				}

				f.expect(append(want, "retried", "next")...)
			})
		}
	}
}

// After an unknown result, the transaction cannot be aborted. The next session ends it, whichever ID it has used.
func TestNextSessionEndsATransactionWithUnknownResult(t *testing.T) {
	for earlierTransactions := range producersPerSession {
		t.Run(fmt.Sprint("ID ", earlierTransactions), func(t *testing.T) {
			f := newFixture(t)
			s := f.open("s", alert)
			var want []string
			for range earlierTransactions {
				f.process(s, "earlier")
				want = append(want, "earlier")
			}

			f.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.UnknownServerError, Count: 1})
			f.send("a")
			tx := f.copyNext(s)
			if err := tx.Commit(f.ctx); !errors.Is(err, event.ErrOutcomeUnknown) {
				t.Fatalf("Commit returned %v, want ErrOutcomeUnknown", err)
			}

			if err := tx.Abort(f.ctx); !errors.Is(err, event.ErrOutcomeUnknown) {
				t.Fatalf("Abort returned %v, want ErrOutcomeUnknown", err)
			}

			f.must(s.Close())
			next := f.open("s", alert)
			f.expect(want...)
			f.must(f.copyNext(next).Commit(f.ctx))
			f.expect(append(want, "a")...)
		})
	}
}

// If the brokers do not respond, Flush returns when its context ends, and marks the records as unwritten.
func TestFlushWithoutResponse(t *testing.T) {
	f := newFixture(t)
	s := f.open("s", alert)
	f.send("a")
	f.must(s.Poll(f.ctx, 1).Err())
	flushCtx, giveUp := context.WithCancel(f.ctx)
	defer giveUp()
	f.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		giveUp()
		return nil, nil, true
	})
	tx, err := s.Begin(f.ctx)
	f.must(err)
	record := &kgo.Record{Topic: "out", Value: []byte("lost")}
	tx.Produce(Input{Topic: "in"}, record)
	if err := tx.Flush(flushCtx); !errors.Is(err, event.ErrUnavailable) || record.Offset != Unwritten {
		t.Fatalf("got %v and offset %d, want ErrUnavailable and Unwritten", err, record.Offset)
	}

	f.must(tx.Abort(f.ctx))
	f.must(f.copyNext(s).Commit(f.ctx))
	f.expect("a")
}

// Each transaction uses up an epoch. When an ID has none left, it continues with a new producer ID.
func TestProducerIDRollsOver(t *testing.T) {
	f := newFixture(t)
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = new("s.0")
	req.TransactionTimeoutMillis = 60_000
	for epoch := int16(0); epoch < math.MaxInt16-5; {
		resp, err := req.RequestWith(f.ctx, f.client)
		f.must(err)
		f.must(kerr.ErrorForCode(resp.ErrorCode))
		epoch = resp.ProducerEpoch
	}

	s := f.open("s", alert)
	var want []string
	producerIDs := map[int64]bool{}
	for i := range 20 {
		want = append(want, fmt.Sprint(i))
		f.process(s, want[i])
		producerIDs[s.producers[0].producerID] = true
	}

	if len(producerIDs) != 2 {
		t.Errorf("the transactional ID had the producer IDs %v, want two", producerIDs)
	}

	f.expect(want...)
}

// A commit without records is not fenced by an epoch. If it got no response, the session must end.
func TestUnansweredCommitWithoutRecords(t *testing.T) {
	f := newFixture(t, kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
	s := f.open("s", alert)
	f.send("a")
	f.must(s.Poll(f.ctx, 1).Err())
	f.cluster.ControlKey(int16(kmsg.OffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		return nil, net.ErrClosed, true
	})
	tx, err := s.Begin(f.ctx)
	f.must(err)
	f.must(tx.Commit(f.ctx))
	if _, err := s.Begin(f.ctx); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("Begin returned %v, want ErrUnavailable", err)
	}
}
