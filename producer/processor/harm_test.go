package processor

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/topology"
)

var reactors = principal.Principal{Kind: principal.Service, ID: event.ReactorService}

// Whoever can read and write the commands topic cannot have a refused command carried out later, also not on the next
// owner.
func TestCopiesOfRefusedCommands(t *testing.T) {
	l, keys := newLab(t, 1), principal.Unkeyed()
	withKeys := func(c *Config) { c.Principals, c.Dir = keys, t.TempDir() }
	_, stop := l.process(withKeys)
	p := l.publisher()
	conflicting := command("ada", "deposit")
	conflicting.ExpectedVersion = new(event.Version(1))
	var refused []event.Command
	for _, c := range []event.Command{command("ada", "withdraw"), conflicting} {
		refused = append(refused, signed(t, keys, ada, time.Now(), c, amount(3)))
		if o := l.do(p, refused[len(refused)-1], amount(3)); o.Kind == event.Accepted {
			t.Fatalf("%+v", o)
		}
	}

	l.do(p, command("ada", "deposit"), amount(10))
	for _, owner := range []string{"the same", "one that has restored from the log"} {
		for _, c := range refused {
			if o := l.do(p, c, amount(3)); o.Kind != event.Denied || o.Code != producer.CodePrincipalInvalid ||
				o.Principal != "" {
				t.Errorf("a copy of %s, on %s owner: %+v", c.Type, owner, o)
			}
		}

		if owner == "the same" {
			stop()
			l.process(withKeys)
		}
	}

	if o := l.do(p, signed(t, keys, ada, time.Now(), refused[0], amount(3)), amount(3)); o.Kind != event.Accepted ||
		state(t, o).Balance != 7 {
		t.Errorf("the caller's own repeat: %+v", o)
	}
}

func TestReactorsCommandsAreParked(t *testing.T) {
	l, keys := newLab(t, 1), principal.Unkeyed()
	r := &rules{may: func(a *AuthorizationRequest) Decision {
		return Decision{Allowed: a.Stream != "forbidden" && a.Principal.ID != ""}
	}}
	l.process(func(c *Config) {
		c.Principals = keys
		c.Authorize = r
		c.Reject = []string{"account/poisoned"}
	})
	p := l.publisher()
	caused := func(stream, op string, failures int) event.Command {
		c := command(stream, op)
		c.ID = stream
		c.Cause = event.Cause{Reactor: "r", Event: event.Position{Aggregate: "order", Offset: 7}, Failures: failures}
		if op == "unknown" {
			c.Type = "later.v1.Command"
		}

		return c
	}
	send := func(c event.Command, at time.Time) event.Command {
		c = signed(t, keys, reactors, at, c, amount(1))
		l.do(p, c, amount(1))
		return c
	}
	for stream, op := range map[string]string{
		"new":       "unknown",
		"bug":       "panic",
		"forbidden": "deposit",
		"poisoned":  "deposit",
		"fine":      "deposit",
		"mended":    "panic",
	} {
		send(caused(stream, op, 0), time.Now())
	}

	// the aggregate's own rejection, and a copy of its record
	l.do(p, send(caused("poor", "withdraw", 0), time.Now()), amount(1))
	send(caused("expired", "deposit", 0), time.Now().Add(-time.Hour))
	l.do(p, caused("unsigned", "deposit", 0), amount(1))
	send(caused("mended", "deposit", 1), time.Now())
	send(caused("bug", "panic", 1), time.Now())

	parked := map[string]record.DeadLetter{}
	for _, rec := range l.logged(topology.TopicsOf("", "account").DeadLetters) {
		delete(parked, string(rec.Key))
		if rec.Value == nil {
			continue
		}

		c, err := record.ParseDeadLetter(rec, "account")
		if err != nil || !record.IsDeadLetter(rec, "r") || c.Cause.Event.Offset != 7 ||
			c.CommandID != string(c.Stream) {
			t.Fatalf("%+v, %v", c, err)
		}

		parked[string(rec.Key)] = c
	}

	want := map[event.StreamID]struct {
		failures  int
		automatic bool
	}{
		"new":       {1, true},
		"bug":       {2, true},
		"forbidden": {1, true},
		"poisoned":  {1, false},
		"expired":   {1, false},
		"unsigned":  {1, false},
	}
	for _, c := range parked {
		if w, ok := want[event.StreamID(c.Stream)]; !ok || w.failures != c.Cause.Failures ||
			w.automatic != c.Automatic {
			t.Errorf("parked: %+v, want %+v", c, w)
		}
	}

	if len(parked) != len(want) {
		t.Errorf("%d are parked: %+v", len(parked), parked)
	}
}

func TestAnOperatorRejectsCommands(t *testing.T) {
	l := newLab(t, 1)
	l.typ.Commands = append(l.typ.Commands, aggregates.Command{Type: "account.v1.withdraw", Name: "withdraw"})
	l.process(func(c *Config) { c.Reject = []string{"account/0@1", "account/eve", "account.v1.withdraw"} })
	p := l.publisher()
	for i, c := range []event.Command{
		command("ada", "deposit"), command("ada", "deposit"), command("eve", "deposit"),
		command("ada", "withdraw"), command("ada", "deposit"),
	} {
		if o := l.do(p, c, amount(1)); (o.Code == producer.CodeRejectedByOperator) != (i >= 1 && i <= 3) {
			t.Errorf("command %d: %+v", i, o)
		}
	}

	for _, typo := range []string{"acount/0@1", "account", "account/0@", "account.v1.Withdraw"} {
		if _, err := NewProcessor(l.config(func(c *Config) {
			c.Reject = []string{typo}
		})); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%s: %v", typo, err)
		}
	}
}

// While a command is not decided to its end, the processor is not ready, and says how to reject it.
func TestALoopIsNamed(t *testing.T) {
	l := newLab(t, 1)
	entered := make(chan struct{})
	release := make(chan struct{})
	hangs := &rules{may: func(*AuthorizationRequest) Decision { return Decision{Allowed: true} }}
	hangs.become(func(*AuthorizationRequest) Decision {
		select {
		case <-release:
		case entered <- struct{}{}:
			<-release
		}

		return Decision{Allowed: true}
	})
	proc, _ := l.process(func(c *Config) {
		c.Authorize = hangs
		c.TransactionTimeout = time.Second
		c.CheckInterval = 20 * time.Millisecond
	})
	defer close(release)
	if _, err := l.publisher().Publish(t.Context(), command("ada", "deposit"), "account", record.JSON,
		amount(1)); err != nil {
		t.Fatal(err)
	}

	<-entered
	for late, look := l.context(30*time.Second), time.Tick(10*time.Millisecond); late.Err() == nil; <-look {
		parts, _, _ := proc.Status()
		for _, part := range parts {
			if part.State == "stuck" {
				if text := part.Err.Error(); !strings.Contains(text, "account.v1.deposit for the stream ada") ||
					!strings.Contains(text, "REJECT=account/0@0") {
					t.Error(text)
				}

				return
			}
		}
	}

	t.Error("no partition is stuck")
}

func recurse(n int) int { return recurse(n+1) + 1 } //nolint:staticcheck // it is meant to overflow the stack

// After a stack overflow, which nothing can recover from, the next start names the command.
func TestACrashIsNamed(t *testing.T) {
	const inChild = "CRASH_IN"
	var log bytes.Buffer
	dir := os.Getenv(inChild)
	open := func() (*worker, func()) {
		w := &worker{id: "w-0", p: &Processor{cfg: Config{Dir: dir}}, log: slog.New(slog.NewTextHandler(&log, nil))}
		return w, w.openCrashMarker()
	}
	if dir != "" {
		w, _ := open()
		debug.SetMaxStack(1 << 20)
		w.crashMarker.set(&kgo.Record{
			Topic:     "account",
			Partition: 3,
			Offset:    17,
			Key:       []byte("ada"),
			Headers:   []kgo.RecordHeader{{Key: "ce_type", Value: []byte("account.v1.Deep")}},
		})
		t.Log(recurse(0))
	}

	t.Parallel()
	dir = t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestACrashIsNamed$")
	child.Env = append(os.Environ(), inChild+"="+dir)
	if out, _ := child.CombinedOutput(); !bytes.Contains(out, []byte("stack overflow")) {
		t.Fatalf("%s", out)
	}

	_, closeTrail := open()
	closeTrail()
	if text := log.String(); !strings.Contains(text, "REJECT=account/3@17") ||
		!strings.Contains(text, "stream=ada command=account.v1.Deep") {
		t.Error(text)
	}

	log.Reset()
	_, closeTrail = open()
	closeTrail()
	if log.Len() > 0 {
		t.Errorf("after an orderly end: %s", &log)
	}
}
