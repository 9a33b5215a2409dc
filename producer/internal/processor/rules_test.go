package processor

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Events count the reactors that led to them, so a loop of reactors can be found.
func TestEventsCountReactions(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	c := command("a", "deposit")
	c.Reactions = 7
	if o := l.do(l.publisher(), c, amount(5)); o.Kind != event.Accepted {
		t.Fatalf("got %+v, want Accepted", o)
	}

	if e := l.events()["a"]; len(e) != 1 || e[0].Reactions != 7 {
		t.Errorf("got %+v, want one event with 7 reactions", e)
	}
}

// The outcome has the command's type if no event identifies it.
func TestOutcomeNamesTheCommandType(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	p := l.publisher()
	c := command("a", "withdraw")
	if o := l.do(p, c, amount(5)); o.Kind != event.Rejected || o.Command != c.Type {
		t.Errorf("rejected: got %+v, want the command's type", o)
	}

	if o := l.do(p, command("a", "deposit"), amount(5)); o.Kind != event.Accepted || o.Command != "" {
		t.Errorf("accepted: got %+v, want no command type", o)
	}
}

// A command's outcome lists its events, and must not be too large for Kafka.
func TestMostEvents(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	p := l.publisher()
	if o := l.do(p, command("a", "many"), amount(aggregates.MaxEvents+1)); o.Kind != event.Rejected ||
		o.Code != wire.CodeEventTooLarge {
		t.Errorf("got %s %s, version %d, want Rejected with CodeEventTooLarge", o.Kind, o.Code, o.Version)
	}

	if o := l.do(p, command("a", "many"), amount(aggregates.MaxEvents)); o.Kind != event.Accepted ||
		o.Version != aggregates.MaxEvents || len(o.Events) != aggregates.MaxEvents {
		t.Errorf("got %s %s, version %d, want Accepted with MaxEvents events", o.Kind, o.Code, o.Version)
	}
}

// An event that is too large for the broker is rejected when it is decided, and leaves no trace.
func TestEventTooLarge(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Codec = largeEvents{}
	l.startProcessor(func(c *Config) { c.EventBytes = 1 << 10 })
	p := l.publisher()
	if o := l.do(p, command("a", "deposit"), amount(2000)); o.Kind != event.Rejected ||
		o.Code != wire.CodeEventTooLarge || o.Version != 0 {
		t.Errorf("got %+v, want Rejected with CodeEventTooLarge", o)
	}

	if o := l.do(p, command("a", "deposit"), amount(10)); o.Kind != event.Accepted || o.Version != 1 {
		t.Errorf("got %+v, want Accepted with version 1", o)
	}

	if n := len(l.events()["a"]); n != 1 {
		t.Errorf("%d events, want 1", n)
	}
}

// largeEvents pads an event with as many spaces as its amount.
type largeEvents struct{ accountCodec }

func (c largeEvents) EncodeEvent(buf []byte, body any) (string, string, []byte, error) {
	typ, content, data, err := c.accountCodec.EncodeEvent(buf, body)
	return typ, content, append(data, strings.Repeat(" ", int(body.(accountEvent).Delta))...), err
}

// A restore requests only stable offsets (KIP-447). Otherwise it would miss one that a transaction is about to commit.
func TestRestoreRequestsStableOffsets(t *testing.T) {
	l := newTestEnv(t, 1)
	var stable, unstable atomic.Int64
	l.cluster.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		if req.(*kmsg.OffsetFetchRequest).RequireStable {
			stable.Add(1)
		} else {
			unstable.Add(1)
		}

		return nil, nil, false
	})
	l.startProcessor()
	l.do(l.publisher(), command("a", "deposit"), amount(1))
	if stable.Load() == 0 || unstable.Load() > 0 {
		t.Errorf("got %d requests for stable offsets, %d for others, want only the former",
			stable.Load(), unstable.Load())
	}
}

// Brokers count the time of a transaction from its first record, so a decision may take longer.
func TestDecisionLongerThanATransaction(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor(func(c *Config) { c.TransactionTimeout = time.Second })
	if o := l.do(l.publisher(), command("a", "slowly"), amount(1100)); o.Kind != event.Accepted {
		t.Errorf("got %+v, want Accepted", o)
	}

	l.checkExactlyOnce(1)
}
