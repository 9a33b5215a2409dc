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
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

var reactors = principal.Principal{Kind: principal.Service, ID: wire.ReactorService}

// An attacker who can read and write the commands topic cannot replay the record of a refused command later, even
// after the partition has changed owners.
func TestCopiesOfRefusedCommands(t *testing.T) {
	l, keys := newTestEnv(t, 1), signature.Unkeyed()
	withKeys := func(c *Config) { c.Principals, c.Dir = keys, t.TempDir() }
	_, stop := l.startProcessor(withKeys)
	p := l.publisher()
	conflicting := command("ada", "deposit")
	conflicting.ExpectedVersion = new(event.Version(1))
	var refused []wire.Command
	for _, c := range []wire.Command{command("ada", "withdraw"), conflicting} {
		refused = append(refused, signed(t, keys, ada, time.Now(), c, amount(3)))
		if o := l.do(p, refused[len(refused)-1], amount(3)); o.Kind == event.Accepted {
			t.Fatalf("got %+v, want a refusal", o)
		}
	}

	l.do(p, command("ada", "deposit"), amount(10))
	for _, owner := range []string{"the same", "one that has restored from the log"} {
		for _, c := range refused {
			if o := l.do(p, c, amount(3)); o.Kind != event.Denied || o.Code != wire.CodePrincipalInvalid ||
				o.Principal != "" {
				t.Errorf("a copy of %s, on %s owner: got %+v, want Denied with CodePrincipalInvalid", c.Type, owner, o)
			}
		}

		if owner == "the same" {
			stop()
			l.startProcessor(withKeys)
		}
	}

	if o := l.do(p, signed(t, keys, ada, time.Now(), refused[0], amount(3)),
		amount(3)); o.Kind != event.Accepted ||
		state(t, o).Balance != 7 {
		t.Errorf("the caller's own repeat: got %+v, want Accepted with balance 7", o)
	}
}

// A reactor's refused command is dead-lettered. A successful retry removes the dead letter.
func TestReactorCommandsAreDeadLettered(t *testing.T) {
	l, keys := newTestEnv(t, 1), signature.Unkeyed()
	r := &fakeAuthorizer{decide: func(a *AuthorizationRequest) Decision {
		return Decision{Allowed: a.Stream != "forbidden" && a.Principal.ID != ""}
	}}
	l.startProcessor(func(c *Config) {
		c.Principals = keys
		c.Authorize = r
		c.Reject = []string{"account/poisoned"}
	})
	p := l.publisher()
	caused := func(stream, op string, failures int) wire.Command {
		c := command(stream, op)
		c.ID = stream
		c.Cause = wire.Cause{Reactor: "r", Event: event.Position{Aggregate: "order", Offset: 7}, Failures: failures}
		if op == "unknown" {
			c.Type = "later.v1.Command"
		}

		return c
	}
	send := func(c wire.Command, at time.Time) wire.Command {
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

	// The aggregate rejects this command, and then a copy of its record arrives.
	l.do(p, send(caused("poor", "withdraw", 0), time.Now()), amount(1))
	send(caused("expired", "deposit", 0), time.Now().Add(-time.Hour))
	l.do(p, caused("unsigned", "deposit", 0), amount(1))
	send(caused("mended", "deposit", 1), time.Now())
	send(caused("bug", "panic", 1), time.Now())

	deadLetters := map[string]record.DeadLetter{}
	for _, rec := range l.committedRecords(topology.TopicsOf("", "account").DeadLetters) {
		delete(deadLetters, string(rec.Key))
		if rec.Value == nil {
			continue
		}

		c, err := record.ParseDeadLetter(rec, "account")
		if err != nil || !record.IsDeadLetter(rec, "r") || c.Cause.Event.Offset != 7 ||
			c.CommandID != string(c.Stream) {
			t.Fatalf("%+v, %v", c, err)
		}

		deadLetters[string(rec.Key)] = c
	}

	want := map[event.StreamID]struct {
		failures  int
		automatic bool
	}{
		"new":       {1, true},
		"bug":       {2, true},
		"forbidden": {1, true},
		"poisoned":  {1, false},
		"poor":      {1, false},
		"expired":   {1, false},
		"unsigned":  {1, false},
	}
	for _, c := range deadLetters {
		if w, ok := want[event.StreamID(c.Stream)]; !ok || w.failures != c.Cause.Failures ||
			w.automatic != c.Automatic {
			t.Errorf("got dead letter %+v, want %+v", c, w)
		}
		if hasOnlyCode := c.Reason == "rejected with the code "+c.Rejection; hasOnlyCode != (c.Stream == "poor") {
			t.Errorf("got dead letter %+v, want a code without a message only for the rejected command", c)
		}
		if c.ReleaseMismatch != (c.Stream == "new") {
			t.Errorf("got dead letter %+v, want a release mismatch only for the unknown command", c)
		}
	}

	if len(deadLetters) != len(want) {
		t.Errorf("got %d dead letters, want %d: %+v", len(deadLetters), len(want), deadLetters)
	}
}

// Config.Reject rejects commands by position, by stream or by type. A mistyped entry is a configuration error.
func TestAnOperatorRejectsCommands(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Commands = append(l.typ.Commands, aggregates.Command{Type: "account.v1.withdraw", Name: "withdraw"})
	l.startProcessor(func(c *Config) { c.Reject = []string{"account/0@1", "account/eve", "account.v1.withdraw"} })
	p := l.publisher()
	for i, c := range []wire.Command{
		command("ada", "deposit"), command("ada", "deposit"), command("eve", "deposit"),
		command("ada", "withdraw"), command("ada", "deposit"),
	} {
		if o := l.do(p, c, amount(1)); (o.Code == wire.CodeRejectedByOperator) != (i >= 1 && i <= 3) {
			t.Errorf("command %d: %+v", i, o)
		}
	}

	for _, typo := range []string{"acount/0@1", "account", "account/0@", "account.v1.Withdraw"} {
		if _, err := NewProcessor(l.config(func(c *Config) {
			c.Reject = []string{typo}
		})); !errors.Is(err, event.ErrConfig) {
			t.Errorf("%s: got %v, want ErrConfig", typo, err)
		}
	}
}

// While a decision hangs, the partition is reported as stuck, with an error that explains how to reject the command.
func TestStuckCommandIsReported(t *testing.T) {
	l := newTestEnv(t, 1)
	entered := make(chan struct{})
	release := make(chan struct{})
	hangs := &fakeAuthorizer{decide: func(*AuthorizationRequest) Decision { return Decision{Allowed: true} }}
	hangs.setDecision(func(*AuthorizationRequest) Decision {
		select {
		case <-release:
		case entered <- struct{}{}:
			<-release
		}

		return Decision{Allowed: true}
	})
	proc, _ := l.startProcessor(func(c *Config) {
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

// A stack overflow cannot be recovered from, so the next start logs the command that caused it.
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
		t.Errorf("after an orderly shutdown: got the log %s, want none", &log)
	}
}
