package reactors_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// inPartition returns the n-th stream ID of a partition.
func inPartition(partition, of int32, n int) string {
	for i := 0; ; i++ {
		id := fmt.Sprintf("s-%d", i)
		if topology.PartitionOf(id, of) == partition {
			if n == 0 {
				return id
			}

			n--
		}
	}
}

// rejecting returns the configuration of purchases with a reaction that first calls reject, which may return an error
// or panic.
func rejecting(cfg reactors.Config, reject func(customer string) error) reactors.Config {
	react := cfg.React
	cfg.React = func(e *event.Recorded) ([]reactors.Command, error) {
		if p, ok := e.Body.(*orderv1.OrderPaid); ok {
			if err := reject(p.GetCustomer()); err != nil {
				return nil, err
			}
		}

		return react(e)
	}
	return cfg
}

// customers returns the customers to whom commands were sent, in the order of each partition.
func customers(t *testing.T, log *logtest.Log) (out []string) {
	t.Helper()
	for _, rec := range commands(t, log) {
		out = append(out, string(rec.Key))
	}

	return out
}

// assertSent checks which customers were sent commands, in any order.
func assertSent(t *testing.T, log *logtest.Log, want ...string) {
	t.Helper()
	got := customers(t, log)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("purchases of %v, want %v", got, want)
	}
}

// describeDeadLetters formats dead letters.
func describeDeadLetters(list []jobs.Job) (out []string) {
	for _, p := range list {
		out = append(out, fmt.Sprintf("%s@%d attempts %d", p.Stream, p.Offset, p.Attempts))
	}

	return out
}

func assertDeadLetters(t *testing.T, r *reactors.Reactor, want ...string) {
	t.Helper()
	if got := describeDeadLetters(listDeadLetters(t, r)); !slices.Equal(got, want) {
		t.Errorf("dead-lettered: %q, want %q", got, want)
	}
}

func TestBadEventDeadLettersOnlyItsStream(t *testing.T) {
	t.Parallel()
	panics := func(customer string) error {
		if customer == "c-bad" {
			panic("out of range")
		}

		return nil
	}
	rejects := func(customer string) error {
		if customer == "c-bad" {
			return errors.New("no such customer")
		}

		return nil
	}
	for name, c := range map[string]struct {
		bad    func(stream string) logtest.Command
		reject func(string) error
		reason string
	}{
		"undecodable": {
			func(s string) logtest.Command { return logtest.Raw(s, "order.v1.OrderPaid", []byte("\xff\xff")) },
			func(string) error { return nil },
			"undecodable",
		},
		"panics":   {func(s string) logtest.Command { return paid(s, "c-bad") }, panics, "out of range"},
		"rejected": {func(s string) logtest.Command { return paid(s, "c-bad") }, rejects, "no such customer"},
		"no stream": {
			func(s string) logtest.Command { return paid(s, "no stream") },
			func(string) error { return nil },
			"stream ID",
		},
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.New(t, 2, "order", "customer")
			bad := inPartition(0, 2, 0)
			good := inPartition(0, 2, 1)
			log.Append(t, "order", paid(bad, "c-1"), paid(good, "c-2"), c.bad(bad), paid(bad, "c-4"),
				logtest.One(bad, &orderv1.OrderPlaced{Customer: "x"}), paid(good, "c-5"))
			var reported atomic.Int32
			cfg := rejecting(config(t, log), c.reject)
			cfg.BeginAt = consumers.Start
			cfg.OnCommit = func(_, _, deadLetters int) { reported.Add(int32(deadLetters)) }
			r, stop := start(t, cfg)
			poll.Until(t, "the stream is dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
			log.Append(t, "order", paid(bad, "c-7"), paid(good, "c-6"))
			poll.Until(t, "the reactor handles the later events", func() bool { return r.Status().Commands == 4 })
			if ok, why := r.Ready(); !ok {
				t.Errorf("not ready: %s", why)
			}

			if reported.Load() != 3 || r.Status().DeadLetteredEvents != 3 {
				t.Errorf("OnCommit reported %d events and Status %d, want 3",
					reported.Load(), r.Status().DeadLetteredEvents)
			}

			stop()
			assertSent(t, log, "c-1", "c-2", "c-5", "c-6")
			// The OrderPlaced event in between is not wanted, so it is not dead-lettered.
			assertDeadLetters(t, r, bad+"@2 attempts 1", bad+"@3 attempts 0", bad+"@7 attempts 0")
			list := listDeadLetters(t, r)
			assert.Contains(t, list[0].Error, c.reason)
			assert.Equal(t, "behind the event at offset 2", list[1].Error)
			assert.False(t, list[0].Since.IsZero(), "Since is zero")
		})
	}
}

func TestRetryWithNewCodeReactsInOrder(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	stream := inPartition(1, 2, 0)
	other := inPartition(1, 2, 1)
	// All commands go to one customer, so that they are on one partition, and their order can be checked.
	var broken atomic.Bool
	broken.Store(true)
	var tried atomic.Int32
	cfg := rejecting(config(t, log), func(string) error {
		if broken.Load() {
			tried.Add(1)
			return errors.New("not yet")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	events := log.Append(t, "order", paid(stream, "c-1"), paid(stream, "c-1"), paid(stream, "c-1"))
	r, stop := start(t, cfg)
	poll.Until(t, "dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })

	// With the old code, the events are dead-lettered again after a single retry.
	changeStream(t, r, jobs.Retry, stream)
	poll.Until(t, "tried again", func() bool { return tried.Load() == 2 && listDeadLetters(t, r)[0].Attempts == 2 })
	assertDeadLetters(t, r, stream+"@0 attempts 2", stream+"@1 attempts 0", stream+"@2 attempts 0")
	for _, p := range listDeadLetters(t, r) {
		if p.State == jobs.Waiting {
			t.Errorf("still marked: %+v", p)
		}
	}

	stop()

	// After a restart with code that works, nothing is retried automatically, and new events are dead-lettered, too.
	broken.Store(false)
	log.Append(t, "order", paid(other, "c-2"), paid(stream, "c-1"))
	r, stop = start(t, cfg)
	poll.Until(t, "the other stream is reacted to", func() bool { return r.Status().Commands == 1 })
	if r.Status().Jobs.Dead != 1 {
		t.Errorf("%d streams are dead-lettered after a restart", r.Status().Jobs.Dead)
	}

	requireStates(t, r, jobs.Dead, jobs.Blocked, jobs.Blocked, jobs.Blocked)
	dead := listJobs(t, r)[0]
	require.NoError(t, change(t, r, jobs.Retry, dead))
	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().Jobs.Total() == 0 })
	log.Append(t, "order", paid(stream, "c-1"))
	poll.Until(t, "the stream flows again", func() bool { return r.Status().Commands == 6 })
	stop()
	assertDeadLetters(t, r)
	var got []string
	for _, rec := range commands(t, log) {
		if string(rec.Key) == "c-1" {
			for _, h := range rec.Headers {
				if h.Key == "ce_causationid" {
					got = append(got, string(h.Value))
				}
			}
		}
	}

	var want []string
	for v := 1; v <= 5; v++ {
		want = append(want, fmt.Sprintf("%s/%d", stream, v))
	}

	if !slices.Equal(got, want) {
		t.Errorf("commands because of %v, want %v", got, want)
	}
	if countByID(commands(t, log))[causation.ReactionID("purchases", &events[0], "customer.v1.RecordPurchase")] != 1 {
		t.Error("the command of a dead-lettered event has a different ID")
	}

	require.ErrorContains(t, change(t, r, jobs.Retry, dead), "it is done")
	require.ErrorContains(t, r.ChangeJobs(t.Context(), jobs.Drop, []jobs.Job{dead}), "too late")
}

func TestDropSkipsOneEvent(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	stream := inPartition(0, 2, 0)
	log.Append(t, "order", paid(stream, "c-bad"), paid(stream, "c-2"), paid(stream, "c-bad"), paid(stream, "c-4"))
	cfg := rejecting(config(t, log), func(customer string) error {
		if customer == "c-bad" {
			return errors.New("never")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
	stop()

	// Two operators drop the same event while the reactor is not running. Only one event is dropped.
	first := listJobs(t, r)[:1]
	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Drop, first))
	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Drop, first))
	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Retry, first)) // does not restore it
	requireStates(t, r, jobs.Dropped, jobs.Waiting, jobs.Waiting, jobs.Waiting)

	r, stop = start(t, cfg)
	poll.Until(t, "the next bad event is dead-lettered", func() bool {
		return slices.Contains(describeDeadLetters(listDeadLetters(t, r)), stream+"@2 attempts 1")
	})
	assertDeadLetters(t, r, stream+"@2 attempts 1", stream+"@3 attempts 0")
	assertSent(t, log, "c-2")
	changeStream(t, r, jobs.Drop, stream)
	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().Jobs.Total() == 0 })
	stop()
	assertSent(t, log, "c-2", "c-4")
	assertDeadLetters(t, r)
	requireStates(t, r, jobs.Dropped, jobs.Dropped)
	assert.Equal(t, first[0].ID, listJobs(t, r)[0].ID)
	assert.NoError(t, r.ChangeJobs(t.Context(), jobs.Drop, first), "a drop can be repeated after it was carried out")
}

// A mark has no effect if its event has been retried since. Records that only resemble dead letters are ignored.
func TestStaleMarksAndInvalidRecordsAreIgnored(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	stream := inPartition(0, 2, 0)
	other := inPartition(0, 2, 1)
	var tried atomic.Int32
	cfg := rejecting(config(t, log), func(customer string) error {
		if customer == "c-bad" {
			tried.Add(1)
			return errors.New("never")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	log.Append(t, "order", paid(stream, "c-bad"))
	r, stop := start(t, cfg)
	poll.Until(t, "dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
	changeStream(t, r, jobs.Retry, stream)
	poll.Until(t, "tried again", func() bool { return tried.Load() == 2 && r.Status().Transactions >= 2 })
	stop()
	// This mark is from before the last attempt.
	writeRecord(t, log, "purchases!"+stream, `{"format":1,"action":"retry","offset":0,"attempts":1}`)
	// The stream of this mark is not dead-lettered.
	writeRecord(t, log, "purchases!"+other, `{"format":1,"action":"retry","offset":0,"attempts":1}`)
	// This drop is for an earlier dead letter that had the same offset.
	writeRecord(t, log, "purchases-0", `{"format":1,"deadLetteredAt":"2026-03-01T12:00:00Z"}`)
	writeRecord(t, log, "purchases@17", `{"format":1,"stream":"`+other+`","version":1}`) // outside a transaction
	writeRecord(t, log, "another@0", `{"format":9}`)
	writeRecord(t, log, "purchases!"+other, `no JSON`)
	requireStates(t, r, jobs.Dead)
	r, stop = start(t, cfg)
	log.Append(t, "order", paid(other, "c-1"))
	poll.Until(t, "the other stream flows", func() bool { return r.Status().Commands == 1 })
	changeStream(t, r, jobs.Retry, stream) // a valid mark, which is processed after the records above
	// Stopping the reactor before the attempt is committed would abort its transaction.
	poll.Until(t, "the attempt is committed", func() bool {
		letters := listDeadLetters(t, r)
		return len(letters) == 1 && letters[0].Attempts == 3
	})
	stop()
	assertDeadLetters(t, r, stream+"@0 attempts 3")
}

// writeRecord writes a record to partition 0 of the dead-letter topic, outside any transaction.
func writeRecord(t *testing.T, log *logtest.Log, key, value string) {
	t.Helper()
	cl, err := kgo.NewClient(append(log.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	rec := &kgo.Record{Topic: topology.TopicsOf("", "order").DeadLetters, Key: []byte(key), Value: []byte(value)}
	if err := cl.ProduceSync(t.Context(), rec).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// A pointer and the offset past its event are written in one transaction. If it is aborted, nothing is dead-lettered,
// and the repetition dead-letters each event only once.
func TestNothingIsDeadLetteredByAnAbortedTransaction(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	stream := inPartition(0, 2, 0)
	good := inPartition(0, 2, 1)
	var failing atomic.Bool
	failing.Store(true)
	var failed atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.TxnOffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		c := req.(*kmsg.TxnOffsetCommitRequest)
		if !strings.Contains(c.TransactionalID, "purchases") || !failing.Load() {
			return nil, nil, false
		}
		if c.MemberID == "" || c.Generation < 0 {
			t.Errorf("an offset is committed by no member: %q, generation %d", c.MemberID, c.Generation)
		}

		failed.Add(1)
		resp := c.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		for _, topic := range c.Topics {
			rt := kmsg.NewTxnOffsetCommitResponseTopic()
			rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
			for _, part := range topic.Partitions {
				rp := kmsg.NewTxnOffsetCommitResponseTopicPartition()
				rp.Partition = part.Partition
				rp.ErrorCode = kerr.RebalanceInProgress.Code
				rt.Partitions = append(rt.Partitions, rp)
			}

			resp.Topics = append(resp.Topics, rt)
		}

		return resp, nil, true
	})
	log.Append(t, "order", paid(stream, "c-bad"), paid(good, "c-1"), paid(stream, "c-2"))
	cfg := rejecting(config(t, log), func(customer string) error {
		if customer == "c-bad" {
			return errors.New("never")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "transactions were aborted", func() bool { return failed.Load() >= 2 })
	status := r.Status()
	assert.Zero(t, status.Jobs.Dead)
	assert.Zero(t, status.DeadLetteredEvents)
	assert.Zero(t, status.Commands)

	assertDeadLetters(t, r)
	failing.Store(false)
	poll.Until(t, "it is dead-lettered", func() bool { return r.Status().Jobs.Dead == 1 })
	assertDeadLetters(t, r, stream+"@0 attempts 1", stream+"@2 attempts 0")

	// The same applies to a retry. Commands and pointers are aborted together, so the drop remains to be carried out.
	before := failed.Load()
	failing.Store(true)
	changeStream(t, r, jobs.Drop, stream)
	poll.Until(t, "tries were aborted", func() bool { return failed.Load() >= before+2 })
	assertSent(t, log, "c-1")
	requireStates(t, r, jobs.Dropped, jobs.Waiting)

	failing.Store(false)
	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().Jobs.Total() == 0 })
	stop()
	assertSent(t, log, "c-1", "c-2")
	assertDeadLetters(t, r)
}

// If the outcome of a transaction is unknown, a new session starts. If it was committed after all, nothing is
// dead-lettered or sent again.
func TestUnknownOutcomeOfADeadLetteringTransaction(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	stream := inPartition(0, 2, 0)
	var unknown atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		end := req.(*kmsg.EndTxnRequest)
		if !strings.Contains(end.TransactionalID, "purchases") || unknown.Add(1)%2 == 0 {
			return nil, nil, false
		}

		resp := end.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = kerr.InvalidProducerEpoch.Code
		return resp, nil, true
	})
	log.Append(t, "order", paid(stream, "c-bad"), paid(stream, "c-2"))
	cfg := rejecting(config(t, log), func(customer string) error {
		if customer == "c-bad" {
			return errors.New("never")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "dead-lettered", func() bool {
		return len(listDeadLetters(t, r)) == 2 && r.Status().Jobs.Dead == 1
	})
	changeStream(t, r, jobs.Drop, stream)
	poll.Until(t, "nothing is dead-lettered", func() bool {
		return len(listDeadLetters(t, r)) == 0 && len(commands(t, log)) > 0
	})
	stop()
	if unknown.Load() < 3 {
		t.Fatal("too few EndTxn requests failed, so the test proves nothing")
	}

	assertSent(t, log, "c-2")
}

func TestDeadLetteredStreamsMoveWithTheirPartition(t *testing.T) {
	t.Parallel()
	const partitions = 4
	log := logtest.New(t, partitions, "order", "customer")
	var broken atomic.Bool
	broken.Store(true)
	cfg := rejecting(config(t, log), func(customer string) error {
		if broken.Load() && strings.HasPrefix(customer, "bad") {
			return errors.New("not yet")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	var want []string
	for p := range int32(partitions) {
		log.Append(t, "order", paid(inPartition(p, partitions, 0), fmt.Sprintf("bad-%d", p)))
		want = append(want, fmt.Sprintf("bad-%d", p))
	}

	first, stopFirst := start(t, cfg)
	poll.Until(t, "all are dead-lettered", func() bool { return first.Status().Jobs.Dead == partitions })
	cfg.Instance = "b"
	second, stopSecond := start(t, cfg)
	poll.Until(t, "each has half of them", func() bool {
		return first.Status().Jobs.Dead == partitions/2 && second.Status().Jobs.Dead == partitions/2
	})
	for p := range int32(partitions) { // these events follow the dead letters on both members
		log.Append(t, "order", paid(inPartition(p, partitions, 0), fmt.Sprintf("next-%d", p)),
			paid(inPartition(p, partitions, 1), fmt.Sprintf("good-%d", p)))
		want = append(want, fmt.Sprintf("next-%d", p), fmt.Sprintf("good-%d", p))
	}

	poll.Until(t, "the others flow", func() bool {
		return first.Status().Commands+second.Status().Commands == partitions
	})
	poll.Until(t, "all events of the bad streams are dead-lettered", func() bool {
		return len(listDeadLetters(t, first)) == 2*partitions
	})
	stopFirst()
	poll.Until(t, "the second has all", func() bool { return second.Status().Jobs.Dead == partitions })
	broken.Store(false)
	require.NoError(t, retryAll(t, first)) // works on any member
	poll.Until(t, "nothing is dead-lettered", func() bool { return second.Status().Jobs.Total() == 0 })
	stopSecond()
	assertSent(t, log, want...)
	assertDeadLetters(t, second)
}

// Retries use transactions of limited size. A longer stream is retried in several.
func TestALongStreamIsTriedInSteps(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	const n = 1203
	var cmds []logtest.Command
	for range n {
		cmds = append(cmds, paid("o-1", "c-1"))
	}

	log.Append(t, "order", cmds...)
	var broken atomic.Bool
	broken.Store(true)
	cfg := rejecting(config(t, log), func(string) error {
		if broken.Load() {
			return errors.New("not yet")
		}

		return nil
	})
	cfg.BeginAt = consumers.Start
	r, _ := start(t, cfg)
	poll.Until(t, "all are dead-lettered", func() bool { return r.Status().DeadLetteredEvents == n })
	broken.Store(false)
	changeStream(t, r, jobs.Retry, "o-1")
	poll.Until(t, "nothing is dead-lettered", func() bool { return r.Status().Jobs.Total() == 0 })
	ends, err := kadm.NewClient(newClient(t, log)).ListEndOffsets(t.Context(), "cqrsflow.customer.commands")
	if err != nil {
		t.Fatal(err)
	}

	// each transaction ends with a marker
	if end, _ := ends.Lookup("cqrsflow.customer.commands", 0); end.Offset != n+3 {
		t.Errorf("%d transactions, want 3", end.Offset-n)
	}

	recs := commands(t, log)
	if len(recs) != n || len(countByID(recs)) != n {
		t.Errorf("%d commands, %d of them different; want %d", len(recs), len(countByID(recs)), n)
	}

	for i, rec := range recs {
		for _, h := range rec.Headers {
			if h.Key == "ce_causationid" && string(h.Value) != fmt.Sprintf("o-1/%d", i+1) {
				t.Fatalf("command %d has the cause %s, which is out of order", i, h.Value)
			}
		}
	}
}

// writeCommitted writes a record to partition 0 of the dead-letter topic in a transaction, as the owner of a partition
// does.
func writeCommitted(t *testing.T, log *logtest.Log, key, value string) {
	t.Helper()
	commit(t, log, &kgo.Record{
		Topic: topology.TopicsOf("", "order").DeadLetters,
		Key:   []byte(key),
		Value: []byte(value),
	})
}

func commit(t *testing.T, log *logtest.Log, rec *kgo.Record) {
	t.Helper()
	cl, err := kgo.NewClient(
		append(log.Client(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("owner"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	if err := cl.ProduceSync(t.Context(), rec).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// Pointers into a log that was lost and recreated do not hide events of the new one. Retrying them fails, and they
// can be dropped.
func TestPointersOfALostLog(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	writeCommitted(t, log, "purchases@0", `{"format":1,"stream":"gone-1","version":3,"attempts":1}`)
	writeCommitted(t, log, "purchases@1", `{"format":1,"stream":"gone-2","version":3,"attempts":1}`)
	writeCommitted(t, log, "purchases@2", `{"format":1,"stream":"gone-3","version":3,"attempts":1}`)
	writeCommitted(t, log, "purchases@7777", `{"format":1,"stream":"gone-4","version":3,"attempts":1}`)
	log.Append(t, "order", paid("o-1", "c-1"), logtest.Raw("o-2", "order.v1.OrderPaid", []byte("\xff")),
		logtest.One("o-3", &orderv1.OrderPlaced{Customer: "x"}))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "the reactor has handled all events", func() bool {
		return r.Status().Commands == 1 && r.Status().DeadLetteredEvents == 1
	})
	assertDeadLetters(t, r, "o-2@1 attempts 1", "gone-3@2 attempts 1", "gone-4@7777 attempts 1")
	for _, s := range []string{"gone-3", "gone-4"} {
		changeStream(t, r, jobs.Retry, s)
		poll.Until(t, "it was tried", func() bool {
			return slices.ContainsFunc(listDeadLetters(t, r), func(p jobs.Job) bool {
				return string(p.Stream) == s && (p.Attempts == 2)
			})
		})
		changeStream(t, r, jobs.Drop, s)
	}

	poll.Until(t, "they are dropped", func() bool { return r.Status().Jobs.Dead == 1 })
	stop()
	assertSent(t, log, "c-1")
	assertDeadLetters(t, r, "o-2@1 attempts 1")
}

// An unreadable dead letter stops the reactor, because continuing would lose the event.
func TestDeadLetterOfALaterFormatStopsTheReactor(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	writeCommitted(t, log, "purchases@0", `{"format":2,"stream":"o-1"}`)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "the status names the format", func() bool {
		return strings.Contains(r.Status().Reason, "it has format 2")
	})
	if err := r.EachJob(t.Context(), func(jobs.Job) {}); !errors.Is(err, event.ErrCorrupt) {
		t.Errorf("EachJob: %v, want ErrCorrupt", err)
	}

	stop()
	assertSent(t, log)
}

// Each pointer is a single record, so that dead-lettered events survive compaction.
func TestEachDeadLetterIsOneRecord(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"), paid("o-2", "c-2"))
	cfg := rejecting(config(t, log), func(string) error { return errors.New("never") })
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "dead-lettered", func() bool { return r.Status().Jobs.Dead == 2 })
	for range 3 {
		at := listDeadLetters(t, r)[0].Attempts
		changeStream(t, r, jobs.Retry, "o-1")
		poll.Until(t, "tried", func() bool { return listDeadLetters(t, r)[0].Attempts == at+1 })
	}

	stop()
	last := map[string]string{} // the records that remain after compaction
	topic := topology.TopicsOf("", "order").DeadLetters
	err := partitionlog.Read(t.Context(), log.Admin, partitionlog.Span{
		Topic: topic,
		To:    log.Cluster.PartitionInfo(topic, 0).HighWatermark,
	}, nil, func(rec *kgo.Record) error {
		last[string(rec.Key)] = string(rec.Value)
		if rec.Value == nil {
			delete(last, string(rec.Key))
		}

		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	delete(last, "purchases=state")
	assert.Len(t, last, 2)
	assert.Contains(t, last["purchases@0"], `"attempts":4`)
	assert.Contains(t, last["purchases@1"], `"stream":"o-2"`)
}
