package replay_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

// recordWriter writes records to partition 0 that an earlier version of the processor could have written.
type recordWriter struct {
	*fixture
	cl       *kgo.Client
	enc      record.Encoder
	commands int64
	versions map[event.StreamID]event.Version
	// omitEvents leaves the events out, as if their commit marker had not arrived yet.
	omitEvents bool
	// defaults are recorded in the outcomes.
	defaults wire.DefaultVariants
}

var recordedTime = time.Date(1997, 1, 1, 8, 0, 0, 0, time.UTC)

func (f *fixture) newRecordWriter() *recordWriter {
	f.t.Helper()
	cl, err := kgo.NewClient(
		append(f.kafka, kgo.TransactionalID("by-hand"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		f.t.Fatal(err)
	}

	f.t.Cleanup(cl.Close)
	return &recordWriter{fixture: f, cl: cl, versions: map[event.StreamID]event.Version{}, defaults: "order=v1"}
}

// writeDecision writes a command, its events and its outcome. It must be called within a transaction.
func (w *recordWriter) writeDecision(
	stream event.StreamID,
	command proto.Message,
	variant string,
	offset int64,
	events ...proto.Message,
) {
	w.t.Helper()
	body := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		if err != nil {
			w.t.Fatal(err)
		}

		return append([]byte{}, b...)
	}
	name := func(m proto.Message) string { return string(m.ProtoReflect().Descriptor().FullName()) }
	id := fmt.Sprint("c-", w.commands)
	records := []*kgo.Record{w.enc.Command(&wire.Command{ID: id, Type: name(command), Stream: stream},
		topics.Commands, 0, record.Protobuf, body(command))}
	w.commands++
	o := wire.Outcome{
		Aggregate:     order.Name,
		Stream:        stream,
		CommandID:     id,
		Kind:          event.Accepted,
		RecordedTime:  recordedTime,
		CommandOffset: offset,
		Variant:       variant,

		DefaultVariants: w.defaults,
	}
	for i, e := range events {
		w.versions[stream]++
		env := event.Envelope{
			Aggregate:     order.Name,
			Stream:        stream,
			Version:       w.versions[stream],
			Type:          name(e),
			Time:          recordedTime,
			RecordedTime:  recordedTime,
			CausationID:   id,
			CommandOffset: offset,
			LastOfCommand: i == len(events)-1,
			ContentType:   record.Protobuf,
			Data:          body(e),
			Variant:       variant,
		}
		if !w.omitEvents {
			records = append(records, w.enc.Event(&env, topics.Events))
		}

		o.Events = append(o.Events, event.Ref{Type: env.Type, Version: env.Version})
	}

	o.Version = w.versions[stream]
	records = append(records, w.enc.Outcome(&o, topics.Outcomes))
	if err := w.cl.ProduceSync(w.context(), records...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// inTransaction runs f in a transaction.
func (w *recordWriter) inTransaction(commit kgo.TransactionEndTry, f func()) {
	w.t.Helper()
	if err := w.cl.BeginTransaction(); err != nil {
		w.t.Fatal(err)
	}

	f()
	if err := w.cl.EndTransaction(w.context(), commit); err != nil {
		w.t.Fatal(err)
	}
}

// firstEvent returns the first event that d decides for a command.
func firstEvent(t *testing.T, d decide, c proto.Message, s *orderv1.OrderState) proto.Message {
	t.Helper()
	events, err := d(decidertest.Command{CommandInfo: decider.CommandInfo{Stream: "o", Time: recordedTime}, Body: c}, s)
	if err != nil {
		t.Fatal(err)
	}

	return events[0]
}

// commitDecision writes a decided command in a separate transaction. The marker of each transaction takes an offset, so
// the offsets of commands increase by two.
func (w *recordWriter) commitDecision(
	stream event.StreamID,
	command proto.Message,
	variant string,
	events ...proto.Message,
) {
	w.t.Helper()
	w.inTransaction(kgo.TryCommit, func() { w.writeDecision(stream, command, variant, 2*w.commands, events...) })
}

// The control is only checked against decisions that it made itself, not against those of an experiment's variant.
// Events of old types count as their current ones.
func TestControlIsCheckedAgainstItsDecisions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, nil)
	w := f.newRecordWriter()
	paidAs := func(d decide, stream event.StreamID, variant string) {
		placed := firstEvent(t, decideDefault, place("11.77"), &orderv1.OrderState{})
		w.commitDecision(stream, place("11.77"), "", placed)
		w.commitDecision(stream, &orderv1.PayOrder{}, variant,
			firstEvent(t, d, &orderv1.PayOrder{}, order.Aggregate.Evolve(&orderv1.OrderState{}, placed)))
	}
	paidAs(decideDefault, "o-1", "")
	paidAs(withShipping, "o-2", "shipping=v2")
	paidAs(decideDefault, "o-3", "shipping=v1")
	w.commitDecision("o-1", &orderv1.AnnotateOrder{Text: "ring twice"}, "", &orderv1.OrderAnnotated{
		Text:        "ring twice",
		AnnotatedAt: timestamppb.New(recordedTime),
	})
	r := f.run(typ)
	assert.Equal(t, int64(7), r.Commands)
	assert.Equal(t, int64(3), r.Differ)
	assert.True(t, r.Deterministic)
	assert.Equal(t, int64(6), r.Determinism.Checked)

	if r := f.run(typ, func(c *replay.Config) {
		c.Control, c.Candidate = "v2", "v1"
	}); !r.Deterministic || r.Determinism.Checked != 1 {
		t.Errorf("of v2: %+v", r.Determinism)
	}

	// Aborted and open transactions are ignored.
	w.inTransaction(kgo.TryAbort, func() { w.writeDecision("o-4", place("1.00"), "", 2*w.commands) })
	if err := w.cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}

	w.writeDecision("o-5", place("1.00"), "", 2*w.commands)
	if r := f.run(typ); r.Commands != 7 || !r.Deterministic {
		t.Errorf("%d commands, %+v", r.Commands, r.Skipped)
	}

	if err := w.cl.EndTransaction(w.context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
}

// An outcome can become visible before its events. The comparison ends there, and does not report a difference.
func TestATransactionThatIsBeingCommitted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	w := f.newRecordWriter()
	w.commitDecision("o-1", place("1.00"), "", firstEvent(t, decideDefault, place("1.00"), &orderv1.OrderState{}))
	w.omitEvents = true
	w.commitDecision("o-2", place("1.00"), "", firstEvent(t, decideDefault, place("1.00"), &orderv1.OrderState{}))
	r := f.run(orders(t, nil))
	assert.Equal(t, int64(1), r.Commands)
	assert.Empty(t, r.Skipped)
	assert.True(t, r.Deterministic)
}

// In a replay, Decide gets the same command as live, including the signed principal and times to the microsecond.
func TestReplayPassesTheOriginalCommand(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	keys, err := signature.ParseKeyring(secret.GenerateText("a"))
	if err != nil {
		t.Fatal(err)
	}

	f.signer = &signature.Signer{Keys: keys, As: principal.Principal{Kind: principal.User, ID: "ann"}}
	var mu sync.Mutex
	got := map[string]wire.Command{}
	replayed := false
	typ := ordersWithDefault(t, decideDefault)
	decideUsually := typ.Funcs.Variants[0].Decide
	typ.Funcs.Variants[0].Decide = func(c wire.Command, body, state any) ([]any, error) {
		mu.Lock()
		defer mu.Unlock()
		if !replayed {
			got[c.ID] = c
		} else if diff := cmp.Diff(got[c.ID], c); diff != "" {
			t.Errorf("%s (-live +replay):\n%s", c.ID, diff)
		}

		return decideUsually(c, body, state)
	}
	f.serve(typ, func(f liveSystem) {
		for i := range 5 {
			id := event.StreamID(fmt.Sprint("o-", i))
			body, err := proto.Marshal(place("11.77"))
			if err != nil {
				t.Fatal(err)
			}

			for _, c := range []wire.Command{
				{
					ID:              string(id) + "-1",
					Stream:          id,
					Type:            "order.v1.PlaceOrder",
					ExpectedVersion: new(event.Version(0)),
					Time:            recordedTime.Add(123456789),
					CorrelationID:   "b",
					TraceParent:     "c",
				},
				{ID: string(id) + "-2", Stream: id, Type: "order.v1.PayOrder", ReturnState: true, CausationID: "a"},
				{ID: string(id) + "-3", Stream: id, Type: "order.v1.PayOrder"},
			} {
				if _, err := f.pub.Do(f.context(), c, order.Name, record.Protobuf, body); err != nil {
					t.Fatal(err)
				}

				body = nil
			}
		}
	})
	mu.Lock()
	replayed = true
	mu.Unlock()
	if len(got) != 15 || got["o-0-1"].Principal != "user:ann" {
		t.Fatalf("%d decided live", len(got))
	}

	if r := f.run(typ, func(c *replay.Config) {
		c.Candidate = "v1"
	}); r.Commands != 15 || r.Differ != 0 || !r.Deterministic {
		t.Errorf("got the report %+v, want 15 deterministic commands without differences", r)
	}
}

// If the commands topic was lost and recreated, the offsets of commands are ambiguous, so the comparison fails.
func TestRecreatedCommandsTopicFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	w := f.newRecordWriter()
	w.inTransaction(kgo.TryCommit, func() {
		w.writeDecision("o-1", place("1.00"), "", 9, firstEvent(t, decideDefault, place("1.00"), &orderv1.OrderState{}))
	})
	w.inTransaction(kgo.TryCommit, func() {
		w.writeDecision("o-2", place("1.00"), "", 2, firstEvent(t, decideDefault, place("1.00"), &orderv1.OrderState{}))
	})
	w.inTransaction(kgo.TryCommit, func() { w.writeDecision("o-3", place("1.00"), "", 10) })
	_, err := replay.Run(f.context(), f.config(orders(t, nil)))
	if !errors.Is(err, event.ErrCorrupt) || !strings.Contains(err.Error(), "was lost and recreated") {
		t.Errorf("got %v, want ErrCorrupt for a recreated topic", err)
	}
}

// After a loss of commands and a recovery, the commands decided since are compared, on states that include the
// earlier events. The report mentions the loss.
func TestAcceptedLossOfCommands(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	w := f.newRecordWriter()
	placed := firstEvent(t, decideDefault, place("1.00"), &orderv1.OrderState{})
	w.inTransaction(kgo.TryCommit, func() { w.writeDecision("o-1", place("1.00"), "", 9, placed) })
	w.inTransaction(kgo.TryCommit, func() { w.writeDecision("o-2", place("1.00"), "", 2, placed) })
	w.inTransaction(kgo.TryCommit, func() {
		w.writeDecision("o-1", &orderv1.PayOrder{}, "", 4,
			firstEvent(t, decideDefault, &orderv1.PayOrder{}, order.Aggregate.Evolve(&orderv1.OrderState{}, placed)))
	})
	f.writeRecovery(`{"format":1,"generation":5,"lost":{"cqrsflow.order.commands":5},"commands":{"next":2,"events":2,"outcomes":2}}`)
	r := f.run(orders(t, nil))
	assert.Equal(t, int64(2), r.Commands)
	assert.True(t, r.Deterministic)
	assert.Equal(t, int64(2), r.Determinism.Checked)
	assert.Equal(t, int64(1), r.Range.Lost)
	assert.Equal(t, int64(1), r.Range.Expired)
	assert.Equal(t, int64(1), r.Differ)

	var text strings.Builder
	if err := r.Table(&text); err != nil ||
		!strings.Contains(text.String(), "1 of the expired commands were lost with their topic") {
		t.Errorf("%v\n%s", err, &text)
	}
}

// writeRecovery records a recovery of partition 0.
func (f *fixture) writeRecovery(recovery string) {
	f.t.Helper()
	cl, err := kgo.NewClient(f.kafka...)
	if err != nil {
		f.t.Fatal(err)
	}
	defer cl.Close()
	topic := topology.RecoveriesTopic("")
	if _, err := kadm.NewClient(cl).CreateTopic(f.context(), 1, 1, nil, topic); err != nil {
		f.t.Fatal(err)
	}

	if err := cl.ProduceSync(f.context(), &kgo.Record{
		Topic: topic,
		Key:   []byte("order/0"),
		Value: []byte(recovery),
	}).FirstErr(); err != nil {
		f.t.Fatal(err)
	}
}

// On the live state, a version that rejects orders differs only where it rejects them. With Diverge, it also differs
// in everything that follows.
func TestDiverge(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	typ := orders(t, map[string]decide{
		"closed": func(c decidertest.Command, s *orderv1.OrderState) ([]proto.Message, error) {
			if _, ok := c.Body.(*orderv1.PlaceOrder); ok && c.Stream != "o-0" {
				return nil, event.Reject("closed", "we are closed")
			}
			if int(c.Version) == 0 && s.GetStatus() != 0 {
				panic("the version is not that of the state")
			}

			return decideDefault(c, s)
		},
	})
	f.writeHistory(typ, 20)
	codes := func(r *replay.Report) (out []string) {
		for _, d := range r.Differences {
			out = append(out, fmt.Sprint(d.Control, "/", d.Candidate, " ", d.Count))
		}

		slices.Sort(out)
		return out
	}
	r := f.run(typ, candidateOf("closed"))
	if got := codes(r); !slices.Equal(got, []string{"order.v1.OrderPlaced/closed 19"}) {
		t.Errorf("live: %q", got)
	}

	for _, bytes := range []int64{0, 1} {
		r = f.run(typ, candidateOf("closed"), func(c *replay.Config) {
			c.Diverge = true
			replay.StateBytesForTest(c, bytes)
		})
		want := []string{
			"order.v1.OrderPaid/order_not_found 19",
			"order.v1.OrderPlaced/closed 19",
			"order_already_paid/order_not_found 19",
		}
		assert.Equal(t, want, codes(r))
		assert.Equal(t, "diverge", r.Mode)
		assert.True(t, r.Deterministic)
	}
}
