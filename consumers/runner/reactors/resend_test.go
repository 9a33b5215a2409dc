package reactors_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// deadLetterCommand dead-letters a command, as a processor does after it has failed to decide the command.
func deadLetterCommand(t *testing.T, log *logtest.Log, rec *kgo.Record, automatic bool) {
	t.Helper()
	c, _, _ := record.ParseCommand(rec, "customer", false, nil)
	c.Cause.Failures++
	p := record.DeadLetter{
		Cause:          c.Cause,
		CommandID:      c.ID,
		Partition:      rec.Partition,
		Stream:         c.Address().Key(),
		Offset:         rec.Offset,
		Automatic:      automatic,
		DeadLetteredAt: time.Now(),
	}
	commit(t, log, p.Record(topology.TopicsOf("", "customer").DeadLetters))
}

func TestDeadLetteredCommandsAreSentAgain(t *testing.T) {
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", paid("o-1", "ada"))
	cfg := config(t, log)
	cfg.From = reactor.Start
	cfg.ResendAfter = 5 * time.Millisecond
	r, _ := start(t, cfg)
	await := func(n int) []*kgo.Record {
		t.Helper()
		logtest.Until(t, "the command is sent", func() bool { return len(commands(t, log)) >= n })
		all := commands(t, log)
		if len(all) != n || len(countByID(all)) != 1 {
			t.Fatalf("want %d commands with the same ID: %v", n, countByID(all))
		}

		return all
	}
	deadLetterCommand(t, log, await(1)[0], true)
	deadLetterCommand(t, log, await(2)[1], false) // now it waits for an operator
	if list := listDeadLetters(t, r); len(list) != 1 || list[0].Source != reactors.Commands ||
		list[0].Stream != "ada" ||
		list[0].Attempts != 2 {
		t.Fatalf("dead-lettered: %+v, want the command to ada with 2 attempts", list)
	}

	if n, err := r.Retry(t.Context(), "", ""); n != 1 || err != nil {
		t.Fatalf("Retry: %d, %v, want 1 command", n, err)
	}

	await(3)
	if n, err := r.Drop(t.Context(), "customer", "ada"); n != 1 || err != nil {
		t.Fatalf("Drop: %d, %v, want 1 command", n, err)
	}

	assertDeadLetters(t, r)
}
