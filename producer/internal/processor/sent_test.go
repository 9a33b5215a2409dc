package processor

import (
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// Sent reads the command that belongs to an outcome from the log. OnOutcome receives every outcome, including those of
// other publishers' commands.
func TestSent(t *testing.T) {
	l := newTestEnv(t, 2)
	l.startProcessor()
	seen := make(chan wire.Outcome, 9)
	watcher := l.publisher(func(c *publisher.Config) { c.OnOutcome = func(o wire.Outcome) { seen <- o } })
	<-watcher.Ready()
	ctx := l.context(30 * time.Second)
	o := l.do(l.publisher(), command("a-1", "deposit"), amount(7))
	select {
	case got := <-seen:
		if got.CommandID != o.CommandID || got.Aggregate != "account" {
			t.Errorf("seen: %+v", got)
		}
	case <-ctx.Done():
		t.Fatal("the outcome was not seen")
	}

	got, err := watcher.Sent(ctx, o)
	if err != nil || got.ID != o.CommandID || string(got.Data) != string(amount(7)) || got.Stream != "a-1" ||
		time.Since(got.At) > time.Minute {
		t.Errorf("got %+v, %v, want the deposit that was sent", got, err)
	}

	if _, err := watcher.Sent(ctx, wire.Outcome{Aggregate: "ledger"}); !errors.Is(err, event.ErrUnknownType) {
		t.Errorf("an unknown type: got %v, want ErrUnknownType", err)
	}
}
