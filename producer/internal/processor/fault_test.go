package processor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	"github.com/cqrsflow/cqrsflow/topology"
)

// sendDeposits sends n deposits to a few streams and waits for their outcomes. If an outcome is unknown, it retries
// with the same ID, as a client should.
func (l *testEnv) sendDeposits(p *publisher.KafkaTransport, prefix string, n int) {
	l.t.Helper()
	ctx := l.context(60 * time.Second)
	var wg sync.WaitGroup
	for i := range n {
		c := command("s"+strconv.Itoa(i%5), "deposit")
		c.ID = prefix + "-" + strconv.Itoa(i)
		wg.Go(func() {
			for {
				o, err := p.Do(ctx, c, "account", record.JSON, amount(1))
				switch {
				case err == nil && o.Kind == event.Accepted:
					return
				case ctx.Err() == nil &&
					(errors.Is(err, event.ErrOutcomeUnknown) || errors.Is(err, event.ErrUnavailable)):
					continue
				}

				l.t.Errorf("%s: got %v %s, %v, want Accepted", c.ID, o.Kind, o.Code, err)
				return
			}
		})
	}

	wg.Wait()
}

// checkExactlyOnce checks that want commands have events, and that each of them has exactly one.
func (l *testEnv) checkExactlyOnce(want int) {
	l.t.Helper()
	seen := map[string]int{}
	for _, events := range l.events() {
		for _, e := range events {
			seen[e.CausationID]++
		}
	}

	for id, n := range seen {
		if n != 1 {
			l.t.Errorf("command %s has %d events, want 1", id, n)
		}
	}

	if len(seen) != want {
		l.t.Errorf("%d commands have events, want %d", len(seen), want)
	}
}

// If the coordinator is unavailable for longer than the transaction timeout, the session ends and reports the error
// instead of retrying forever.
func TestCommitWithoutACoordinator(t *testing.T) {
	l := newTestEnv(t, 1)
	proc, _ := l.startProcessor(func(c *Config) {
		c.TransactionTimeout = time.Second
		c.Logger = quiet
	})
	p := l.publisher()
	l.sendDeposits(p, "calm", 5)
	var unavailable atomic.Bool
	unavailable.Store(true)
	l.cluster.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
		return resp, nil, unavailable.Load()
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.sendDeposits(p, "storm", 5)
	}()
	poll.Until(t, "the status reports that the transaction does not end", func() bool {
		_, _, why := proc.Status()
		return why != nil && strings.Contains(why.Error(), "end a transaction")
	})
	unavailable.Store(false)
	<-done
	l.checkExactlyOnce(10)
}

// A partition without a leader does not block the worker's other partitions. Its own events wait for a new leader.
func TestPartitionWithoutLeader(t *testing.T) {
	l := newTestEnv(t, 2)
	l.startProcessor(func(c *Config) {
		c.TransactionTimeout = time.Second
		c.Logger = quiet
	})
	p := l.publisher()
	var of [2]wire.Command
	for i := 0; of[0].Stream == "" || of[1].Stream == ""; i++ {
		c := command(fmt.Sprint("s", i), "deposit")
		of[topology.PartitionOf(c.Stream, 2)] = c
	}

	gone := l.cluster.Fault(kfake.Fault{
		Keys:       []kmsg.Key{kmsg.Produce},
		Topic:      accountTopics.Events,
		Partitions: []int32{0},
		Err:        kerr.NotLeaderForPartition,
		Count:      -1,
	})
	waiting := make(chan wire.Outcome, 1)
	go func() { waiting <- l.do(p, of[0], amount(1)) }()
	for gone.Hits() == 0 {
		runtime.Gosched()
	}

	if o := l.do(p, of[1], amount(1)); o.Kind != event.Accepted {
		t.Errorf("got %+v, want Accepted", o)
	}

	gone.Remove()
	if o := <-waiting; o.Kind != event.Accepted {
		t.Errorf("once the leader is back: got %+v, want Accepted", o)
	}

	l.checkExactlyOnce(2)
}

// Every request of a transaction fails several times: with an error, with a response that is lost after the request was
// applied, or with a closed connection. Each command still has its events exactly once.
func TestFaultsInATransaction(t *testing.T) {
	keys := map[string]kmsg.Key{
		"Produce":         kmsg.Produce,
		"AddOffsetsToTxn": kmsg.AddOffsetsToTxn,
		"TxnOffsetCommit": kmsg.TxnOffsetCommit,
		"EndTxn":          kmsg.EndTxn,
		"InitProducerID":  kmsg.InitProducerID,
		"OffsetFetch":     kmsg.OffsetFetch,
		"ListOffsets":     kmsg.ListOffsets,
		"Heartbeat":       kmsg.Heartbeat,
	}
	errs := map[string]*kerr.Error{
		"unknown server error":    kerr.UnknownServerError,
		"timed out, applied":      kerr.RequestTimedOut,
		"not coordinator":         kerr.NotCoordinator,
		"concurrent transactions": kerr.ConcurrentTransactions,
		"invalid producer epoch":  kerr.InvalidProducerEpoch,
		"fenced":                  kerr.ProducerFenced,
		"abortable":               kerr.TransactionAbortable,
		"illegal generation":      kerr.IllegalGeneration,
		"cut off":                 nil,
	}
	for keyName, key := range keys {
		for errName, kafkaErr := range errs {
			t.Run(keyName+"/"+errName, func(t *testing.T) {
				l := newTestEnv(t, 2)
				_, stop := l.startProcessor(func(c *Config) { c.Logger = quiet })
				p := l.publisher()
				l.sendDeposits(p, "calm", 10)
				var hits func() int
				if kafkaErr != nil {
					hits = l.cluster.Fault(kfake.Fault{
						Keys:  []kmsg.Key{key},
						Err:   kafkaErr,
						Count: 3,
						When:  l.isFromProcessor,
					}).Hits
				} else {
					var mu sync.Mutex
					left, n := 3, 0
					hits = func() int { mu.Lock(); defer mu.Unlock(); return n }
					l.cluster.ControlKey(int16(key), func(req kmsg.Request) (kmsg.Response, error, bool) {
						l.cluster.KeepControl()
						mu.Lock()
						defer mu.Unlock()
						if left == 0 || !l.isFromProcessor(req) {
							return nil, nil, false
						}

						left--
						n++
						return nil, net.ErrClosed, true
					})
				}

				for round := range 3 {
					l.sendDeposits(p, fmt.Sprint("storm", round), 20)
				}

				stop() // the restart restores the partitions
				l.startProcessor(func(c *Config) { c.Logger = quiet })
				l.sendDeposits(p, "after", 10)
				l.checkExactlyOnce(80)
				if key != kmsg.Heartbeat && key != kmsg.AddOffsetsToTxn && hits() == 0 {
					t.Error("the fault did not happen")
				}
			})
		}
	}
}

// isFromProcessor reports false for the publisher's produce requests, to exclude them from faults.
func (l *testEnv) isFromProcessor(req kmsg.Request) bool {
	if r, ok := req.(*kmsg.ProduceRequest); ok {
		return r.TransactionID != nil
	}

	return true
}

// A broker that is killed between the markers of two partitions leaves a torn commit: the events exist, but the outcome
// and the offset do not. The command is not decided again, but it gets an outcome.
func TestTornCommitIsNotRunAgain(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.do(p, command("torn", "deposit"), amount(1))
	stop()
	ctx := l.context(20 * time.Second)
	c := command("torn", "deposit")
	c.ID = "torn-1"
	receipt, err := p.Publish(ctx, c, "account", record.JSON, amount(5))
	if err != nil {
		t.Fatal(err)
	}

	newTearEnv(t, l).runUntilTorn(tear.Plan{
		Matches:     tear.Writing(accountTopics.Events),
		Aborts:      tear.In(accountTopics.Outcomes, tear.Offsets),
		CommitFails: true,
	})
	l.startProcessor()
	o := l.do(p, c, amount(5))
	if o.Kind != event.Accepted || o.Version != 2 || state(t, o).Balance != 6 || !o.Replayed {
		t.Fatalf("got %+v, want a replay with version 2 and balance 6", o)
	}

	outcomes := map[int64]wire.Outcome{}
	for _, r := range l.committedRecords(accountTopics.Outcomes) {
		o, err := record.ParseOutcome(r, "account", nil)
		if err != nil {
			t.Fatal(err)
		}

		outcomes[o.CommandOffset] = o
	}

	if first := outcomes[receipt.Offset]; first.Kind != event.Accepted || first.Version != 2 || first.Replayed {
		t.Fatalf("the torn command's outcome: got %+v, want Accepted with version 2, not replayed", first)
	}

	if n := len(l.events()["torn"]); n != 2 {
		t.Fatalf("%d events, want 2", n)
	}
}

// writeEvents commits events to the log in a transaction, bypassing the processor.
func (l *testEnv) writeEvents(ctx context.Context, envs ...event.Envelope) {
	l.t.Helper()
	cl, err := kgo.NewClient(
		append(l.kafka, kgo.TransactionalID("test-writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		l.t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		l.t.Fatal(err)
	}

	var enc record.Encoder
	for _, env := range envs {
		if err := cl.ProduceSync(ctx, enc.Event(&env, accountTopics.Events)).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}

	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		l.t.Fatal(err)
	}
}

// Committed offsets expire. Without one, the processor continues after the last command in the log, instead of deciding
// all commands again.
func TestAbsentOffsetIsNotZero(t *testing.T) {
	l := newTestEnv(t, 1)
	withShortWindow := shortWindow()
	_, stop := l.startProcessor(withShortWindow) // so that the window cannot hide it
	p := l.publisher()
	for range 5 {
		l.do(p, command("eve", "deposit"), amount(1))
	}

	l.do(p, command("eve", "withdraw"), amount(100)) // the last one has an outcome but no event
	stop()
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).DeleteGroup(l.context(10*time.Second), "cqrsflow.processor"); err != nil {
		t.Fatal(err)
	}

	for _, dir := range []string{l.dir, t.TempDir()} {
		l.dir = dir
		_, stop := l.startProcessor(withShortWindow)
		if o := l.do(p, command("fay", "deposit"), amount(1)); o.Kind != event.Accepted {
			t.Fatalf("got %+v, want Accepted", o)
		}

		stop()
		if n := len(l.events()["eve"]); n != 5 {
			t.Fatalf("%d events, want 5", n)
		}

		if n := len(l.committedRecords(accountTopics.Outcomes)); n != 7 && n != 8 {
			t.Fatalf("got %d outcomes, want 7 or 8", n)
		}

		if _, err := kadm.NewClient(cl).DeleteGroup(l.context(10*time.Second), "cqrsflow.processor"); err != nil {
			t.Fatal(err)
		}
	}
}

// After the offsets have expired, the consumer reads old commands again. Their offsets are not committed, because the
// next owner would decide all commands after them a second time.
func TestOffsetsOfSkippedCommandsAreNotCommitted(t *testing.T) {
	const commands = 5
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.sendDeposits(p, "old", commands)
	stop()
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).DeleteGroup(l.context(10*time.Second), "cqrsflow.processor"); err != nil {
		t.Fatal(err)
	}

	firstCommit := make(chan int64, 1)
	l.cluster.ControlKey(int16(kmsg.OffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.DropControl()
		firstCommit <- req.(*kmsg.OffsetCommitRequest).Topics[0].Partitions[0].Offset
		return nil, nil, false
	})
	l.startProcessor(func(c *Config) { c.BatchRecords = 1 })
	select {
	case offset := <-firstCommit:
		if offset != commands {
			t.Errorf("the first committed offset is %d, want %d", offset, commands)
		}
	case <-l.context(30 * time.Second).Done():
		t.Error("no offset was committed")
	}
}

// A log that lost data stops the partition, and the error is reported.
func TestLostLogStopsThePartition(t *testing.T) {
	for name, lose := range map[string]func(*testEnv) error{
		"topic made again": func(l *testEnv) error {
			if err := l.cluster.DeleteTopic(accountTopics.Events); err != nil {
				return err
			}

			return l.cluster.CreateTopic(accountTopics.Events, 1, nil)
		},
		"a gap": func(l *testEnv) error {
			l.dir = l.t.TempDir() // without a local store
			return l.cluster.DeleteRecords(accountTopics.Events, 0, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			_, stop := l.startProcessor()
			p := l.publisher()
			for range 4 {
				l.do(p, command("gil", "deposit"), amount(1))
			}

			stop()
			if err := lose(l); err != nil {
				t.Fatal(err)
			}

			proc, _ := l.startProcessor()
			part := l.await(proc, func(p Partition) bool { return p.State == stopped })
			if !errors.Is(part.Err, event.ErrCorrupt) {
				t.Fatalf("got %+v, want ErrCorrupt", part)
			}
		})
	}
}

// await polls the processor's status until a partition satisfies want.
func (l *testEnv) await(p *Processor, want func(Partition) bool) Partition {
	l.t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	ctx := l.context(30 * time.Second)
	for {
		parts, _, _ := p.Status()
		for _, part := range parts {
			if want(part) {
				return part
			}
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			l.t.Fatalf("timed out waiting for a partition; the partitions are %+v", parts)
		}
	}
}

// The restore barrier: a former owner's transaction has committed its offset, but the marker in the events partition is
// still missing. Reading the events only up to the last stable offset would miss them. The new owner waits for the
// marker, or ends a transaction that can no longer be committed.
func TestRestoreWaitsForOpenTransactions(t *testing.T) {
	l := newTestEnv(t, 1)
	p := l.publisher()
	ctx := l.context(30 * time.Second)
	// A departed owner has left a transaction with an event open.
	cl, err := kgo.NewClient(append(l.kafka, kgo.TransactionalID("cqrsflow.processor-departed-0"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionTimeout(10*time.Minute))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	var enc record.Encoder
	env := event.Envelope{
		Aggregate:     "account",
		Stream:        "hal",
		Version:       1,
		Type:          "account.v1.Changed",
		Time:          time.Now(),
		RecordedTime:  time.Now(),
		CausationID:   "x",
		CommandOffset: 0,
		LastOfCommand: true,
		ContentType:   record.JSON,
		Data:          []byte(`{"delta":5}`),
	}
	if err := cl.ProduceSync(ctx, enc.Event(&env, accountTopics.Events)).FirstErr(); err != nil {
		t.Fatal(err)
	}

	l.startProcessor() // the timeout is ten minutes, so the processor has to end that transaction itself
	if o := l.do(p, command("hal", "deposit"), amount(1)); o.Kind != event.Accepted || o.Version != 1 ||
		state(t, o).Balance != 1 {
		t.Fatalf("got %+v, want Accepted with version 1 and balance 1", o)
	}

	if err := cl.EndTransaction(ctx, kgo.TryCommit); err == nil {
		t.Fatal("the departed owner could commit")
	}

	if n := len(l.events()["hal"]); n != 1 {
		t.Fatalf("%d events, want 1", n)
	}
}

// Invalid records get an Invalid outcome or are skipped, and later commands are still decided.
func TestForeignRecords(t *testing.T) {
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	ctx := l.context(20 * time.Second)
	cl, err := kgo.NewClient(append(l.kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	header := func(kv ...string) (hs []kgo.RecordHeader) {
		for i := 0; i < len(kv); i += 2 {
			hs = append(hs, kgo.RecordHeader{Key: kv[i], Value: []byte(kv[i+1])})
		}

		return hs
	}
	bad := []*kgo.Record{
		{Key: []byte("ida")},                      // null value, no headers
		{Key: []byte("ida"), Value: []byte("{}")}, // no type

		{Value: []byte("{}"), Headers: header("ce_type", "account.v1.deposit")}, // no key
		{Key: []byte("white space"), Value: []byte("{}"), Headers: header("ce_type", "account.v1.deposit")},
		{Key: make([]byte, 300), Value: []byte("{}"), Headers: header("ce_type", "account.v1.deposit")},
		{
			Key:     []byte("ida"),
			Value:   []byte("{}"),
			Headers: header("ce_type", "account.v1.deposit", "ce_id", "\xff\xfe"),
		},
		{
			Key:     []byte("ida"),
			Value:   []byte("{}"),
			Headers: header("ce_type", "account.v1.deposit", "ce_time", "yesterday"),
		},
		{
			Key:     []byte("ida"),
			Value:   []byte("{}"),
			Headers: header("ce_type", "account.v1.deposit", "ce_expectedversion", "-2"),
		},
		{Key: []byte("ida"), Value: []byte("{}"), Headers: header("ce_type", "\xff\xff")},
		{Key: []byte("ida"), Value: nil, Headers: header("ce_type", "account.v1.deposit")},
		{Key: []byte("ida"), Value: []byte("\xff\xff"), Headers: header("ce_type", "account.v1.deposit")},
	}
	for _, r := range bad {
		r.Topic = accountTopics.Commands
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	// An event outside a transaction is not the processor's.
	foreign := kgo.Record{
		Topic:   accountTopics.Events,
		Key:     []byte("ida"),
		Value:   []byte("{}"),
		Headers: header("ce_type", "account.v1.Changed", "ce_id", "ida/1"),
	}
	if err := cl.ProduceSync(ctx, &foreign).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if o := l.do(p, command("ida", "deposit"), amount(1)); o.Kind != event.Accepted || o.Version != 1 {
		t.Fatalf("got %+v, want Accepted with version 1", o)
	}

	invalid := 0
	for _, r := range l.committedRecords(accountTopics.Outcomes) {
		o, err := record.ParseOutcome(r, "account", nil)
		if err != nil {
			t.Fatal(err)
		}
		if o.Kind == event.Invalid && o.Message != "" {
			invalid++
		}
	}

	if invalid != len(bad) {
		t.Fatalf("%d of %d bad commands got an Invalid outcome, want all", invalid, len(bad))
	}

	stop()
	l.dir = t.TempDir() // restoring skips it as well
	l.startProcessor()
	if o := l.do(p, command("ida", "deposit"), amount(1)); o.Kind != event.Accepted || o.Version != 2 {
		t.Fatalf("got %+v, want Accepted with version 2", o)
	}
}

// If an event cannot be decoded, all commands of its stream are rejected. Other streams continue.
func TestUndecodableEvent(t *testing.T) {
	l := newTestEnv(t, 1)
	ctx := l.context(20 * time.Second)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.do(p, command("kim", "deposit"), amount(1))
	stop()
	l.writeEvents(ctx, event.Envelope{
		Aggregate:     "account",
		Stream:        "jan",
		Version:       1,
		Type:          "account.v1.Changed",
		Time:          time.Now(),
		RecordedTime:  time.Now(),
		CausationID:   "x",
		CommandOffset: 0,
		LastOfCommand: true,
		ContentType:   record.JSON,
		Data:          []byte(`{"delta":`),
	})
	var logs strings.Builder
	_, stop = l.startProcessor(func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logs, nil)) })
	if o := l.do(p, command("jan", "deposit"), amount(1)); o.Kind != event.Rejected ||
		o.Code != wire.CodeStreamUndecodable {
		t.Fatalf("got %+v, want Rejected with CodeStreamUndecodable", o)
	}

	if o := l.do(p, command("kim", "deposit"), amount(1)); o.Kind != event.Accepted {
		t.Fatalf("got %+v, want Accepted", o)
	}

	stop()
	require.Regexp(t, "level=ERROR.*a stream cannot be read.*account/jan.*unexpected end of JSON", logs.String())
}
