package processor

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
)

// Topics are deleted and recreated, one by one and together. The partition stops and decides nothing. After a recovery,
// it continues with the records that remain in the log.
func TestRecreatedTopics(t *testing.T) {
	for name, c := range map[string]struct {
		topics []string
		// version is the version of stream s0 after the next deposit. It was eight before the loss.
		version event.Version
		running bool
		// named are the losses that Kafka does not show, because the recorded IDs are lost with the snapshots.
		named []string
		// undecided means that the waiting command cannot be distinguished from those that were decided.
		undecided bool
	}{
		"commands":            {topics: []string{accountTopics.Commands}, version: 9},
		"events":              {topics: []string{accountTopics.Events}, version: 1},
		"outcomes":            {topics: []string{accountTopics.Outcomes}, version: 9},
		"commands, running":   {topics: []string{accountTopics.Commands}, version: 9, running: true},
		"events, running":     {topics: []string{accountTopics.Events}, version: 1, running: true},
		"outcomes, running":   {topics: []string{accountTopics.Outcomes}, version: 9, running: true},
		"commands and events": {topics: []string{accountTopics.Commands, accountTopics.Events}, version: 1},
		"commands, snapshots": {
			topics:    []string{accountTopics.Commands, accountTopics.Snapshots},
			version:   9,
			named:     []string{accountTopics.Commands + "/0"},
			undecided: true,
		},
		"all": {topics: accountTopics.All(), version: 1, named: []string{accountTopics.Events}},
		"all, running": {
			topics:  accountTopics.All(),
			version: 1,
			running: true,
			named:   []string{accountTopics.Events},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLossEnv(t)
			proc, stop := l.startProcessor(l.detectLosses)
			l.fill(l.publisher())
			if !c.running {
				stop()
			}

			l.delete(c.topics...)
			l.apply()
			p := l.publisher()
			if _, err := p.Publish(l.context(10*time.Second), command("s0", "deposit"), "account", record.JSON,
				amount(1)); err != nil {
				t.Fatal(err)
			}

			if !c.running {
				if c.named != nil {
					l.check()
				}

				proc, stop = l.startProcessor(l.detectLosses)
			}

			why := l.awaitStopped(proc)
			if !strings.Contains(why, "`cqrsflow recover --lost "+accountTopics.Commands[:len("cqrsflow.account.")]) {
				t.Errorf("the partition stopped with %s, want the command to recover", why)
			}

			before := l.end(accountTopics.Events) + l.end(accountTopics.Outcomes)
			if len(l.archivedStores()) > 0 {
				t.Error("the store was archived before the log was recovered")
			}

			stop()
			if lost := l.recover(c.named...); len(lost) == 0 {
				t.Fatal("nothing was recovered")
			}

			if after := l.end(accountTopics.Events) + l.end(accountTopics.Outcomes); after != before {
				t.Error("something was written while the partition had stopped")
			}

			proc, stop = l.startProcessor(l.detectLosses)
			l.awaitServing(proc)
			if len(l.archivedStores()) != 1 {
				t.Errorf("got the archived stores %v, want one", l.archivedStores())
			}

			// The waiting command was decided first, then this one.
			want := c.version + 1
			if c.undecided {
				want--
			}

			if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Kind != event.Accepted ||
				o.Version != want {
				t.Fatalf("%+v, want version %d", o, want)
			}

			stop()
			if lost := l.recover(); len(lost) > 0 {
				t.Errorf("second recovery: got %v, want no losses", lost)
			}

			l.events() // checks that there are no gaps
			// A process without a local store arrives at the same result.
			l.dir = t.TempDir()
			l.startProcessor(l.detectLosses)
			if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != want+1 {
				t.Fatalf("without a store: %+v, want version %d", o, want+1)
			}
		})
	}
}

// If the topic IDs differ from the recorded IDs, the partition stops even without a local store. No other check would
// detect this loss.
func TestOtherTopicsThanRecorded(t *testing.T) {
	l := newLossEnv(t)
	l.delete(accountTopics.All()...)
	l.apply()
	proc, stop := l.startProcessor(l.detectLosses)
	if why := l.awaitStopped(proc); !strings.Contains(why, "was deleted and recreated") {
		t.Errorf("the partition stopped with %s, want a recreated topic as the reason", why)
	}

	stop()
	l.recover(accountTopics.Events)
	proc, _ = l.startProcessor(l.detectLosses)
	l.awaitServing(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 1 {
		t.Errorf("got %+v, want version 1", o)
	}
}

// Recovering from a loss that did not happen costs no data: the partition's store is rebuilt.
func TestRecoveredThoughNothingWasLost(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	if _, err := l.top.Recover(l.context(20*time.Second),
		accountTopics.Events+"/0"); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "stop every role first") {
		t.Errorf("while a processor runs: got %v, want ErrConfig", err)
	}

	stop()
	l.recover(accountTopics.Events + "/0")
	proc, _ := l.startProcessor(l.detectLosses)
	l.await(proc, func(p Partition) bool { return p.State == serving && len(l.archivedStores()) == 1 })
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("got %+v, want version 9", o)
	}
}

// Snapshots are a cache, so losing them stops nothing.
func TestRecreatedSnapshotsTopic(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	l.delete(accountTopics.Snapshots)
	l.apply()
	l.check()
	for _, dir := range []string{l.dir, t.TempDir()} {
		l.dir = dir
		proc, stop := l.startProcessor(l.detectLosses)
		l.awaitServing(proc)
		stop()
	}

	if lost := l.recover(); len(lost) > 0 {
		t.Errorf("recovered: got %v, want no losses", lost)
	}
}

// The topic is the same, but ends before what was processed. A second loss stops the partition again.
func TestTruncatedEvents(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Events)
	_, stop = l.startProcessor(l.detectLosses)
	p := l.publisher()
	l.fill(p)
	repeated := command("fresh", "deposit")
	repeated.ID = "key-1"
	l.do(p, repeated, amount(1))
	stop()
	for round := range 2 {
		cutBack()
		proc, stop := l.startProcessor(l.detectLosses)
		if why := l.awaitStopped(proc); !strings.Contains(why, "recover --lost "+accountTopics.Events+"/0") {
			t.Errorf("the partition stopped with %s, want the command to recover", why)
		}

		stop()
		before := l.end(accountTopics.Events)
		// No other group proves the loss, so it has to be named.
		if lost := l.recover(); len(lost) > 0 {
			t.Errorf("recovered without being named: got %v, want no losses", lost)
		}

		if lost := l.recover(accountTopics.Events + "/0"); len(lost) != 1 {
			t.Errorf("recovered: got %v, want one loss", lost)
		}

		proc, stop = l.startProcessor(l.detectLosses)
		l.awaitServing(proc)
		if got := len(l.archivedStores()); got == 0 {
			t.Error("no store was archived")
		}

		if end := l.end(accountTopics.Events); end != before {
			t.Errorf("the events end at %d, before the recovery at %d", end, before)
		}

		// Eight events of each stream remain, and none of "fresh", whose command is forgotten.
		p := l.publisher()
		if o := l.do(p, command("s0", "deposit"), amount(1)); o.Version != 9 || state(t, o).Balance != 9 {
			t.Errorf("round %d: got %+v, want version 9 and balance 9", round, o)
		}

		if o := l.do(p, repeated, amount(1)); o.Version != 1 || o.Replayed {
			t.Errorf("round %d: got %+v, want version 1, not replayed", round, o)
		}

		l.fill(p) // beyond the offsets of the lost ones
		stop()
		l.events()
		// Snapshots of lost events are still in the topic. An owner without a local store must not use them.
		l.dir = t.TempDir()
		_, stop = l.startProcessor(l.detectLosses)
		if o := l.do(l.publisher(), command("s1", "deposit"), amount(0)); o.Version != 17 || state(t, o).Balance != 16 {
			t.Errorf("round %d, without a store: got %+v, want version 17 and balance 16", round, o)
		}

		stop()
	}
}

// A snapshot of an event that the log does not have stops an owner without a local store.
func TestSnapshotsNewerThanTheEvents(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Events)
	_, stop = l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack()
	l.expireOutcomes()
	l.dir = t.TempDir()
	proc, stop := l.startProcessor(l.detectLosses)
	if why := l.awaitStopped(proc); !strings.Contains(why, "snapshot") {
		t.Errorf("the partition stopped with %s, want a snapshot as the reason", why)
	}

	stop()
	l.recover(accountTopics.Events)
	proc, _ = l.startProcessor(l.detectLosses)
	l.awaitServing(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("got %+v, want version 9", o)
	}
}

// Truncated records may come back. A restarted processor then continues with its store.
func TestTheLogIsWholeAgain(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Events)
	_, stop = l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	putBack := l.backUp(accountTopics.Events)
	cutBack()
	proc, stop := l.startProcessor(l.detectLosses)
	l.awaitStopped(proc)
	stop()
	putBack()
	proc, _ = l.startProcessor(l.detectLosses)
	l.awaitServing(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 17 || len(l.archivedStores()) > 0 {
		t.Errorf("got %+v and the archived stores %v, want version 17 and no archived store", o, l.archivedStores())
	}
}

// The log is truncated while a partition serves. The transaction that notices is aborted, and the partition stops. It
// remains stopped even when the log has grown beyond the lost offsets.
func TestCutOffWhileServing(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Events)
	proc, stop := l.startProcessor(l.detectLosses)
	p := l.publisher()
	for range 3 {
		l.do(p, command("s0", "deposit"), amount(1))
	}

	cutBack()
	// Publish enough commands for the aborted records to reach beyond the old end.
	for range 100 {
		if _, err := l.publisher().Publish(l.context(10*time.Second), command("s0", "deposit"), "account",
			record.JSON, amount(1)); err != nil {
			t.Fatal(err)
		}

		if parts, _, _ := proc.Status(); slices.ContainsFunc(parts, func(p Partition) bool {
			return p.State == stopped
		}) {
			break
		}
	}

	l.awaitStopped(proc)
	if got := len(l.events()["s0"]); got != 8 {
		t.Errorf("stream s0 has %d events, want the 8 that are left", got)
	}

	stop()
	for l.end(accountTopics.Events) < 200 { // as if others had also aborted transactions
		l.writeAborted(20)
	}

	proc, stop = l.startProcessor(l.detectLosses)
	l.awaitStopped(proc)
	stop()
	l.recover(accountTopics.Events + "/0")
	proc, _ = l.startProcessor(l.detectLosses)
	l.awaitServing(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version < 9 {
		t.Errorf("got %+v, want at least version 9", o)
	}

	l.events()
}

// A gap in a stream's versions stops the partition. The error lists the operator's options, which do not include a
// recovery.
func TestGapInTheLog(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.do(l.publisher(), command("a", "deposit"), amount(1))
	stop()
	l.expireOutcomes()
	cl, err := kgo.NewClient(
		append(l.kafka, kgo.TransactionalID("intruder"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	var enc record.Encoder
	e := event.Envelope{
		Aggregate:     "account",
		Stream:        "a",
		Version:       3,
		Type:          "account.v1.Changed",
		Time:          time.Now(),
		RecordedTime:  time.Now(),
		CausationID:   "x",
		CommandOffset: 1,
		LastOfCommand: true,
		ContentType:   record.JSON,
		Data:          []byte(`{"delta":1}`),
	}
	if err := cl.ProduceSync(l.context(10*time.Second), enc.Event(&e, accountTopics.Events)).FirstErr(); err != nil {
		t.Fatal(err)
	}

	if err := cl.EndTransaction(l.context(10*time.Second), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	proc, _ := l.startProcessor(l.detectLosses)
	why := l.awaitStopped(proc)
	for _, want := range []string{
		accountTopics.Events + "/0", "stream a has version 3", "after version 1",
		"topology verify", "restart the processor",
	} {
		if !strings.Contains(why, want) {
			t.Errorf("the partition stopped with %s, want it to contain %q", why, want)
		}
	}
}

// The beginning of the log may be missing if snapshots cover it. Without snapshots, the loss cannot be recovered.
func TestBeginningIsGone(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	if err := l.cluster.DeleteRecords(accountTopics.Events, 0, 3); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	_, stop = l.startProcessor(l.detectLosses)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("with snapshots: got %+v, want version 9", o)
	}

	stop()
	l.delete(accountTopics.Snapshots)
	l.apply()
	l.check()
	l.dir = t.TempDir()
	proc, _ := l.startProcessor(l.detectLosses)
	if why := l.awaitStopped(proc); !strings.Contains(why, "begins at offset 3") ||
		strings.Contains(why, "cqrsflow recover") {
		t.Errorf("the partition stopped with %s, want the first offset and no advice to recover", why)
	}
}

// Accepting one loss does not accept later losses. If the remaining log loses its beginning, the partition stops again.
func TestBeginningIsGoneAfterARecovery(t *testing.T) {
	l := newLossEnv(t)
	l.recover(accountTopics.Events)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.do(p, command("forgotten", "deposit"), amount(1))
	l.do(p, command("s", "deposit"), amount(1))
	stop()
	if err := l.cluster.DeleteRecords(accountTopics.Events, 0, 1); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	proc, stop := l.startProcessor()
	if why := l.awaitStopped(proc); !strings.Contains(why, "begins at offset 1") {
		t.Errorf("the partition stopped with %s, want the first offset", why)
	}

	stop()
	l.recover(accountTopics.Events)
	l.startProcessor()
	if o := l.do(p, command("s", "deposit"), amount(1)); o.Version != 2 {
		t.Errorf("once this loss is accepted, too: got %+v, want version 2", o)
	}
}

// The log was truncated and has grown beyond its old end by the time that a transaction fails. The end offset does not
// show the loss, but the missing last event does.
func TestCutOffAndGrown(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Events)
	proc, _ := l.startProcessor(l.detectLosses)
	for range 3 {
		l.do(l.publisher(), command("s0", "deposit"), amount(1))
	}

	// The processor reads each transaction back before the next one, and could find the loss in that way. So the last
	// transaction must have no events.
	l.do(l.publisher(), command("s0", "withdraw"), amount(1_000_000))
	cutBack()
	l.writeAborted(50)
	l.failOutOfOrder()
	if _, err := l.publisher().Publish(l.context(10*time.Second), command("s0", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	if why := l.awaitStopped(proc); !strings.Contains(why, "version 11 of stream s0 was written") {
		t.Errorf("the partition stopped with %s, want the lost version 11 of s0", why)
	}
}

// If a broker has lost only a producer's sequence numbers, the next producer continues.
func TestOutOfOrder(t *testing.T) {
	l := newLossEnv(t)
	proc, _ := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	l.failOutOfOrder()
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("got %+v, want version 9", o)
	}

	l.awaitServing(proc)
	l.events()
}

// An offset regression is detected even if some records of the transaction failed and have no offset.
func TestRegressedAfterFailedRecords(t *testing.T) {
	at := func(offset int64) *kgo.Record { return &kgo.Record{Offset: offset} }
	p := &partition{typ: accountType(), topics: accountTopics}
	p.cp.NextEvent, p.cp.NextOutcome = 10, 20
	const unwritten = txn.Unwritten
	for _, c := range []struct {
		events, outcomes []int64
		lost             string
	}{
		{[]int64{10, 11}, []int64{20, 21}, ""},
		{[]int64{unwritten, 12}, []int64{unwritten, unwritten}, ""},
		{[]int64{unwritten, 5, 12}, []int64{20}, accountTopics.Events},
		{[]int64{10}, []int64{unwritten, 19, 20}, accountTopics.Outcomes},
	} {
		p.begin()
		for _, offset := range c.events {
			p.overlay.events = append(p.overlay.events, appendedEvent{record: at(offset)})
		}

		for _, offset := range c.outcomes {
			p.overlay.outcomes = append(p.overlay.outcomes, at(offset))
		}

		if what, ok := p.findOffsetRegression(); ok != (c.lost != "") || what.topic != c.lost {
			t.Errorf("%v, %v: %v", c.events, c.outcomes, what)
		}
	}
}
