package processor

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// fakeAuthorizer is an Authorizer whose decision can be changed, and that records its requests.
type fakeAuthorizer struct {
	mu       sync.Mutex
	decide   func(*AuthorizationRequest) Decision
	requests []AuthorizationRequest
}

func (r *fakeAuthorizer) Authorize(a *AuthorizationRequest) Decision {
	r.mu.Lock()
	defer r.mu.Unlock()
	recorded := *a
	recorded.Facts = given(a.Facts()) // the request is valid only during the call
	r.requests = append(r.requests, recorded)
	return r.decide(a)
}

func given(facts aggregates.Facts) func() aggregates.Facts {
	return func() aggregates.Facts { return facts }
}

func (r *fakeAuthorizer) setDecision(may func(*AuthorizationRequest) Decision) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.decide = may
}

func (r *fakeAuthorizer) all() []AuthorizationRequest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]AuthorizationRequest(nil), r.requests...)
}

func allowAll(*AuthorizationRequest) Decision { return Decision{Allowed: true, Policy: "all"} }
func denyAll(*AuthorizationRequest) Decision  { return Decision{Policy: "none-at-all"} }

func keyring(t testing.TB, keys string) *signature.Keyring {
	t.Helper()
	k, err := signature.ParseKeyring(keys)
	if err != nil {
		t.Fatal(err)
	}

	return k
}

var (
	ada = principal.Principal{Kind: principal.User, ID: "ada", Roles: []string{"customer"}}
	bob = principal.Principal{Kind: principal.User, ID: "bob"}
)

// signed signs a command with a signature that is valid for a minute from at.
func signed(
	t testing.TB,
	k *signature.Keyring,
	who principal.Principal,
	at time.Time,
	c wire.Command,
	body []byte,
) wire.Command {
	t.Helper()
	if c.ID == "" {
		c.ID = transport.NewCommandID()
	}

	if c.Aggregate == "" {
		c.Aggregate = "account"
	}

	s := signature.Signer{Keys: k, As: who, Valid: time.Minute, Clock: func() time.Time { return at }}
	if err := s.Sign(&c, record.JSON, body); err != nil {
		t.Fatal(err)
	}

	return c
}

// A denied command leaves no event. The denial is logged and reported once, and the caller does not learn the policy.
func TestDeniedLeavesNoEvent(t *testing.T) {
	l := newTestEnv(t, 1)
	r := &fakeAuthorizer{decide: func(a *AuthorizationRequest) Decision {
		return Decision{Allowed: a.Command == "account.v1.deposit", Policy: "deposits-only"}
	}}
	reported := make(chan Denial, 10)
	var log bytes.Buffer
	_, stop := l.startProcessor(func(c *Config) {
		c.Authorize = r
		c.Hooks.Denied = func(d Denial) { reported <- d }
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	p := l.publisher()
	l.do(p, command("alice", "deposit"), amount(5))
	o := l.do(p, command("alice", "withdraw"), amount(3))
	if o.Kind != event.Denied || o.Code != wire.CodePermissionDenied || o.Version != 1 || o.State != nil ||
		len(o.Events) > 0 || o.Replayed {
		t.Fatalf("got %+v, want Denied with version 1 and no state or events", o)
	}

	if strings.Contains(o.Message, "deposits-only") {
		t.Errorf("the message reveals the policy: %s", o.Message)
	}

	d := <-reported
	if want := (Denial{
		Principal: "anonymous",
		Aggregate: "account",
		Stream:    "alice",
		Command:   "account.v1.withdraw",
		CommandID: o.CommandID,
		Code:      wire.CodePermissionDenied,
		Policy:    "deposits-only",
		Offset:    o.CommandOffset,
	}); d != want {
		t.Errorf("%+v, want %+v", d, want)
	}

	if o := l.do(p, command("alice", "deposit"), amount(1)); o.Version != 2 || state(t, o).Balance != 6 {
		t.Errorf("after a denial: got %+v, want version 2 and balance 6", o)
	}

	stop()
	if n := len(l.events()["alice"]); n != 2 {
		t.Errorf("got %d events, want 2", n)
	}

	var lines []string
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "msg=denied") {
			lines = append(lines, line)
		}
	}

	if len(lines) != 1 || !strings.Contains(lines[0], "level=WARN") ||
		!strings.Contains(lines[0], "policy=deposits-only") ||
		!strings.Contains(lines[0], "principal=anonymous") || strings.Contains(lines[0], "amount") {
		t.Errorf("got %q, want one warning with the policy and the principal, and without the body", lines)
	}

	if len(reported) > 0 {
		t.Errorf("the denial was reported more than once: %+v", <-reported)
	}
}

// Callers only see that they should repeat the command, so the log must explain a difference that lasts.
func TestDifferentPoliciesAreLogged(t *testing.T) {
	l := newTestEnv(t, 1)
	reported := make(chan Denial, 1)
	var log bytes.Buffer
	_, stop := l.startProcessor(func(c *Config) {
		c.Authorize = &fakeAuthorizer{decide: denyAll}
		c.PoliciesChecksum = func() string { return "own" }
		c.Hooks.Denied = func(d Denial) { reported <- d }
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	deposit := command("alice", "deposit")
	deposit.Policies = "other"

	outcome := l.do(l.publisher(), deposit, amount(5))
	denial := <-reported
	stop()

	require.Equal(t, wire.CodePoliciesDiffer, denial.Code)
	require.Contains(t, log.String(), "code=policies_differ")
	require.Contains(t, log.String(), "policy.dir")
	require.NotContains(t, outcome.Message, "policy.dir")
}

// The order of the steps: permission is not checked for commands that cannot be read, and a denied caller learns
// nothing from the later steps.
func TestThePermissionCheckIsTheThirdStep(t *testing.T) {
	l := newTestEnv(t, 1)
	r := &fakeAuthorizer{decide: allowAll}
	l.startProcessor(func(c *Config) { c.Authorize = r })
	p := l.publisher()
	first := command("alice", "deposit")
	first.ID = "key-1"
	l.do(p, first, amount(5))
	r.setDecision(denyAll)

	n := len(r.all())
	if o := l.do(p, command("alice", "deposit"), []byte(`{"amount":`)); o.Kind != event.Invalid ||
		o.Code != wire.CodeMalformed {
		t.Errorf("malformed: got %+v, want CodeMalformed", o)
	}

	if o := l.do(p, command("alice", "deposit"), []byte(`{"amount":-1}`)); o.Kind != event.Invalid ||
		o.Code != wire.CodeInvalid {
		t.Errorf("invalid: got %+v, want CodeInvalid", o)
	}

	if len(r.all()) != n {
		t.Error("the authorizer was called for a malformed or invalid command")
	}

	stale := command("alice", "deposit")
	stale.ExpectedVersion = new(event.Version(7))
	for name, c := range map[string]struct {
		c    wire.Command
		body []byte
	}{
		"before the known commands":           {first, amount(5)},
		"before another use of a known ID":    {first, amount(6)},
		"before the expected version":         {stale, amount(5)},
		"before a decision that rejects":      {command("alice", "withdraw"), amount(100)},
		"before a decision that panics":       {command("alice", "panic"), amount(1)},
		"before a decision that does nothing": {command("alice", "nothing"), amount(1)},
	} {
		if o := l.do(p, c.c, c.body); o.Kind != event.Denied || o.Code != wire.CodePermissionDenied ||
			o.State != nil || o.Replayed || len(o.Events) > 0 {
			t.Errorf("%s: got %+v, want Denied without a state or events", name, o)
		}
	}

	r.setDecision(allowAll)
	if o := l.do(p, first, amount(5)); !o.Replayed || o.Kind != event.Accepted {
		t.Errorf("repeat after a denial: got %+v, want a replay", o)
	}
}

// The check uses the state that the command is decided on, even if an earlier command of the same transaction has
// changed it.
func TestTheCheckSeesTheStateThatIsDecidedOn(t *testing.T) {
	l := newTestEnv(t, 1)
	r := &fakeAuthorizer{decide: func(a *AuthorizationRequest) Decision {
		return Decision{Allowed: a.Facts().Attributes["balance"].(int64) < 5, Policy: "poor"}
	}}
	p := l.publisher()
	for _, c := range []wire.Command{command("alice", "deposit"), command("alice", "deposit")} {
		c.Time = time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)
		if _, err := p.Publish(l.context(10*time.Second), c, "account", record.JSON,
			[]byte(`{"amount":5,"for":"bea"}`)); err != nil {
			t.Fatal(err)
		}
	}

	batches := make(chan int, 10)
	l.startProcessor(func(c *Config) {
		c.Authorize = r
		c.Hooks.Transaction = func(n int, _ time.Duration, committed bool) {
			if committed {
				batches <- n
			}
		}
	})
	if o := l.do(p, command("alice", "deposit"), amount(1)); o.Kind != event.Denied || o.Version != 1 {
		t.Fatalf("got %+v, want Denied with version 1", o)
	}

	if n := <-batches; n < 2 {
		t.Fatalf("the transaction had %d commands, but the test needs at least 2", n)
	}

	all := r.all()
	if len(all) != 3 {
		t.Fatalf("the authorizer was called %d times, want 3", len(all))
	}

	want := []AuthorizationRequest{
		{
			Command:   "account.v1.deposit",
			Aggregate: "account",
			Stream:    "alice",
			Facts: given(aggregates.Facts{
				Attributes: map[string]any{"balance": int64(0)},
				Assigned:   aggregates.Members{"owner": {"bea"}},
			}),
			Backdated: true,
		},
		{
			Command:   "account.v1.deposit",
			Aggregate: "account",
			Stream:    "alice",
			Facts: given(aggregates.Facts{
				Attributes: map[string]any{"balance": int64(5)},
				Assigned:   aggregates.Members{"owner": {"bea"}},
			}),
			Backdated: true,
			Exists:    true,
		},
		{
			Command:   "account.v1.deposit",
			Aggregate: "account",
			Stream:    "alice",
			Facts: given(aggregates.Facts{
				Attributes: map[string]any{"balance": int64(5)},
			}),
			Exists: true,
		},
	}
	computeFacts := cmp.Transformer("Facts", func(f func() aggregates.Facts) aggregates.Facts { return f() })
	for i := range want {
		if diff := cmp.Diff(want[i], all[i], computeFacts); diff != "" {
			t.Errorf("request %d: %s", i, diff)
		}
	}
}

// A command that waits in its topic is checked against the rules at the time of the decision, not of the signature.
func TestAQueuedCommandIsJudgedWhenItIsDecided(t *testing.T) {
	l := newTestEnv(t, 1)
	k := keyring(t, secret.GenerateText("a"))
	r := &fakeAuthorizer{decide: allowAll}
	cfg := func(c *Config) { c.Authorize, c.Principals = r, k }
	_, stop := l.startProcessor(cfg)
	p := l.publisher()
	if o := l.do(p, signed(t, k, ada, time.Now(), command("alice", "deposit"), amount(5)),
		amount(5)); o.Kind != event.Accepted {
		t.Fatalf("got %+v, want Accepted", o)
	}

	stop()
	queued := signed(t, k, ada, time.Now(), command("alice", "deposit"), amount(5))
	outcome := make(chan wire.Outcome, 1)
	err := p.Enqueue(l.context(30*time.Second), queued, "account", record.JSON, amount(5),
		func(o wire.Outcome, err error) {
			if err != nil {
				t.Error(err)
			}

			outcome <- o
		})
	if err != nil {
		t.Fatal(err)
	}

	r.setDecision(func(a *AuthorizationRequest) Decision {
		return Decision{Allowed: a.Principal.ID != "ada", Policy: "not-ada"}
	})
	l.startProcessor(cfg)
	if o := <-outcome; o.Kind != event.Denied || o.Principal != "user:ada" {
		t.Errorf("got %+v, want Denied for user:ada", o)
	}

	if n := len(l.events()["alice"]); n != 1 {
		t.Errorf("got %d events, want 1", n)
	}
}

// A signature proves the principal of exactly one command. Forged, copied and expired signatures are denied.
func TestPrincipalsAreVerified(t *testing.T) {
	l := newTestEnv(t, 1)
	k := keyring(t, secret.GenerateText("a"))
	old := keyring(t, secret.GenerateText("b"))
	r := &fakeAuthorizer{decide: allowAll}
	_, stop := l.startProcessor(func(c *Config) { c.Authorize, c.Principals = r, k })
	p := l.publisher()
	now := time.Now()
	good := signed(t, k, ada, now, command("alice", "deposit"), amount(5))
	o := l.do(p, good, amount(5))
	if o.Kind != event.Accepted || o.Principal != "user:ada" {
		t.Fatalf("got %+v, want Accepted for user:ada", o)
	}

	if got := r.all(); len(got) != 1 || got[0].Principal.String() != "user:ada" || !got[0].Principal.Has("customer") {
		t.Errorf("got %+v, want one request of user:ada with the role customer", got)
	}

	if e := l.events()["alice"]; len(e) != 1 || e[0].Principal != "user:ada" {
		t.Errorf("got %+v, want one event of user:ada", e)
	}

	with := func(auth string, change func(*wire.Command)) wire.Command {
		c := command("alice", "deposit")
		c.ID, c.Auth = good.ID, auth
		if change != nil {
			change(&c)
		}

		return c
	}
	bad := map[string]wire.Command{
		"replayed under another ID":  with(good.Auth, func(c *wire.Command) { c.ID = "other" }),
		"replayed on another stream": with(good.Auth, func(c *wire.Command) { c.Stream = "bea" }),
		"replayed on another type":   with(good.Auth, func(c *wire.Command) { c.Type = "account.v1.withdraw" }),
		"replayed with a time":       with(good.Auth, func(c *wire.Command) { c.Time = now.Add(-time.Hour) }),
		"replayed with another version": with(good.Auth, func(c *wire.Command) {
			c.ExpectedVersion = new(event.Version(1))
		}),
		"replayed with a variant":      with(good.Auth, func(c *wire.Command) { c.Variant = "x=v2" }),
		"another principal":            with(strings.Replace(good.Auth, "user=ada", "user=bob", 1), nil),
		"another role":                 with(strings.Replace(good.Auth, "roles=customer", "roles=admin", 1), nil),
		"no header at all but a text":  with("user:ada", nil),
		"a key that is not configured": signed(t, old, ada, now, command("alice", "deposit"), amount(5)),
	}
	for name, c := range bad {
		if o := l.do(p, c, amount(5)); o.Kind != event.Denied || o.Code != wire.CodePrincipalInvalid ||
			o.Principal != "" || o.State != nil {
			t.Errorf("%s: got %+v, want Denied with CodePrincipalInvalid", name, o)
		}
	}

	if o := l.do(p, good, amount(6)); o.Kind != event.Denied || o.Code != wire.CodePrincipalInvalid {
		t.Errorf("another body: got %+v, want Denied with CodePrincipalInvalid", o)
	}

	late := signed(t, k, ada, now.Add(-2*time.Minute), command("alice", "deposit"), amount(5))
	if o := l.do(p, late, amount(5)); o.Kind != event.Denied || o.Code != wire.CodePrincipalExpired ||
		o.Principal != "" || o.State != nil {
		t.Errorf("expired: got %+v, want Denied with CodePrincipalExpired", o)
	}

	if got := r.all(); len(got) != 1 {
		t.Errorf("the authorizer was called for commands without a valid signature: %+v", got[1:])
	}

	again := command("bea", "deposit")
	again.ID = late.ID
	if o := l.do(p, signed(t, k, ada, now, again, amount(5)), amount(5)); o.Kind != event.Accepted || o.Replayed {
		t.Errorf("the expired command, sent again: got %+v, want Accepted, not replayed", o)
	}

	// An unsigned command is anonymous. It can use the ID of ada's command, and so can bob.
	for _, c := range []wire.Command{with("", nil), signed(t, k, bob, now, with("", nil), amount(5))} {
		if o := l.do(p, c, amount(5)); o.Kind != event.Accepted || o.Replayed {
			t.Errorf("got %+v, want Accepted, not replayed", o)
		}

		if o := l.do(p, c, amount(5)); o.Kind != event.Accepted || !o.Replayed {
			t.Errorf("repeated: got %+v, want a replay", o)
		}
	}

	if e := l.events()["alice"]; len(e) != 3 || e[1].Principal != "" || e[2].Principal != "user:bob" {
		t.Errorf("got %+v, want events of ada, an anonymous caller and bob", e)
	}

	stop()
}

// A principal's repeated command is recognised after the local store was lost, even if the command has no events.
func TestSignedRepeatIsRecognisedAfterLosingTheStore(t *testing.T) {
	l := newTestEnv(t, 1)
	k := keyring(t, secret.GenerateText("a"))
	cfg := func(c *Config) { c.Principals = k }
	_, stop := l.startProcessor(cfg)
	p := l.publisher()
	silent := signed(t, k, ada, time.Now(), command("alice", "nothing"), amount(0))
	loud := signed(t, k, ada, time.Now(), command("alice", "deposit"), amount(3))
	for _, c := range []struct {
		c    wire.Command
		body []byte
	}{{silent, amount(0)}, {loud, amount(3)}} {
		if o := l.do(p, c.c, c.body); o.Kind != event.Accepted || o.Replayed {
			t.Fatalf("got %+v, want Accepted, not replayed", o)
		}
	}

	stop()
	l.dir = t.TempDir()
	l.startProcessor(cfg)
	if o := l.do(p, silent, amount(0)); !o.Replayed {
		t.Errorf("without events: got %+v, want a replay", o)
	}

	if o := l.do(p, loud, amount(3)); !o.Replayed {
		t.Errorf("with events: got %+v, want a replay", o)
	}
}

// Without keys every command is anonymous, and a signature that cannot be verified changes nothing.
func TestWithoutKeysEverybodyIsAnonymous(t *testing.T) {
	l := newTestEnv(t, 1)
	r := &fakeAuthorizer{decide: allowAll}
	l.startProcessor(func(c *Config) { c.Authorize = r })
	p := l.publisher()
	c := signed(t, keyring(t, secret.GenerateText("a")), ada, time.Now(), command("alice", "deposit"), amount(5))
	if o := l.do(p, c, amount(5)); o.Kind != event.Accepted || o.Principal != "" {
		t.Errorf("got %+v, want Accepted without a principal", o)
	}

	c.Auth = ""
	if o := l.do(p, c, amount(5)); !o.Replayed {
		t.Errorf("got %+v, want a replay", o)
	}

	if a := r.all()[0]; a.Principal.Kind != principal.Anonymous {
		t.Errorf("got %+v, want an anonymous principal", a)
	}
}

func TestAnAuthorizerThatPanicsDenies(t *testing.T) {
	l := newTestEnv(t, 1)
	panicked := make(chan string, 1)
	l.startProcessor(func(c *Config) {
		c.Authorize = &fakeAuthorizer{decide: func(*AuthorizationRequest) Decision { panic("out of order") }}
		c.Hooks.Panicked = func(aggregate string) { panicked <- aggregate }
	})
	if o := l.do(l.publisher(), command("alice", "deposit"), amount(5)); o.Kind != event.Denied ||
		o.Code != wire.CodePermissionDenied {
		t.Errorf("got %+v, want Denied", o)
	}

	if got := <-panicked; got != "account" {
		t.Error(got)
	}
}

func TestARelationThatPanicsDeniesOnlyItsStream(t *testing.T) {
	l := newTestEnv(t, 1)
	l.typ.Relations = []aggregates.Relation{{Name: "owner", Users: func(id event.StreamID, _ any) []string {
		if id == "alice" {
			panic("out of order")
		}

		return []string{string(id)}
	}}}
	authorizer := &fakeAuthorizer{decide: allowAll}
	l.startProcessor(func(c *Config) { c.Authorize = authorizer })
	p := l.publisher()

	if o := l.do(p, command("alice", "deposit"), amount(5)); o.Kind != event.Denied || o.State != nil {
		t.Errorf("alice: got %+v, want Denied without a state", o)
	}

	if o := l.do(p, command("bob", "deposit"), amount(5)); o.Kind != event.Accepted {
		t.Errorf("bob: got %+v, want Accepted", o)
	}

	got := authorizer.all()
	if len(got) != 1 || !cmp.Equal(got[0].Facts().Members, aggregates.Members{"owner": {"bob"}}) {
		t.Errorf("got the requests %+v, want one, with the owner bob", got)
	}
}

// A command's variant is honoured only if a signature covers it.
func TestVariantNeedsASignature(t *testing.T) {
	l := newTestEnv(t, 1)
	k := keyring(t, secret.GenerateText("a"))
	became := make(chan string, 1)
	l.startProcessor(func(c *Config) {
		c.Principals = k
		c.Hooks.Variant = func(_, result string) { became <- result }
	})
	p := l.publisher()
	c := command("alice", "deposit")
	c.Variant = "checkout=v9"
	l.do(p, c, amount(1))
	if got := <-became; got != variantUnsigned {
		t.Errorf("unsigned: got %s, want variantUnsigned", got)
	}

	l.do(p, signed(t, k, ada, time.Now(), c, amount(1)), amount(1))
	if got := <-became; got != variantUnknown { // it was looked for
		t.Errorf("signed: got %s, want variantUnknown", got)
	}
}

// Commands do not expire in a backlog, because expiry uses the time at which the broker received them. Timestamps from
// the producer are ignored.
func TestExpiryIsJudgedByTheBrokersTime(t *testing.T) {
	k := keyring(t, secret.GenerateText("a"))
	then := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	body := amount(5)
	c := signed(t, k, ada, then, command("alice", "deposit"), body)
	typ := accountType()
	s := commandHandler{auth: authChecker{keys: k}}
	for name, tc := range map[string]struct {
		stamped  int8
		at, now  time.Time
		accepted bool
	}{
		"taken in time, decided in time":                {1, then, then, true},
		"taken in time, decided days later":             {1, then.Add(time.Minute), then.Add(72 * time.Hour), true},
		"taken too late":                                {1, then.Add(2 * time.Minute), then, false},
		"the producer claims that it was taken in time": {0, then, then.Add(72 * time.Hour), false},
		"the producer's clock is wrong":                 {0, then.Add(72 * time.Hour), then, true},
	} {
		r := &kgo.Record{
			Value:     body,
			Timestamp: tc.at,
			Attrs:     kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: tc.stamped}),
		}
		cmd := c
		l := &loadedStream{Snapshot: typ.EmptySnapshot()}
		p := &partition{typ: typ, topics: accountTopics, store: scratchPartition(t).store}
		if err := s.verifySender(p, r, &cmd, record.JSON, tc.now); err != nil {
			t.Fatal(err)
		}

		if got := s.isPermitted(p, r, &cmd, &typ.Commands[0], accountCommand{}, l); got != tc.accepted {
			t.Errorf("%s: %v, %+v", name, got, s.scratch.denial)
		}
		if cmd.Auth != "" || (cmd.Principal != "") != tc.accepted {
			t.Errorf("%s: %+v", name, cmd)
		}
	}
}

// A publisher signs unsigned commands, and keeps existing signatures.
func TestPublisherSigns(t *testing.T) {
	l := newTestEnv(t, 1)
	k := keyring(t, secret.GenerateText("a"))
	l.startProcessor(func(c *Config) { c.Principals = k })
	cli := signature.Signer{Keys: k, As: principal.Principal{Kind: principal.Service, ID: "cli"}}
	p := l.publisher(func(c *publisher.Config) { c.Sign = cli.Sign })
	if o := l.do(p, command("alice", "deposit"), amount(5)); o.Principal != "service:cli" {
		t.Errorf("got %+v, want the principal service:cli", o)
	}

	if o := l.do(p, signed(t, k, ada, time.Now(), command("alice", "deposit"), amount(5)),
		amount(5)); o.Principal != "user:ada" {
		t.Errorf("signed command: got %+v, want the original principal user:ada", o)
	}
}
