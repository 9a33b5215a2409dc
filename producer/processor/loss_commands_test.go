package processor

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// The commands end before the group's offset. New ones up to that offset must not be skipped.
func TestTruncatedCommands(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Commands)
	_, stop = l.process(l.looking)
	l.unnamed(40, 2)
	l.fill(l.publisher())
	stop()
	cutBack()
	proc, stop := l.process(l.looking)
	if why := l.stopped(proc); !strings.Contains(why, "recover --lost "+accountTopics.Commands+"/0") {
		t.Errorf("it says %s", why)
	}

	stop()
	if lost := l.recover(); len(lost) != 1 || lost[0].Group != "cqrsflow.processor" || lost[0].Committed != 81 ||
		lost[0].End != 40 {
		t.Errorf("recovered: %+v", lost)
	}

	_, stop = l.process(l.looking)
	// This command has no ID either, so its ID is its offset, which a lost command had before.
	l.unnamed(40, 1)
	c := command("s0", "deposit")
	if o := l.do(l.publisher(), c, amount(1)); o.Version != 19 {
		t.Errorf("%+v", o)
	}

	stop()
	if lost := l.recover(); len(lost) > 0 {
		t.Errorf("lost again: %v", lost)
	}
}

// By the time that a processor starts, the commands have grown beyond the group's old offset. That offset belongs to
// lost commands, and the new ones begin before it.
func TestCommandsGrownBeyondTheOldOffset(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Commands)
	_, stop = l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack()
	if lost := l.recover(); len(lost) != 1 {
		t.Fatalf("recovered: %v", lost)
	}

	for i := range int64(60) {
		l.unnamed(40+i, 1)
	}

	l.process(l.looking)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 16+60+1 {
		t.Errorf("version %d, want %d", o.Version, 16+60+1)
	}
}

// After a loss of commands, a newly committed offset determines where to continue, even without a local store or an
// outcome.
func TestOffsetsCountAgainAfterALoss(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	l.delete(accountTopics.Commands)
	l.apply()
	l.recover()
	_, stop = l.process(l.looking)
	p := l.publisher()
	l.do(p, command("s0", "deposit"), amount(1))
	if o := l.do(p, command("s0", "withdraw"), amount(1000)); o.Kind != event.Rejected {
		t.Fatalf("%+v", o)
	}

	stop()
	end := l.end(accountTopics.Outcomes)
	if err := l.cluster.DeleteRecords(accountTopics.Outcomes, 0, end); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	l.process(l.looking)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 10 {
		t.Errorf("%+v", o)
	}

	var again []*kgo.Record
	for _, r := range l.logged(accountTopics.Outcomes) {
		if r.Attrs.IsTransactional() {
			again = append(again, r)
		}
	}

	if len(again) != 1 {
		t.Errorf("%d commands were decided, want the new one only", len(again))
	}
}

// Commands are truncated while a partition serves. Its client starts over at the beginning, but nothing is decided
// twice.
func TestCommandsCutOffWhileServing(t *testing.T) {
	l := newLossLab(t)
	_, stop := l.process(l.looking)
	l.fill(l.publisher())
	stop()
	cutBack := l.mark(accountTopics.Commands)
	proc, stop := l.process(l.looking)
	p := l.publisher()
	l.fill(p)
	cutBack()
	if _, err := l.publisher().Publish(l.context(10*time.Second), command("s0", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	if why := l.stopped(proc); !strings.Contains(why,
		accountTopics.Commands+" was cut off at offset 41, but commands up to 80 were decided") {
		t.Errorf("it says %s", why)
	}

	if got := len(l.events()["s0"]); got != 16 {
		t.Errorf("stream s0 has %d events, want 16", got)
	}

	stop()
	l.recover()
	proc, _ = l.process(l.looking)
	l.serves(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 17 {
		t.Errorf("%+v", o)
	}
}

// An unclean leader election truncates the commands, which then grow beyond what was decided before anyone notices.
// Only the leader epoch shows this (KIP-320). Commands that reuse the offsets of lost ones must not be skipped.
func TestCommandsCutOffAndGrown(t *testing.T) {
	for _, serving := range []bool{false, true} {
		t.Run(map[bool]string{true: "while it serves", false: "before it starts"}[serving], func(t *testing.T) {
			l := newLossLab(t)
			_, stop := l.process(l.looking)
			l.fill(l.publisher())
			stop()
			cutBack := l.mark(accountTopics.Commands)
			proc, stop := l.process(l.looking)
			l.fill(l.publisher())
			if !serving {
				stop()
			}

			cutBack()
			if err := l.cluster.MoveTopicPartition(accountTopics.Commands, 0, 0); err != nil {
				t.Fatal(err)
			}

			for i := range int64(60) {
				l.unnamed(40+i, 1)
			}

			if !serving {
				proc, stop = l.process(l.looking)
			}

			if why := l.stopped(proc); !strings.Contains(why, "at offset 40, but commands up to 80 were decided") {
				t.Errorf("it says %s", why)
			}

			stop()
			if lost := l.recover(); len(lost) != 1 {
				t.Errorf("recovered: %+v", lost)
			}

			proc, _ = l.process(l.looking)
			l.serves(proc)
			if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 16+60+1 {
				t.Errorf("version %d, want %d", o.Version, 16+60+1)
			}
		})
	}
}
