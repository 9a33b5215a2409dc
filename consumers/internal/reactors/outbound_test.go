package reactors_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	publicTopic  = "public.orders"
	billingGroup = "cqrsflow.billing.v1"
)

// outboundFixture is a log of orders, and the configuration of an outbound topic that reads it. For each OrderPaid, the
// topic gets a record whose key is the stream, and whose value is the version.
type outboundFixture struct {
	*logtest.Log
	t *testing.T
	// client is separate from the reactor's client, which caches the errors that tests inject into metadata.
	client *kgo.Client
	admin  *kadm.Client
	cfg    reactors.Config
	logs   logtest.Lines
}

// newOutboundFixture does not create the outbound topic. alter may change or reject each record, and may be nil.
func newOutboundFixture(t *testing.T, alter func(*event.Recorded, *kgo.Record) error) *outboundFixture {
	f := &outboundFixture{Log: logtest.New(t, 2, "order"), t: t}
	client, err := kafkaclient.New(f.Client()...)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	f.client = client
	f.admin = kadm.NewClient(client)
	f.cfg = config(t, f.Log)
	f.cfg.Name = "billing"
	f.cfg.BeginAt = consumers.Start
	f.cfg.Targets = nil
	f.cfg.React = nil
	f.cfg.SessionTimeout = 3 * time.Second
	f.cfg.DeadLetterPollInterval = 20 * time.Millisecond
	f.cfg.TopicCheckInterval = 20 * time.Millisecond
	f.cfg.Logger = slog.New(slog.NewTextHandler(&f.logs, nil))
	f.cfg.Outbound = &reactors.Outbound{Topic: publicTopic, Records: func(e *event.Recorded) ([]*kgo.Record, error) {
		rec := &kgo.Record{Key: []byte(e.Stream), Value: fmt.Append(nil, int64(e.Version))}
		if alter == nil {
			return []*kgo.Record{rec}, nil
		}

		return []*kgo.Record{rec}, alter(e, rec)
	}}
	return f
}

func (f *outboundFixture) createTopic(partitions int32, configs map[string]*string) {
	f.t.Helper()
	if _, err := f.admin.CreateTopic(f.t.Context(), partitions, 1, configs, publicTopic); err != nil {
		f.t.Fatal(err)
	}
}

// pay appends the given number of events to each of the streams o-0, o-1 and so on.
func (f *outboundFixture) pay(streams, events int) {
	f.t.Helper()
	var commands []logtest.Command
	for range events {
		for i := range streams {
			commands = append(commands, paid(fmt.Sprint("o-", i), "c"))
		}
	}

	f.Append(f.t, "order", commands...)
}

// records returns the committed records of the outbound topic, partition by partition.
func (f *outboundFixture) records() []*kgo.Record {
	f.t.Helper()
	ends, err := kafkaclient.Complete(f.admin.ListEndOffsets(f.t.Context(), publicTopic))
	if err != nil {
		f.t.Fatal(err)
	}

	return readCommitted(f.t, f.client, ends[publicTopic])
}

// assertPublished waits for as many records as want has. It then compares the versions of each stream, in order.
func (f *outboundFixture) assertPublished(want map[string][]int) {
	f.t.Helper()
	total := 0
	for _, versions := range want {
		total += len(versions)
	}

	poll.Until(f.t, fmt.Sprint(total, " records are published"), func() bool { return len(f.records()) >= total })
	got := map[string][]int{}
	for _, rec := range f.records() {
		version, _ := strconv.Atoi(string(rec.Value))
		got[string(rec.Key)] = append(got[string(rec.Key)], version)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Fatalf("published versions (-want +got):\n%s", diff)
	}
}

// versions returns the versions from first to last for each of the streams o-0, o-1 and so on.
func versions(streams, first, last int) map[string][]int {
	all := map[string][]int{}
	for i := range streams {
		for version := first; version <= last; version++ {
			all[fmt.Sprint("o-", i)] = append(all[fmt.Sprint("o-", i)], version)
		}
	}

	return all
}

// pad adds a header that cannot be compressed to much less than the given number of bytes.
func pad(rec *kgo.Record, bytes int) {
	padding := make([]byte, bytes)
	_, _ = rand.Read(padding) // never fails
	rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: "padding", Value: padding})
}

func TestOutboundPartitions(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, func(e *event.Recorded, rec *kgo.Record) error {
		if e.Stream == "o-0" {
			rec.Key = nil
		}

		return nil
	})
	f.createTopic(7, nil)
	f.pay(20, 3)
	r, _ := start(t, f.cfg)
	poll.Until(t, "all is published", func() bool { return r.Status().Published == 60 })

	javaDefault := kgo.StickyKeyPartitioner(nil).ForTopic(publicTopic)
	withoutKey := map[int32]int{}
	for _, rec := range f.records() {
		if rec.Key == nil {
			withoutKey[rec.Partition]++
		} else if want := javaDefault.Partition(rec, 7); int(rec.Partition) != want {
			t.Errorf("the key %s is in partition %d, want %d", rec.Key, rec.Partition, want)
		}
	}

	if got := slices.Collect(maps.Values(withoutKey)); !slices.Equal(got, []int{3}) {
		t.Errorf("a stream's records without a key, by partition: %v; want all 3 in one partition", withoutKey)
	}
}

// Every request of a transaction fails now and then, while members come and go and dead letters are retried.
func TestOutboundIsExactlyOnceUnderFaults(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	broken.Store(true)
	f := newOutboundFixture(t, func(e *event.Recorded, _ *kgo.Record) error {
		if broken.Load() && e.Stream == "o-3" && e.Version == 2 {
			return errors.New("broken")
		}

		return nil
	})
	f.createTopic(3, nil)
	f.cfg.BatchRecords = 20
	var faults []*kfake.FaultHandle
	for key, err := range map[kmsg.Key]*kerr.Error{
		kmsg.AddPartitionsToTxn: kerr.InvalidTxnState,
		kmsg.Produce:            kerr.InvalidProducerEpoch,
		kmsg.TxnOffsetCommit:    kerr.RebalanceInProgress,
		kmsg.EndTxn:             kerr.UnknownServerError,
	} {
		requests := 0
		isDue := func(req kmsg.Request) bool {
			if !strings.Contains(transactionalID(req), "billing") {
				return false
			}

			requests++
			return requests%5 == 2
		}
		faults = append(faults, f.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: err, Count: 3, When: isDue}))
	}

	r, stop := start(t, f.cfg)
	second := f.cfg
	second.Instance = "b"
	for round := range 3 {
		_, stopSecond := start(t, second)
		f.pay(10, 10)
		poll.Until(t, "the other streams continue", func() bool { return len(f.records()) > 90*(round+1) })
		stopSecond()
	}

	poll.Until(t, "o-3 is dead-lettered", func() bool { return len(listDeadLetters(t, r)) == 29 })
	broken.Store(false)
	changeStream(t, r, jobs.Retry, "o-3")
	f.pay(10, 5)
	f.assertPublished(versions(10, 1, 35))
	stop()
	f.assertPublished(versions(10, 1, 35))
	for i, fault := range faults {
		if fault.Hits() == 0 {
			t.Errorf("fault %d did not happen, so the test proves too little", i)
		}
	}
}

// transactionalID returns "" for a request that is not part of a transaction.
func transactionalID(req kmsg.Request) string {
	switch typed := req.(type) {
	case *kmsg.AddPartitionsToTxnRequest:
		return typed.TransactionalID
	case *kmsg.TxnOffsetCommitRequest:
		return typed.TransactionalID
	case *kmsg.EndTxnRequest:
		return typed.TransactionalID
	case *kmsg.ProduceRequest:
		if typed.TransactionID != nil {
			return *typed.TransactionID
		}
	}

	return ""
}

// The coordinator commits the transaction, but the member gets an error.
func TestOutboundRepeatsNothingAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(2, nil)
	f.pay(5, 2)
	other, err := kafkaclient.New(f.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	var intercepted, committed atomic.Bool
	f.Cluster.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		end := *req.(*kmsg.EndTxnRequest)
		if intercepted.Swap(true) {
			return nil, nil, false
		}

		f.Cluster.SleepControl(func() {
			resp, err := end.RequestWith(t.Context(), other)
			committed.Store(err == nil && resp.ErrorCode == 0)
		})
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = kerr.UnknownServerError.Code
		return resp, nil, true
	})
	r, _ := start(t, f.cfg)
	poll.Until(t, "the member has read the result from the log", func() bool { return r.Status().Published > 0 })
	if !committed.Load() {
		t.Fatal("the transaction was not committed, so the test proves nothing")
	}

	f.pay(5, 1)
	f.assertPublished(versions(5, 1, 3))
}

func TestOutboundDeadLettersOnlyTheResponsibleEvents(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	for name, c := range map[string]struct {
		spoil      func(*kgo.Record)
		wantReason string
	}{
		"too large for the topic":  {func(rec *kgo.Record) { pad(rec, 30_000) }, "max.message.bytes"},
		"too large for the client": {func(rec *kgo.Record) { pad(rec, 1_100_000) }, "1 MB"},
		"panic":                    {func(*kgo.Record) { panic("no such depot") }, "panicked: no such depot"},
		"hang":                     {func(*kgo.Record) { <-release }, "within its timeout of 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			var fixed atomic.Bool
			f := newOutboundFixture(t, func(e *event.Recorded, rec *kgo.Record) error {
				if !fixed.Load() && e.Version == 2 && (e.Stream == "o-3" || e.Stream == "o-17") {
					c.spoil(rec)
				}

				return nil
			})
			f.cfg.Outbound.Timeout = time.Second
			f.createTopic(3, map[string]*string{"max.message.bytes": new("20000")})
			f.pay(30, 3)
			r, _ := start(t, f.cfg)

			want := versions(30, 1, 3)
			want["o-3"] = []int{1}
			want["o-17"] = []int{1}
			f.assertPublished(want)
			poll.Until(t, "there are 4 dead letters", func() bool { return len(listDeadLetters(t, r)) == 4 })
			if reason := listDeadLetters(t, r)[0].Error; !strings.Contains(reason, c.wantReason) {
				t.Errorf("the reason is %q, want one with %q", reason, c.wantReason)
			}

			changeStream(t, r, jobs.Retry, "o-3")
			poll.Until(t, "the retry has failed", func() bool {
				isRetried := func(letter jobs.Job) bool { return letter.Attempts == 2 }
				return slices.ContainsFunc(listDeadLetters(t, r), isRetried)
			})
			f.assertPublished(want)

			fixed.Store(true)
			changeStream(t, r, jobs.Retry, "o-3")
			changeStream(t, r, jobs.Drop, "o-17")
			want["o-3"] = []int{1, 2, 3}
			want["o-17"] = []int{1, 3}
			f.assertPublished(want)
		})
	}
}

func TestOutboundSplitsABatchThatIsTooLarge(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, func(_ *event.Recorded, rec *kgo.Record) error {
		pad(rec, 1000)
		return nil
	})
	f.createTopic(1, map[string]*string{"max.message.bytes": new("20000")})
	f.pay(20, 5)
	r, _ := start(t, f.cfg)
	f.assertPublished(versions(20, 1, 5))
	assertDeadLetters(t, r)
}

// awaitBlocked waits until the status and the log contain the problem.
func (f *outboundFixture) awaitBlocked(r *reactors.Reactor, want string) {
	f.t.Helper()
	poll.Until(f.t, "the outbound topic is blocked: "+want, func() bool {
		ready, reason := r.Ready()
		return !ready && strings.Contains(reason, want)
	})
	awaitReason(f.t, r, want)
	poll.Until(f.t, "the log contains "+want, func() bool { return strings.Contains(f.logs.String(), want) })
	if !r.Degraded() {
		f.t.Error("the outbound topic is not degraded, so it keeps the process from becoming ready")
	}
}

func (f *outboundFixture) awaitRecovered(r *reactors.Reactor) {
	f.t.Helper()
	poll.Until(f.t, "the outbound topic has recovered", func() bool { return r.Status().Reason == "" })
}

func TestOutboundWaitsForItsTopic(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.cfg.BeginAt = consumers.End
	f.pay(3, 1)
	r, stop := start(t, f.cfg)
	f.awaitBlocked(r, "public.orders does not exist")
	poll.Until(t, "the group is joined, so that its offsets do not expire", func() bool { return r.Status().Joined })

	// The starting point was fixed by the first start, although the topic was missing.
	f.pay(3, 2)
	stop()
	r, _ = start(t, f.cfg)
	f.awaitBlocked(r, "public.orders does not exist")
	f.createTopic(2, nil)
	f.assertPublished(versions(3, 2, 3))
	f.awaitRecovered(r)
}

func TestOutboundWaitsForItsSchemas(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(2, nil)
	f.pay(3, 2)

	var isRegistered atomic.Bool
	records := f.cfg.Outbound.Records
	f.cfg.Outbound.Records = nil
	f.cfg.Outbound.LookUpSchemas = func(context.Context, *serde.Client) (reactors.RecordsFunc, error) {
		if !isRegistered.Load() {
			return nil, fmt.Errorf("%w: the registry is down", event.ErrUnavailable)
		}

		return records, nil
	}

	r, _ := start(t, f.cfg)
	f.awaitBlocked(r, "the registry is down")
	poll.Until(t, "the group is joined, so that its offsets do not expire", func() bool { return r.Status().Joined })

	isRegistered.Store(true)
	f.assertPublished(versions(3, 1, 2))
	f.awaitRecovered(r)
	assertDeadLetters(t, r)
}

func TestOutboundWaitsForItsACL(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(2, nil)
	f.pay(3, 1)
	r, _ := start(t, f.cfg)
	f.assertPublished(versions(3, 1, 1))

	denied := f.Cluster.Fault(kfake.Fault{Topic: publicTopic, Err: kerr.TopicAuthorizationFailed, Count: -1})
	f.pay(3, 1)
	f.awaitBlocked(r, "lacks the permission Write")
	denied.Remove()
	f.assertPublished(versions(3, 1, 2))
	f.awaitRecovered(r)
	assertDeadLetters(t, r)
}

func TestOutboundFollowsChangesOfItsTopic(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(1, nil)
	f.pay(20, 1)
	start(t, f.cfg)
	f.assertPublished(versions(20, 1, 1))

	if _, err := f.admin.UpdatePartitions(t.Context(), 5, publicTopic); err != nil {
		t.Fatal(err)
	}

	poll.Until(t, "the partitions are noticed", func() bool {
		return strings.Contains(f.logs.String(), "partitions=5")
	})
	f.pay(20, 1)
	f.assertPublished(versions(20, 1, 2))
	for _, rec := range f.records() {
		if want := topology.PartitionOf(rec.Key, 5); string(rec.Value) == "2" && rec.Partition != want {
			t.Errorf("the key %s is in partition %d, want %d", rec.Key, rec.Partition, want)
		}
	}

	if _, err := f.admin.DeleteTopic(t.Context(), publicTopic); err != nil {
		t.Fatal(err)
	}

	f.createTopic(2, nil)
	f.pay(20, 1)
	f.assertPublished(versions(20, 3, 3))
}

// Kafka deletes the offsets of a group that has had no members for a week.
func TestOutboundUsesFirstOnlyOnce(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(1, nil)
	f.pay(3, 1)
	_, stop := start(t, f.cfg)
	f.assertPublished(versions(3, 1, 1))
	stop()
	if _, err := f.admin.DeleteGroup(t.Context(), billingGroup); err != nil {
		t.Fatal(err)
	}

	f.cfg.LagInterval = 20 * time.Millisecond
	waiting, _ := start(t, f.cfg) // start fails the test if Run returns an error
	f.awaitBlocked(waiting, "cqrsflow consumer seek billing")
	poll.Until(t, "the events count as lag", func() bool {
		return slices.ContainsFunc(waiting.Status().Partitions, func(p reactors.PartitionLag) bool { return p.Lag > 0 })
	})

	seekTo(t, f.cfg, seek.Target{Name: seek.End})
	f.cfg.Instance = "b"
	r, _ := start(t, f.cfg)
	poll.Until(t, "the group is joined", func() bool { return r.Status().Joined })
	f.pay(3, 1)
	f.assertPublished(versions(3, 1, 2))
	f.awaitRecovered(waiting)
}

func TestOutboundWarnsOfAnotherTopic(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(1, nil)
	f.pay(1, 1)
	_, stop := start(t, f.cfg)
	f.assertPublished(versions(1, 1, 1))
	stop()

	f.cfg.Outbound.Topic = "public.renamed"
	start(t, f.cfg)
	poll.Until(t, "the former topic is logged", func() bool {
		return strings.Contains(f.logs.String(), "former="+publicTopic)
	})
}

// afterResponse is a hook that a Kafka client calls after it has read a response.
type afterResponse func(kmsg.Key)

func (f afterResponse) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	f(kmsg.Key(key))
}

// A slow process finds no offsets. Before it commits its start offsets, another process publishes and stops.
func TestOutboundRepeatsNothingAfterASlowFirstStart(t *testing.T) {
	t.Parallel()
	f := newOutboundFixture(t, nil)
	f.createTopic(1, nil)
	f.pay(3, 1)
	var held atomic.Bool
	holding, release := context.WithCancel(t.Context())
	defer release()
	slow := f.cfg
	slow.Instance = "slow"
	slow.Client = append(slices.Clip(slow.Client), kgo.WithHooks(afterResponse(func(key kmsg.Key) {
		if key == kmsg.OffsetFetch && !held.Swap(true) {
			<-holding.Done()
		}
	})))
	start(t, slow)
	poll.Until(t, "the slow process has found no offsets", held.Load)

	_, stop := start(t, f.cfg)
	f.assertPublished(versions(3, 1, 1))
	stop()
	release()
	f.pay(3, 1)
	f.assertPublished(versions(3, 1, 2))
}

func TestRetryIsNotStoppedByLostEvents(t *testing.T) {
	t.Parallel()
	var fixed atomic.Bool
	f := newOutboundFixture(t, func(*event.Recorded, *kgo.Record) error {
		if !fixed.Load() {
			return errors.New("broken")
		}

		return nil
	})
	f.createTopic(1, nil)
	lost := inPartition(0, f.Partitions, 0)
	intact := inPartition(0, f.Partitions, 1)
	f.Append(t, "order", paid(lost, "c"), paid(intact, "c"))
	r, _ := start(t, f.cfg)
	poll.Until(t, "both are dead-lettered", func() bool { return len(listDeadLetters(t, r)) == 2 })

	var before kadm.Offsets
	before.AddOffset(orderEvents, 0, listDeadLetters(t, r)[1].Offset, -1)
	if _, err := f.admin.DeleteRecords(t.Context(), before); err != nil {
		t.Fatal(err)
	}

	fixed.Store(true)
	require.NoError(t, retryAll(t, r))
	f.assertPublished(map[string][]int{intact: {1}})
	poll.Until(t, "only the lost event is left", func() bool {
		letters := listDeadLetters(t, r)
		return len(letters) == 1 && strings.Contains(letters[0].Error, "the log no longer has a record")
	})
}

// A long retry takes two transactions: the first marks a dead letter as the next to retry, and the second removes it.
// If the member reads only the first of them back, it must not retry that dead letter again.
func TestOutboundRepeatsNothingAfterAnInterruptedRead(t *testing.T) {
	t.Parallel()
	const events = 510
	var fixed atomic.Bool
	f := newOutboundFixture(t, func(e *event.Recorded, _ *kgo.Record) error {
		if !fixed.Load() || e.Stream != "o-0" {
			return errors.New("broken")
		}

		return nil
	})
	f.createTopic(1, nil)
	f.pay(1, events)
	partition := topology.PartitionOf("o-0", f.Partitions)
	f.Append(t, "order", paid(inPartition(partition, f.Partitions, 0), "c")) // its dead letter keeps the member reading
	r, _ := start(t, f.cfg)
	poll.Until(t, "all is dead-lettered", func() bool { return r.Status().DeadLetteredEvents == events+1 })

	f.Cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].PartitionMaxBytes = 1 // one batch at a time
			}
		}

		return nil, nil, false
	})
	isAfterFirstTransaction := func(req kmsg.Request) bool {
		fetched := req.(*kmsg.FetchRequest).Topics
		return len(fetched) == 1 && fetched[0].Partitions[0].FetchOffset > events+500
	}
	fault := f.Cluster.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Fetch},
		Topic: topology.TopicsOf("", "order").DeadLetters,
		Err:   kerr.InvalidRequest,
		When:  isAfterFirstTransaction,
	})
	fixed.Store(true)
	changeStream(t, r, jobs.Retry, "o-0")
	poll.Until(t, "the read has failed", func() bool { return fault.Hits() == 1 })
	f.pay(1, 1)
	f.assertPublished(versions(1, 1, events+1))
}

// After a rollback, the release may not know or not handle the type of a dead letter. A retry must not discard it.
func TestRetryKeepsADeadLetterOfALaterRelease(t *testing.T) {
	t.Run("unknown type", func(t *testing.T) { checkRetryKeepsDeadLetter(t, "order.v1.OrderPlaced") })
	t.Run("no handler", func(t *testing.T) {
		checkRetryKeepsDeadLetter(t, "order.v1.OrderPlaced", "order.v1.OrderPaid")
	})
}

// checkRetryKeepsDeadLetter retries a payment with a release that knows some types, and handles only the first.
func checkRetryKeepsDeadLetter(t *testing.T, known ...string) {
	f := newOutboundFixture(t, func(*event.Recorded, *kgo.Record) error { return errors.New("broken") })
	f.createTopic(1, nil)
	f.pay(1, 1)
	r, stop := start(t, f.cfg)
	poll.Until(t, "the event is dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
	stop()

	older := *f.cfg.Aggregates["order"]
	older.Events = known
	f.cfg.Aggregates = map[string]*aggregates.Type{"order": &older}
	f.cfg.Wants = map[string][]string{"order": known[:1]}
	r, _ = start(t, f.cfg)
	changeStream(t, r, jobs.Retry, "o-0")
	poll.Until(t, "the retry has ended", func() bool { return r.Status().Transactions > 0 })
	assertDeadLetters(t, r, "o-0@0 attempts 2")
}
