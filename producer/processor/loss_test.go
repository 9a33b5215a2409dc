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
)

// Topics are deleted and recreated, one by one and together. The partition stops and decides nothing. After a recovery,
// it continues with what the log has.
func TestTopicsMadeAgain(t *testing.T) {
	for name, c := range map[string]struct {
		topics []string
		// version is that of stream s0 after the next deposit. It was eight before the loss.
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
			l := newLossLab(t)
			proc, stop := l.process(l.looking)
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

				proc, stop = l.process(l.looking)
			}

			why := l.stopped(proc)
			if !strings.Contains(why, "`cqrsflow recover --lost "+accountTopics.Commands[:len("cqrsflow.account.")]) {
				t.Errorf("it says %s", why)
			}

			before := l.end(accountTopics.Events) + l.end(accountTopics.Outcomes)
			if len(l.asides()) > 0 {
				t.Error("the store was set aside before the log was recovered")
			}

			stop()
			if lost := l.recover(c.named...); len(lost) == 0 {
				t.Fatal("nothing was recovered")
			}

			if after := l.end(accountTopics.Events) + l.end(accountTopics.Outcomes); after != before {
				t.Error("something was written while the partition had stopped")
			}

			proc, stop = l.process(l.looking)
			l.serves(proc)
			if len(l.asides()) != 1 {
				t.Errorf("set aside: %v", l.asides())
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
				t.Errorf("lost again: %v", lost)
			}

			l.events() // checks that there are no gaps
			// A process without a local store arrives at the same result.
			l.dir = t.TempDir()
			l.process(l.looking)
			if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != want+1 {
				t.Fatalf("without a store: %+v, want version %d", o, want+1)
			}
		})
	}
}

// Topics with other IDs than the recorded ones also stop a partition without a local store, which nothing else would
// do.
func TestOtherTopicsThanRecorded(t *testing.T) {
	l := newLossLab(t)
	l.delete(accountTopics.All()...)
	l.apply()
	proc, stop := l.process(l.looking)
	if why := l.stopped(proc); !strings.Contains(why, "was deleted and recreated") {
		t.Errorf("it says %s", why)
	}

	stop()
	l.recover(accountTopics.Events)
	proc, _ = l.process(l.looking)
	l.serves(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 1 {
		t.Errorf("%+v", o)
	}
}

// Recovering from a loss that did not happen costs no data: the partition's store is rebuilt.
func TestRecoveredThoughNothingWasLost(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	if _, err := l.top.Recover(l.context(20*time.Second),
		accountTopics.Events+"/0"); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "stop every role first") {
		t.Errorf("while a processor runs: %v", err)
	}

	stop()
	l.recover(accountTopics.Events + "/0")
	proc, _ := l.process(l.looking)
	l.await(proc, func(p Partition) bool { return p.State == serving && len(l.asides()) == 1 })
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("%+v", o)
	}
}

// Snapshots are a cache, so losing them stops nothing.
func TestSnapshotsMadeAgain(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	l.delete(accountTopics.Snapshots)
	l.apply()
	l.check()
	for _, dir := range []string{l.dir, t.TempDir()} {
		l.dir = dir
		proc, stop := l.process(l.looking)
		l.serves(proc)
		stop()
	}

	if lost := l.recover(); len(lost) > 0 {
		t.Errorf("recovered: %v", lost)
	}
}

// The topic is the same, but ends before what was processed. A second loss stops the partition again.
func TestTruncatedEvents(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Events)
	_, stop = l.process(l.looking)
	p := l.publisher()
	l.fill(p)
	repeated := command("fresh", "deposit")
	repeated.ID = "key-1"
	l.do(p, repeated, amount(1))
	stop()
	for round := range 2 {
		cutBack()
		proc, stop := l.process(l.looking)
		if why := l.stopped(proc); !strings.Contains(why, "recover --lost "+accountTopics.Events+"/0") {
			t.Errorf("it says %s", why)
		}

		stop()
		before := l.end(accountTopics.Events)
		// No other group proves the loss, so it has to be named.
		if lost := l.recover(); len(lost) > 0 {
			t.Errorf("recovered without being named: %v", lost)
		}

		if lost := l.recover(accountTopics.Events + "/0"); len(lost) != 1 {
			t.Errorf("recovered: %v", lost)
		}

		proc, stop = l.process(l.looking)
		l.serves(proc)
		if got := len(l.asides()); got == 0 {
			t.Error("no store was set aside")
		}

		if end := l.end(accountTopics.Events); end != before {
			t.Errorf("the events end at %d, before the recovery at %d", end, before)
		}

		// Eight events of each stream remain, and none of "fresh", whose command is forgotten.
		p := l.publisher()
		if o := l.do(p, command("s0", "deposit"), amount(1)); o.Version != 9 || state(t, o).Balance != 9 {
			t.Errorf("round %d: %+v", round, o)
		}

		if o := l.do(p, repeated, amount(1)); o.Version != 1 || o.Replayed {
			t.Errorf("round %d: %+v", round, o)
		}

		l.fill(p) // beyond the offsets of the lost ones
		stop()
		l.events()
		// Snapshots of lost events are still in the topic. An owner without a local store must not use them.
		l.dir = t.TempDir()
		_, stop = l.process(l.looking)
		if o := l.do(l.publisher(), command("s1", "deposit"), amount(0)); o.Version != 17 || state(t, o).Balance != 16 {
			t.Errorf("round %d, without a store: %+v", round, o)
		}

		stop()
	}
}

// A snapshot of an event that the log does not have stops an owner without a local store.
func TestSnapshotsNewerThanTheEvents(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Events)
	_, stop = l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack()
	l.dir = t.TempDir()
	proc, stop := l.process(l.looking)
	if why := l.stopped(proc); !strings.Contains(why, "snapshot") {
		t.Errorf("it says %s", why)
	}

	stop()
	l.recover(accountTopics.Events)
	proc, _ = l.process(l.looking)
	l.serves(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("%+v", o)
	}
}

// Truncated records may come back. A restarted processor then continues with its store.
func TestTheLogIsWholeAgain(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Events)
	_, stop = l.process(l.looking)
	l.fill(l.publisher())
	stop()
	putBack := l.mark(accountTopics.Events)
	cutBack()
	proc, stop := l.process(l.looking)
	l.stopped(proc)
	stop()
	putBack()
	proc, _ = l.process(l.looking)
	l.serves(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 17 || len(l.asides()) > 0 {
		t.Errorf("%+v, set aside: %v", o, l.asides())
	}
}

// The log is truncated while a partition serves. The transaction that notices is aborted, and the partition stops. It
// remains stopped even when the log has grown beyond the lost offsets.
func TestCutOffWhileServing(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Events)
	proc, stop := l.process(l.looking)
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

	l.stopped(proc)
	if got := len(l.events()["s0"]); got != 8 {
		t.Errorf("stream s0 has %d events, want the 8 that are left", got)
	}

	stop()
	for l.end(accountTopics.Events) < 200 { // as if others had also aborted transactions
		l.aborted(20)
	}

	proc, stop = l.process(l.looking)
	l.stopped(proc)
	stop()
	l.recover(accountTopics.Events + "/0")
	proc, _ = l.process(l.looking)
	l.serves(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version < 9 {
		t.Errorf("%+v", o)
	}

	l.events()
}

// A gap in the log itself stops the partition. The error says what an operator can do, which does not include a
// recovery.
func TestGapInTheLog(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.do(l.publisher(), command("a", "deposit"), amount(1))
	stop()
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

	proc, _ := l.process(l.looking)
	why := l.stopped(proc)
	for _, want := range []string{
		accountTopics.Events + "/0", "stream a has version 3", "after version 1",
		"topology verify", "restart the processor",
	} {
		if !strings.Contains(why, want) {
			t.Errorf("it says %s, without %q", why, want)
		}
	}
}

// A log without its beginning is no loss if there are snapshots. Otherwise nothing can recover it.
func TestBeginningIsGone(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	if err := l.cluster.DeleteRecords(accountTopics.Events, 0, 3); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	_, stop = l.process(l.looking)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("with snapshots: %+v", o)
	}

	stop()
	l.delete(accountTopics.Snapshots)
	l.apply()
	l.check()
	l.dir = t.TempDir()
	proc, _ := l.process(l.looking)
	if why := l.stopped(proc); !strings.Contains(why, "begins at offset 3") ||
		strings.Contains(why, "cqrsflow recover") {
		t.Errorf("it says %s", why)
	}
}

// Accepting one loss does not accept the next: the beginning of the log that was left is missed like any other.
func TestBeginningIsGoneAfterARecovery(t *testing.T) {
	l := newLossLab(t)
	l.recover(accountTopics.Events)
	_, stop := l.process()
	p := l.publisher()
	l.do(p, command("forgotten", "deposit"), amount(1))
	l.do(p, command("s", "deposit"), amount(1))
	stop()
	if err := l.cluster.DeleteRecords(accountTopics.Events, 0, 1); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	proc, stop := l.process()
	if why := l.stopped(proc); !strings.Contains(why, "begins at offset 1") {
		t.Errorf("it says %s", why)
	}

	stop()
	l.recover(accountTopics.Events)
	l.process()
	if o := l.do(p, command("s", "deposit"), amount(1)); o.Version != 2 {
		t.Errorf("once this loss is accepted, too: %+v", o)
	}
}

// The log was truncated and has grown beyond its old end by the time that a transaction fails. Its end shows nothing,
// but the last event is gone.
func TestCutOffAndGrown(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Events)
	proc, _ := l.process(l.looking)
	for range 3 {
		l.do(l.publisher(), command("s0", "deposit"), amount(1))
	}

	cutBack()
	l.aborted(50)
	l.outOfOrder()
	if _, err := l.publisher().Publish(l.context(10*time.Second), command("s0", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	if why := l.stopped(proc); !strings.Contains(why, "version 11 of stream s0 was written") {
		t.Errorf("it says %s", why)
	}
}

// If a broker has only forgotten what a producer wrote last, the next producer continues.
func TestOutOfOrder(t *testing.T) {
	l := newLossLab(t)
	proc, _ := l.process(l.looking)
	l.fill(l.publisher())
	l.outOfOrder()
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 9 {
		t.Errorf("%+v", o)
	}

	l.serves(proc)
	l.events()
}

// Some records of a transaction can fail, and the others be written at offsets that were used before.
func TestRegressedAfterFailedRecords(t *testing.T) {
	at := func(offset int64) *kgo.Record { return &kgo.Record{Offset: offset} }
	p := &partition{typ: accountType(), topics: accountTopics}
	p.cp.NextEvent, p.cp.NextOutcome = 10, 20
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
