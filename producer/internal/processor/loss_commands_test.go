package processor

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// The commands topic is truncated to before the group's offset. New commands up to that offset must not be skipped.
func TestTruncatedCommands(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Commands)
	_, stop = l.startProcessor(l.detectLosses)
	l.publishWithoutID(40, 2)
	l.fill(l.publisher())
	stop()
	cutBack()
	proc, stop := l.startProcessor(l.detectLosses)
	if why := l.awaitStopped(proc); !strings.Contains(why, "recover --lost "+accountTopics.Commands+"/0") {
		t.Errorf("the partition stopped with %s, want the command to recover", why)
	}

	stop()
	if lost := l.recover(); len(lost) != 1 || lost[0].Group != "cqrsflow.processor" || lost[0].Committed != 81 ||
		lost[0].End != 40 {
		t.Errorf("recovered: got %+v, want one loss with committed offset 81 and end 40", lost)
	}

	_, stop = l.startProcessor(l.detectLosses)
	// This command has no ID either, so its ID is its offset, which a lost command had before.
	l.publishWithoutID(40, 1)
	c := command("s0", "deposit")
	if o := l.do(l.publisher(), c, amount(1)); o.Version != 19 {
		t.Errorf("got %+v, want version 19", o)
	}

	stop()
	if lost := l.recover(); len(lost) > 0 {
		t.Errorf("second recovery: got %v, want no losses", lost)
	}
}

// By the time that a processor starts, the commands have grown beyond the group's old offset. That offset belongs to
// lost commands, and the new ones begin before it.
func TestCommandsGrownBeyondTheOldOffset(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Commands)
	_, stop = l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack()
	if lost := l.recover(); len(lost) != 1 {
		t.Fatalf("recovered: got %v, want one loss", lost)
	}

	for i := range int64(60) {
		l.publishWithoutID(40+i, 1)
	}

	l.startProcessor(l.detectLosses)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 16+60+1 {
		t.Errorf("version %d, want %d", o.Version, 16+60+1)
	}
}

// After a loss of commands, a newly committed offset determines where to continue, even without a local store or an
// outcome.
func TestOffsetsCountAgainAfterALoss(t *testing.T) {
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	l.delete(accountTopics.Commands)
	l.apply()
	l.recover()
	_, stop = l.startProcessor(l.detectLosses)
	p := l.publisher()
	l.do(p, command("s0", "deposit"), amount(1))
	if o := l.do(p, command("s0", "withdraw"), amount(1000)); o.Kind != event.Rejected {
		t.Fatalf("got %+v, want Rejected", o)
	}

	stop()
	end := l.end(accountTopics.Outcomes)
	if err := l.cluster.DeleteRecords(accountTopics.Outcomes, 0, end); err != nil {
		t.Fatal(err)
	}

	l.dir = t.TempDir()
	l.startProcessor(l.detectLosses)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 10 {
		t.Errorf("got %+v, want version 10", o)
	}

	var again []*kgo.Record
	for _, r := range l.committedRecords(accountTopics.Outcomes) {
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
	l := newLossEnv(t)
	_, stop := l.startProcessor(l.detectLosses)
	l.fill(l.publisher())
	stop()
	cutBack := l.backUp(accountTopics.Commands)
	proc, stop := l.startProcessor(l.detectLosses)
	p := l.publisher()
	l.fill(p)
	cutBack()
	if _, err := l.publisher().Publish(l.context(10*time.Second), command("s0", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	if why := l.awaitStopped(proc); !strings.Contains(why,
		accountTopics.Commands+" was cut off at offset 41, but commands up to 80 were decided") {
		t.Errorf("the partition stopped with %s, want the offsets 41 and 80", why)
	}

	if got := len(l.events()["s0"]); got != 16 {
		t.Errorf("stream s0 has %d events, want 16", got)
	}

	stop()
	l.recover()
	proc, _ = l.startProcessor(l.detectLosses)
	l.awaitServing(proc)
	if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 17 {
		t.Errorf("got %+v, want version 17", o)
	}
}

// An unclean leader election truncates the commands topic, which then grows beyond the last decided offset before the
// loss is detected. Only the leader epoch shows this (KIP-320). Commands that reuse the offsets of lost commands must
// not be skipped.
func TestCommandsCutOffAndGrown(t *testing.T) {
	for _, serving := range []bool{false, true} {
		t.Run(map[bool]string{true: "while it serves", false: "before it starts"}[serving], func(t *testing.T) {
			l := newLossEnv(t)
			_, stop := l.startProcessor(l.detectLosses)
			l.fill(l.publisher())
			stop()
			cutBack := l.backUp(accountTopics.Commands)
			proc, stop := l.startProcessor(l.detectLosses)
			l.fill(l.publisher())
			if !serving {
				stop()
			}

			cutBack()
			if err := l.cluster.MoveTopicPartition(accountTopics.Commands, 0, 0); err != nil {
				t.Fatal(err)
			}

			for i := range int64(60) {
				l.publishWithoutID(40+i, 1)
			}

			if !serving {
				proc, stop = l.startProcessor(l.detectLosses)
			}

			if why := l.awaitStopped(proc); !strings.Contains(why, "at offset 40, but commands up to 80 were decided") {
				t.Errorf("the partition stopped with %s, want the offsets 40 and 80", why)
			}

			stop()
			if lost := l.recover(); len(lost) != 1 {
				t.Errorf("recovered: got %+v, want one loss", lost)
			}

			proc, _ = l.startProcessor(l.detectLosses)
			l.awaitServing(proc)
			if o := l.do(l.publisher(), command("s0", "deposit"), amount(1)); o.Version != 16+60+1 {
				t.Errorf("version %d, want %d", o.Version, 16+60+1)
			}
		})
	}
}
