package processor

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestCommandBecomesEventsAndOutcome(t *testing.T) {
	l := newTestEnv(t, 4)
	l.startProcessor()
	p := l.publisher()
	o := l.do(p, command("alice", "deposit"), amount(5))
	if o.Kind != event.Accepted || o.Version != 1 || state(t, o).Balance != 5 || len(o.Events) != 1 ||
		o.Position.IsZero() {
		t.Fatalf("deposit: got %+v, want Accepted with version 1 and balance 5", o)
	}

	o = l.do(p, command("alice", "withdraw"), amount(7))
	if o.Kind != event.Rejected || o.Code != "insufficient_funds" || o.Version != 1 || state(t, o).Balance != 5 {
		t.Fatalf("withdraw: got %+v, want Rejected with version 1 and balance 5", o)
	}

	o = l.do(p, command("alice", "twice"), amount(2))
	if o.Kind != event.Accepted || o.Version != 3 || len(o.Events) != 2 || o.Events[1].Version != 3 {
		t.Fatalf("twice: got %+v, want Accepted with two events and version 3", o)
	}

	events := l.events()["alice"]
	if len(events) != 3 || !events[2].LastOfCommand || events[1].LastOfCommand ||
		events[2].CommandOffset != o.CommandOffset || events[2].CausationID != o.CommandID {
		t.Fatalf("events: %+v", events)
	}

	if got := len(l.committedRecords(accountTopics.Outcomes)); got != 3 {
		t.Fatalf("%d outcomes, want 3", got)
	}
}

// A caller waits for its command's outcome, but a reactor does not. So Hooks.CausedRefused is called if a reactor's
// command is refused.
func TestRejectedReactionIsReported(t *testing.T) {
	l := newTestEnv(t, 1)
	reported := make(chan string, 10)
	l.startProcessor(func(c *Config) {
		c.Hooks.CausedRefused = func(aggregate, code string) { reported <- aggregate + " " + code }
	})
	p := l.publisher()
	l.do(p, command("alice", "withdraw"), amount(7))
	caused := command("alice", "deposit")
	caused.CausationID = "o-1/2"
	l.do(p, caused, amount(5))
	caused.Type = "account.v1.withdraw"
	if o := l.do(p, caused, amount(7)); o.Kind != event.Rejected {
		t.Fatalf("got %+v, want Rejected", o)
	}

	l.do(p, command("alice", "deposit"), amount(5)) // its outcome arrives after the hook was called
	if got := <-reported; got != "account insufficient_funds" || len(reported) > 0 {
		t.Errorf("the hook got %q and %d more calls, want only insufficient_funds", got, len(reported))
	}
}

// The number of streams that had to be read from the store shows whether the cache is large enough.
func TestLoadsAreCounted(t *testing.T) {
	l := newTestEnv(t, 1)
	type loads struct{ cached, read int }
	reported := make(chan loads, 10)
	cfg := func(c *Config) {
		c.InlineBytes = -1 // inline states are not cached
		c.Hooks.Loaded = func(_ string, cached, read int) { reported <- loads{cached, read} }
	}
	_, stop := l.startProcessor(cfg)
	p := l.publisher()
	for i, want := range []loads{{0, 0}, {1, 0}, {0, 1}} { // a new stream, the same one, and again after a restart
		if i == 2 {
			stop()
			l.startProcessor(cfg)
		}

		l.do(p, command("alice", "deposit"), amount(5))
		if got := <-reported; got != want {
			t.Errorf("command %d: %+v, want %+v", i, got, want)
		}
	}
}

// Malformed, invalid, unknown and panicking commands get a refusal and leave no events.
func TestBadCommandsGetAnOutcome(t *testing.T) {
	l := newTestEnv(t, 4)
	l.startProcessor()
	p := l.publisher()
	for _, c := range []struct {
		name, op, body string
		kind           event.Kind
		code, field    string
	}{
		{"malformed body", "deposit", `{"amount":`, event.Invalid, wire.CodeMalformed, ""},
		{"broken rule", "deposit", `{"amount":-1}`, event.Invalid, wire.CodeInvalid, "amount"},
		{"panic", "panic", `{}`, event.Rejected, wire.CodeInternal, ""},
		{"error that is no rejection", "unheard-of", `{}`, event.Rejected, wire.CodeInternal, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := l.do(p, command("bob", c.op), []byte(c.body))
			if o.Kind != c.kind || o.Code != c.code || o.Version != 0 {
				t.Fatalf("got %+v, want %v with the code %s and version 0", o, c.kind, c.code)
			}
			if c.field != "" && (len(o.Fields) != 1 || o.Fields[0].Field != c.field) {
				t.Fatalf("fields %+v", o.Fields)
			}
			if c.code == wire.CodeInternal && o.Message != "the command could not be decided" {
				t.Fatalf("got the message %q, want no cause without Config.ExplainsFailures", o.Message)
			}
		})
	}

	c := command("bob", "deposit")
	c.Type = "order.v1.PlaceOrder"
	if o := l.do(p, c, amount(1)); o.Kind != event.Invalid || o.Code != wire.CodeUnknownCommand {
		t.Fatalf("unknown command: got %+v, want CodeUnknownCommand", o)
	}

	if n := len(l.events()); n != 0 {
		t.Fatalf("%d streams have events", n)
	}

	if o := l.do(p, command("bob", "deposit"), amount(1)); o.Kind != event.Accepted {
		t.Fatalf("after bad ones: got %+v, want Accepted", o)
	}
}

// An aggregate's internal error is logged, because the outcome does not reveal it to the caller.
func TestFailureOfAnAggregateIsLogged(t *testing.T) {
	l := newTestEnv(t, 1)
	var log bytes.Buffer
	_, stop := l.startProcessor(func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	p := l.publisher()
	l.do(p, command("bob", "unheard-of"), []byte(`{}`))
	l.do(p, command("bob", "unwritable"), []byte(`{}`))
	stop()
	for _, want := range []string{"no such operation", "encode an event: it cannot be written"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log does not contain %q:\n%s", want, log.String())
		}
	}
}

// A repeated command gets the events of the original command, also after a restart and after the local store was lost.
func TestRepeatGetsTheOriginalOutcome(t *testing.T) {
	l := newTestEnv(t, 2)
	_, stop := l.startProcessor()
	p := l.publisher()
	c := command("carol", "deposit")
	c.ID = "key-1"
	first := l.do(p, c, amount(3))
	l.do(p, command("carol", "deposit"), amount(10))
	check := func(when string) {
		t.Helper()
		again := l.do(p, c, amount(3))
		if again.Kind != event.Accepted || !again.Replayed || len(again.Events) != 1 ||
			again.Events[0] != first.Events[0] || state(t, again).Balance != 13 {
			t.Fatalf("%s: repeat: got %+v, want a replay with balance 13", when, again)
		}

		if o := l.do(p, c, amount(4)); o.Kind != event.Invalid || o.Code != wire.CodeCommandIDReused {
			t.Fatalf("%s: other body: got %+v, want CodeCommandIDReused", when, o)
		}
	}
	check("at once")
	stop()
	_, stop = l.startProcessor()
	check("after a restart")
	stop()
	l.dir = t.TempDir()
	l.startProcessor()
	check("after losing the local store")
	// A command that was refused is decided again.
	w := command("carol", "withdraw")
	w.ID = "key-2"
	if o := l.do(p, w, amount(50)); o.Kind != event.Rejected {
		t.Fatalf("got %+v, want Rejected", o)
	}

	l.do(p, command("carol", "deposit"), amount(100))
	if o := l.do(p, w, amount(50)); o.Kind != event.Accepted || o.Replayed {
		t.Fatalf("got %+v, want Accepted, not replayed", o)
	}
}

func TestExpectedVersion(t *testing.T) {
	l := newTestEnv(t, 1)
	l.startProcessor()
	p := l.publisher()
	c := command("dora", "deposit")
	c.ExpectedVersion = new(event.Version(0))
	if o := l.do(p, c, amount(1)); o.Kind != event.Accepted {
		t.Fatalf("got %+v, want Accepted", o)
	}

	if o := l.do(p, c, amount(1)); o.Kind != event.Conflict || o.Code != wire.CodeVersionConflict ||
		o.Version != 1 || state(t, o).Balance != 1 {
		t.Fatalf("got %+v, want Conflict with version 1 and balance 1", o)
	}

	c.ExpectedVersion = new(event.Version(1))
	if o := l.do(p, c, amount(1)); o.Kind != event.Accepted || o.Version != 2 {
		t.Fatalf("got %+v, want Accepted with version 2", o)
	}
}

// A command that a client has written to the wrong partition is invalid.
func TestWrongPartitionIsInvalid(t *testing.T) {
	l := newTestEnv(t, 4)
	l.startProcessor()
	cl, err := kgo.NewClient(append(slices.Clip(l.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(accountTopics.Outcomes), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx := l.context(30 * time.Second)
	if err := cl.ProduceSync(ctx, &kgo.Record{
		Topic:     accountTopics.Commands,
		Partition: (topology.PartitionOf(event.StreamID("a"), 4) + 1) % 4,
		Key:       []byte("a"),
		Value:     amount(1),
		Headers: []kgo.RecordHeader{
			{Key: "ce_id", Value: []byte("astray")},
			{Key: "ce_type", Value: []byte("account.v1.deposit")},
		},
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	outcomes := cl.PollRecords(ctx, 1).Records()
	if len(outcomes) == 0 {
		t.Fatal("there is no outcome")
	}

	if o, err := record.ParseOutcome(outcomes[0], "account", nil); err != nil || o.Kind != event.Invalid ||
		o.Code != wire.CodeWrongPartition {
		t.Fatalf("got %+v, %v, want CodeWrongPartition", o, err)
	}

	if got := l.do(l.publisher(), command("a", "deposit"), amount(1)); got.Kind != event.Accepted || got.Version != 1 {
		t.Fatalf("got %+v, want Accepted with version 1", got)
	}
}

func TestSnapshotsAndRestore(t *testing.T) {
	// States in heads, states in snapshots, and states that outgrow their heads.
	for name, inline := range map[string]int{
		"inline":    1 << 10,
		"snapshots": -1,
		"growing":   len(`{"balance":9,"events":9}`),
	} {
		t.Run(name, func(t *testing.T) { testSnapshotsAndRestore(t, inline) })
	}
}

func testSnapshotsAndRestore(t *testing.T, inline int) {
	l := newTestEnv(t, 2)
	small := func(c *Config) {
		c.SnapshotEvents = 7
		c.RoundEvents = 20
		c.RoundStep = 3
		c.InlineBytes = inline
		c.CacheBytes = 1 << 20
	}
	_, stop := l.startProcessor(small)
	p := l.publisher()
	streams := []string{"s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8"}
	for i := range 30 {
		for _, s := range streams {
			if o := l.do(p, command(s, "deposit"), amount(1)); o.Version != event.Version(i+1) ||
				state(t, o).Balance != int64(i+1) {
				t.Fatalf("%s after %d: %+v", s, i, o)
			}
		}
	}

	markers, snapshots := 0, 0
	for _, r := range l.committedRecords(accountTopics.Snapshots) {
		if string(r.Key) == record.MarkerKey {
			markers++
		} else {
			snapshots++
		}
	}

	if markers < 4 || snapshots < 20 {
		t.Fatalf("%d markers and %d snapshots were written", markers, snapshots)
	}

	stop()
	check := func(when string, balance int64) {
		t.Helper()
		for _, s := range streams {
			o := l.do(p, command(s, "deposit"), amount(1))
			if got := state(t, o); o.Version != event.Version(balance) || got.Balance != balance ||
				got.Events != int(balance) {
				t.Fatalf("%s: %s: %+v %+v", when, s, o, got)
			}
		}
	}
	_, stop = l.startProcessor(small)
	check("warm restart", 31)
	stop()
	// The next process has a store that lags behind the log.
	behind := l.dir
	l.dir = t.TempDir()
	_, stop = l.startProcessor(small)
	check("another store", 32)
	check("another store", 33)
	stop()
	l.dir = behind
	_, stop = l.startProcessor(small)
	check("caught up", 34)
	check("caught up", 35)
	stop()
	l.dir = t.TempDir()
	_, stop = l.startProcessor(small)
	check("restored from the snapshots topic", 36)
	stop()
	l.dir = t.TempDir()
	l.typ.Version++ // as if Evolve had changed, so snapshots must not be used
	l.startProcessor(small)
	check("refolded from the events", 37)
	l.events()
}

// Every command is decided exactly once while processors join and leave.
func TestPartitionsMoveBetweenWorkers(t *testing.T) {
	l := newTestEnv(t, 6)
	_, stop1 := l.startProcessor()
	p := l.publisher()
	ctx := l.context(60 * time.Second)
	const n = 300
	results := make(chan wire.Outcome, 3*n)
	send := func() {
		for i := range n {
			c := command("s"+string(rune('a'+i%20)), "deposit")
			if err := p.Enqueue(ctx, c, "account", record.JSON, amount(1), func(o wire.Outcome, err error) {
				if err != nil {
					t.Error(err)
				}

				results <- o
			}); err != nil {
				t.Error(err)
			}
		}
	}
	send()
	other := t.TempDir()
	_, stop2 := l.startProcessor(func(c *Config) {
		c.Instance = "other"
		c.Dir = other
		c.Workers = 2
	})
	send()
	stop1()
	send()
	for range 3 * n {
		select {
		case o := <-results:
			if o.Kind != event.Accepted || o.Replayed {
				t.Fatalf("got %+v, want Accepted, not replayed", o)
			}
		case <-ctx.Done():
			t.Fatal("outcomes are missing")
		}
	}

	stop2()
	total := 0
	for _, events := range l.events() {
		total += len(events)
	}

	if total != 3*n {
		t.Fatalf("%d events, want %d", total, 3*n)
	}
}

// A Decide that never returns cannot be stopped, but it is logged together with its stream.
func TestHangingDecisionIsLogged(t *testing.T) {
	l := newTestEnv(t, 1)
	release := make(chan struct{})
	l.typ.Funcs.Variants[0] = accountVariant("v1", func(c accountCommand, _ accountState) ([]accountEvent, error) {
		if c.Op == "loop" {
			<-release
		}

		return []accountEvent{{1}}, nil
	})
	reported := make(chan string, 100)
	l.startProcessor(func(c *Config) {
		c.CheckInterval = 10 * time.Millisecond
		c.TransactionTimeout = time.Second
		c.Logger = slog.New(slog.NewTextHandler(lines(reported), &slog.HandlerOptions{Level: slog.LevelError}))
	})
	pub := l.publisher()
	if _, err := pub.Publish(l.context(10*time.Second), command("s1", "loop"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	deadline := l.context(30 * time.Second)
	for {
		select {
		case line := <-reported:
			if strings.Contains(line, "not decided to its end") && strings.Contains(line, "stream=s1") {
				close(release)
				return
			}
		case <-deadline.Done():
			close(release)
			t.Fatal("the hanging decision was not logged")
		}
	}
}

// lines sends each write to the channel, and drops it if the channel is full.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	select {
	case l <- string(b):
	default:
	}

	return len(b), nil
}
