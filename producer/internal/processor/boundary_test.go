package processor

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kfake"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	"github.com/cqrsflow/cqrsflow/topology"
)

var (
	pupils = decider.New[*schoolv1.Student]("pupil", decider.Boundary("class"),
		decider.Handle(func(
			_ decider.CommandInfo,
			_ *schoolv1.Student,
			cmd *schoolv1.RegisterStudent,
		) (decider.Events, error) {
			return decider.Events{&schoolv1.EmailChanged{Email: cmd.Email}}, nil
		}),
		decider.Handle(func(
			_ decider.CommandInfo, _ *schoolv1.Student, cmd *schoolv1.JoinCourse,
		) (decider.Events, error) {
			return decider.Events{&schoolv1.EmailChanged{Email: cmd.Course}}, nil // any text
		}, decider.Step),
		decider.Apply(func(s *schoolv1.Student, e *schoolv1.EmailChanged) { s.Email = e.Email }))
	tallies = tally("tally", decider.Boundary("class"))
	strays  = tally("stray")
)

func tally(name string, options ...decider.Option) *decider.Aggregate[*schoolv1.Counter] {
	return decider.New[*schoolv1.Counter](name, append(options,
		decider.Handle(func(
			_ decider.CommandInfo, s *schoolv1.Counter, _ *schoolv1.DrawNumber,
		) (decider.Events, error) {
			return decider.Events{&schoolv1.NumberDrawn{Number: s.Last + 1}}, nil
		}),
		decider.Apply(func(s *schoolv1.Counter, e *schoolv1.NumberDrawn) { s.Last = e.Number }))...)
}

// script is a transaction that runs the steps in its command, such as "draw n; set bob b@x.org; reject". It ignores all
// errors of its steps.
func script(tx *decider.Tx, cmd *schoolv1.Enrol) error {
	for step := range strings.SplitSeq(cmd.Course, "; ") {
		words := append(strings.Fields(step), "", "")
		id := event.StreamID(words[1])
		n, _ := strconv.Atoi(words[1])
		switch words[0] {
		case "draw":
			_, _ = tallies.Do(tx, id, &schoolv1.DrawNumber{})
		case "set":
			_, _ = pupils.Do(tx, id, &schoolv1.JoinCourse{Course: words[2]})
		case "register":
			_, _ = pupils.Do(tx, id, &schoolv1.RegisterStudent{Name: "x", Email: words[2]})
		case "stray":
			_, _ = strays.Do(tx, "s", &schoolv1.DrawNumber{})
		case "streams":
			for i := range n {
				tallies.Read(tx, event.StreamID(strconv.Itoa(i)))
			}
		case "events":
			for range n {
				_, _ = tallies.Do(tx, "many", &schoolv1.DrawNumber{})
			}
		case "bytes":
			_, _ = pupils.Do(tx, "large", &schoolv1.JoinCourse{Course: strings.Repeat("x", n)})
		case "panic":
			panic("out of order")
		case "reject":
			return event.Reject("no", "it says so")
		}
	}

	return nil
}

// classEnv is a testEnv with the boundary "class", in which the streams belong to tenants.
type classEnv struct {
	*testEnv
	pub *publisher.KafkaTransport
}

var classTopics = topology.TopicsOf("", "class")

func newClassEnv(t *testing.T, change ...func(*publisher.Config)) *classEnv {
	c := &classEnv{testEnv: newTestEnv(t, 1, kfake.SeedTopics(1, classTopics.All()...))}
	c.setPupilOptions(decider.Unique("email", decider.IgnoreCase))
	c.pub = c.publisher(append(change, func(cfg *publisher.Config) { cfg.Aggregates = []string{"class"} })...)
	return c
}

// setPupilOptions sets the options of the pupil aggregate for the next processor.
func (c *classEnv) setPupilOptions(options ...decider.Option) {
	types := []*aggregates.Type{
		new(*aggregates.MustTypeOf(pupils.With(append(options, decider.Transaction(script))...))),
		new(*aggregates.MustTypeOf(tallies)),
	}
	types[0].Tenanted, types[1].Tenanted = true, true
	types[0].Personal = false // The school's messages have marks, but these tests have no cipher.
	logs, err := aggregates.Logs(types)
	if err != nil {
		c.t.Fatal(err)
	}

	c.typ = logs[0]
}

// commandFor returns a command and its encoded body for an address such as "acme/pupil/ada".
func commandFor(address, id string, body proto.Message) (wire.Command, []byte) {
	a := event.StreamKey(address).In("class")
	data, _ := proto.Marshal(body)
	return wire.Command{
		ID:          id,
		Tenant:      a.Tenant,
		Boundary:    a.Boundary,
		Aggregate:   a.Aggregate,
		Stream:      a.Stream,
		Type:        codec.Name(body),
		ReturnState: true,
		AllStates:   true,
	}, data
}

// expect sends a command, and checks the code of its outcome, which is empty if it is accepted.
func (c *classEnv) expect(code, address, id string, body proto.Message) wire.Outcome {
	c.t.Helper()
	cmd, data := commandFor(address, id, body)
	cmd.Keyed = c.typ.Keyed
	o, err := c.pub.Do(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data)
	if err != nil || o.Code != code || (code == "") != (o.Kind == event.Accepted) {
		c.t.Fatalf("%s %.200v: want %q, got %s %s: %s, %v", address, body, code, o.Kind, o.Code, o.Message, err)
	}

	return o
}

func (c *classEnv) script(code, text string) wire.Outcome {
	c.t.Helper()
	return c.expect(code, "acme/pupil/ada", "", &schoolv1.Enrol{Course: text})
}

// log returns the committed events as "acme/tally/n@1".
func (c *classEnv) log() (all []string) {
	for _, r := range c.committedRecords(classTopics.Events) {
		var e event.Envelope
		if err := record.ParseEvent(r, "class", nil, &e); err != nil {
			c.t.Fatal(err)
		}

		all = append(all, fmt.Sprintf("%s@%d", e.Address(), e.Version))
	}

	return all
}

// A transaction that fails leaves no events, and does not affect the other commands of its batch.
func TestTransactionsThatFailLeaveNothing(t *testing.T) {
	c := newClassEnv(t)
	// The commands are published before the processor starts, so that they share a batch with the first command, which
	// changes the same streams.
	const begin = "draw n; set bob b@x.org; "
	var pending sync.WaitGroup
	for _, s := range [][2]string{
		{"draw n; set bob a@x.org", ""},
		{begin + "reject", "no"},
		{begin + "panic", wire.CodeInternal},
		{begin + "stray", wire.CodeOutsideBoundary},
		{begin + "draw a/b", wire.CodeInvalid},
		{begin + "register eve nonsense", wire.CodeInvalid},
		{begin + "set eve B@x.org", wire.CodeNotUnique},
		{begin + "streams 998", wire.CodeTransactionTooLarge},
		{begin + "events 999", wire.CodeTransactionTooLarge},
		{begin + "bytes 500000; bytes 500001", wire.CodeTransactionTooLarge},
		{"set eve a@x.org", wire.CodeNotUnique},
		{"streams 997; draw n; set eve b@x.org", ""},
	} {
		cmd, data := commandFor("acme/pupil/ada", "", &schoolv1.Enrol{Course: s[0]})
		pending.Add(1)
		if err := c.pub.Enqueue(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data,
			func(o wire.Outcome, err error) {
				defer pending.Done()
				if err != nil || o.Code != s[1] {
					t.Errorf("%s: want %q, got %q: %s, %v", s[0], s[1], o.Code, o.Message, err)
				}
			}); err != nil {
			t.Fatal(err)
		}
	}

	c.startProcessor(func(cfg *Config) { cfg.Logger = quiet })
	pending.Wait()
	c.expect(wire.CodeStepOnly, "acme/pupil/ada", "", &schoolv1.JoinCourse{})
	c.expect(wire.CodeTenantRequired, "*/tally/n", "", &schoolv1.DrawNumber{})
	c.expect(wire.CodeUnknownCommand, "acme/stray/n", "", &schoolv1.DrawNumber{})
	c.expect(wire.CodeUnknownCommand, "acme/pupil/n", "", &schoolv1.DrawNumber{})
	c.expect("", "other/tally/n", "", &schoolv1.DrawNumber{})
	if diff := cmp.Diff([]string{
		"acme/tally/n@1", "acme/pupil/bob@1", "acme/tally/n@2", "acme/pupil/eve@1",
		"other/tally/n@1",
	}, c.log()); diff != "" {
		t.Error(diff)
	}
}

// A repeated transaction is replayed, even if the addressed stream got no event and the last event is in another
// stream.
func TestARepeatedTransactionDoesNothing(t *testing.T) {
	c := newClassEnv(t)
	body := &schoolv1.Enrol{Course: "draw n; set bob b@x.org; draw n"}
	_, stop := c.startProcessor()
	first := c.expect("", "acme/pupil/ada", "key", body)
	if len(first.Events) != 3 || len(first.Streams) != 2 || first.Version != 0 {
		t.Fatalf("got %+v, want 3 events in 2 streams, and version 0", first)
	}

	repeat := func(when string) {
		if again := c.expect("", "acme/pupil/ada", "key", body); !again.Replayed ||
			!cmp.Equal(again.Events, first.Events) || !cmp.Equal(again.Streams, first.Streams) {
			t.Errorf("%s: got %+v, want a replay of the first outcome", when, again)
		}

		c.expect(wire.CodeCommandIDReused, "acme/pupil/ada", "key", &schoolv1.Enrol{Course: "draw n"})
	}
	repeat("at once")
	for _, when := range []string{"after a restart", "from the events", "with snapshots", "from the snapshots"} {
		stop()
		if when != "after a restart" {
			c.dir = t.TempDir()
		}

		_, stop = c.startProcessor(func(cfg *Config) {
			if when == "with snapshots" {
				cfg.RoundEvents = 1
			}
		})
		repeat(when)
		for when == "with snapshots" && len(c.committedRecords(classTopics.Snapshots)) < 4 {
			c.expect("", "third/tally/n", "", &schoolv1.DrawNumber{})
		}

		c.script(wire.CodeNotUnique, "set eve B@x.org")
	}

	for _, other := range []string{"other/pupil/ada", "acme/pupil/bob"} {
		if c.expect("", other, "key", body).Replayed {
			t.Errorf("%s got the outcome of acme/pupil/ada, want a new decision", other)
		}
	}
}

func TestOtherStatesAreReturnedOnRequest(t *testing.T) {
	c := newClassEnv(t)
	c.startProcessor()
	c.script("", "set ada a@x.org; draw n")

	for name, tc := range map[string]struct {
		script             string
		allStates, awaited bool
		event              string
		wantOthers         int
	}{
		"accepted":                {script: "draw n"},
		"rejected":                {script: "draw n; reject"},
		"accepted, on request":    {script: "draw n", allStates: true, wantOthers: 1},
		"rejected, on request":    {script: "draw n; reject", allStates: true, wantOthers: 1},
		"accepted, while awaited": {script: "draw n", awaited: true, wantOthers: 1},
		"awaiting its event":      {script: "draw n", awaited: true, event: "school.v1.NumberDrawn", wantOthers: 1},
		"awaiting another event":  {script: "draw n", awaited: true, event: "school.v1.EmailChanged"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd, data := commandFor("acme/pupil/ada", "", &schoolv1.Enrol{Course: tc.script})
			cmd.AllStates = tc.allStates
			cmd.Awaited = tc.awaited
			cmd.AwaitedEvents = strings.Fields(tc.event)
			outcome, err := c.pub.Do(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data)
			if err != nil {
				t.Fatal(err)
			}

			if len(outcome.State) == 0 {
				t.Error("the outcome lacks the state of the target")
			}
			if len(outcome.Streams) != tc.wantOthers {
				t.Errorf("the outcome has %d other states, want %d", len(outcome.Streams), tc.wantOthers)
			}
		})
	}
}

// A unique value can be swapped, changed and released, and the index stays correct when the partition changes owners.
func TestUniqueValuesChangeHands(t *testing.T) {
	c := newClassEnv(t)
	_, stop := c.startProcessor()
	c.script("", "set ada a; set bob b")
	if o := c.script(wire.CodeNotUnique, "set ada B"); len(o.Fields) != 1 || o.Fields[0].Field != "email" ||
		strings.Contains(o.Message, "bob") {
		t.Errorf("got %+v, want one error for the field email that does not name bob", o)
	}

	c.script("", "set ada b; set bob a") // swapped
	c.script("", "set ada B")            // already held by the same stream
	c.script("", "set bob c")            // changed
	c.script("", "set eve a; set ada")   // released
	c.script("", "set bob")              // empty values are no duplicates
	c.expect("", "other/pupil/bob", "", &schoolv1.Enrol{Course: "set bob a"})

	// Another processor moves a value, and the first one comes back with its store.
	stop()
	_, stop = c.startProcessor(func(cfg *Config) { cfg.Dir = t.TempDir() })
	c.script(wire.CodeNotUnique, "set ada a")
	c.script("", "set eve d; set ada b")
	stop()
	c.startProcessor()
	c.script(wire.CodeNotUnique, "set bob d")
	c.script(wire.CodeNotUnique, "set bob b")
	c.script("", "set bob a")
}

// Unique can be added to an aggregate that already has duplicates. They are logged, and no new duplicates are accepted.
func TestUniqueIsAddedToDuplicates(t *testing.T) {
	c := newClassEnv(t)
	c.setPupilOptions()
	_, stop := c.startProcessor()
	c.script("", "set ada a; set bob a")
	stop()
	c.setPupilOptions(decider.Unique("email"))
	var logs strings.Builder
	_, stop = c.startProcessor(func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil)) })
	c.script("", "set bob a")
	c.script("", "set ada b")
	c.script(wire.CodeNotUnique, "set eve a")
	c.script(wire.CodeNotUnique, "set ada a")
	c.script("", "set eve A; set bob")
	c.script("", "set ada a")
	stop()
	if !strings.Contains(logs.String(), "email of acme/pupil/ada and acme/pupil/bob") {
		t.Errorf("the duplicate is not reported: %s", &logs)
	}
}

func TestAnUnreadableStreamKeepsItsUniqueValuesAfterARollback(t *testing.T) {
	c := newClassEnv(t)
	startNextRelease := func() (stop func()) {
		c.setPupilOptions(decider.Unique("email"), decider.Version(2),
			decider.Handle(func(decider.CommandInfo, *schoolv1.Student, *schoolv1.ChangeEmail) (decider.Events, error) {
				return decider.Events{&schoolv1.CourseJoined{Course: "go"}}, nil
			}),
			decider.Apply(func(*schoolv1.Student, *schoolv1.CourseJoined) {}))
		_, stop = c.startProcessor()
		return stop
	}
	stop := startNextRelease()
	c.script("", "set bob b; set eve e")
	c.expect("", "acme/pupil/bob", "", &schoolv1.ChangeEmail{Email: "bob@example.org"})
	stop()

	c.setPupilOptions(decider.Unique("email"))
	_, stop = c.startProcessor()
	c.script(wire.CodeStreamTooNew, "set ada b")
	c.script("", "set eve e; draw n")
	assert.True(t, new(c.script(wire.CodeStreamTooNew, "draw n; set bob")).IsReleaseMismatch(), "a step on the stream")
	c.expect("", "other/pupil/ada", "", &schoolv1.Enrol{Course: "set ada b"})
	stop()

	// A restart keeps the store, and loads no events.
	_, stop = c.startProcessor()
	c.script(wire.CodeStreamTooNew, "set ada b")
	stop()

	startNextRelease()
	c.script(wire.CodeNotUnique, "set ada b")
	c.script("", "set ada a")
}

// An attacker with write access to the topic can change a record's key and subject, but the signature then fails.
func TestASignatureIsOnlyForItsAddress(t *testing.T) {
	keys, err := signature.ParseKeyring(secret.GenerateText("test"))
	if err != nil {
		t.Fatal(err)
	}

	c := newClassEnv(t)
	c.startProcessor(func(cfg *Config) { cfg.Principals, cfg.Logger = keys, quiet })
	signer := signature.Signer{
		Keys: keys,
		As:   principal.Principal{Kind: principal.User, ID: "eve", Tenant: "evil", Roles: []string{"admin"}},
	}
	for _, s := range []struct {
		signed, sent string
		accepted     bool
	}{
		{"evil/tally/n", "evil/tally/n", true},
		{"evil/tally/n", "acme/tally/n", false},
		{"evil/pupil/n", "evil/tally/n", false},
		{"acme/tally/n", "acme/tally/n", false},
	} {
		cmd, data := commandFor(s.signed, transport.NewCommandID(), &schoolv1.DrawNumber{})
		if err := signer.Sign(&cmd, record.Protobuf, data); err != nil && !s.accepted {
			continue
		}

		moved, _ := commandFor(s.sent, "", &schoolv1.DrawNumber{})
		cmd.Tenant = moved.Tenant
		cmd.Aggregate = moved.Aggregate
		if o, err := c.pub.Do(c.context(30*time.Second), cmd, cmd.Aggregate, record.Protobuf, data); err != nil ||
			(o.Kind == event.Accepted) != s.accepted {
			t.Errorf("%+v: %+v, %v", s, o, err)
		}
	}
}
