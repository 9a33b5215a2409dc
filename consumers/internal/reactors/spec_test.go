package reactors_test

import (
	"iter"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// An event causes the commands of all reactions for its type, in their order.
func TestSpec(t *testing.T) {
	s := reactor.Spec{Name: "s", On: []reactor.Handler{
		reactor.Handle(func(e *event.Recorded, paid *orderv1.OrderPaid) (event.StreamID, *customerv1.RecordPurchase) {
			return event.StreamID(paid.GetCustomer()), &customerv1.RecordPurchase{Order: string(e.Stream)}
		}),
		reactor.OnEach(func(
			e *event.Recorded,
			paid *orderv1.OrderPaid,
		) iter.Seq2[event.StreamID, *orderv1.AnnotateOrder] {
			return func(yield func(event.StreamID, *orderv1.AnnotateOrder) bool) {
				for range paid.GetUnits() {
					if !yield(e.Stream, &orderv1.AnnotateOrder{}) {
						return
					}
				}
			}
		}),
	}}
	react := reactors.ReactionOf(s, map[string]*aggregates.Type{
		"customer.v1.RecordPurchase": {Name: "customer"},
		"order.v1.AnnotateOrder":     {Name: "order"},
	})
	for name, tc := range map[string]struct {
		body any
		want []string
	}{
		"all": {
			&orderv1.OrderPaid{Customer: "ada", Units: 2},
			[]string{
				"customer/ada customer.v1.RecordPurchase 5",
				"order/o-1 order.v1.AnnotateOrder 0",
				"order/o-1 order.v1.AnnotateOrder 0",
			},
		},
		"no stream": { // The command must not vanish. It makes the event a dead job.
			&orderv1.OrderPaid{Units: 1},
			[]string{"customer/ customer.v1.RecordPurchase 5", "order/o-1 order.v1.AnnotateOrder 0"},
		},
		"other events": {&orderv1.OrderShipped{}, nil},
	} {
		commands, err := react(&event.Recorded{Envelope: event.Envelope{Stream: "o-1"}, Body: tc.body})
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, c := range commands {
			if c.ContentType != "application/protobuf" || c.Data == nil {
				t.Errorf("%s: got %+v, want a Protobuf body", name, c)
			}

			got = append(got, c.To.Aggregate+"/"+string(c.To.Stream)+" "+c.Type+" "+string(rune('0'+len(c.Data))))
		}

		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// The processor refuses unknown fields, which a reaction can copy with a message of its event.
func TestACommandOmitsUnknownFields(t *testing.T) {
	copying := func(*event.Recorded, *orderv1.OrderPaid) (event.StreamID, *customerv1.RecordPurchase) {
		command := &customerv1.RecordPurchase{}
		command.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1))
		return "ada", command
	}
	spec := reactor.Spec{Name: "s", On: []reactor.Handler{reactor.Handle(copying)}}
	react := reactors.ReactionOf(spec, map[string]*aggregates.Type{purchaseType: {Name: "customer"}})

	commands, err := react(&event.Recorded{Body: &orderv1.OrderPaid{}})

	require.NoError(t, err)
	require.Len(t, commands, 1)
	require.Empty(t, commands[0].Data)
}

// A reactor that is new to a running system starts at BeginAt. A reactor that has run before ignores BeginAt, even if
// offsets are missing.
func TestFirst(t *testing.T) {
	t.Parallel()
	for first, want := range map[consumers.InitialPosition]int{consumers.Start: 2, consumers.End: 1} {
		log := logtest.New(t, 1, "order", "customer")
		log.Append(t, "order", paid("o-1", "c-1"))
		cfg := config(t, log)
		cfg.BeginAt = first
		r, stop := start(t, cfg)
		poll.Until(t, "it has joined", func() bool { return r.Status().Joined })
		log.Append(t, "order", paid("o-2", "c-2"))
		poll.Until(t, "it has reacted", func() bool { return len(commands(t, log)) >= want })
		stop()
		if n := len(commands(t, log)); n != want {
			t.Errorf("from the %s: %d commands, want %d", first, n, want)
		}
	}

	requireIgnoresFirst := func(log *logtest.Log) {
		t.Helper()
		cfg := config(t, log)
		cfg.BeginAt = consumers.End
		requireWaitsForASeek(t, cfg)
	}
	log := logtest.New(t, 2, "order", "customer")
	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "cqrsflow.order.events", Partition: 1, At: 0, LeaderEpoch: -1})
	if err := kadm.NewClient(cl).CommitAllOffsets(t.Context(), "cqrsflow.purchases.v1", offsets); err != nil {
		t.Fatal(err)
	}

	requireIgnoresFirst(log) // with one offset of two
	log = logtest.New(t, 2, "order", "customer")
	recoverLog(t, log, orderEvents)
	requireIgnoresFirst(log)
}

// The next version of a reactor also reacts to events of another aggregate. It starts there even while a member of
// the old version is still in the group, as in a rolling update.
func TestAnotherAggregate(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	before := config(t, log)
	before.BeginAt = consumers.Start
	r, _ := start(t, before)
	poll.Until(t, "the old version has reacted", func() bool {
		return len(commands(t, log)) == 1 && r.Status().Joined
	})

	log.Append(t, "customer", logtest.One("c-1", &customerv1.PurchaseRecorded{Order: "o-1"}))
	next := before
	next.Instance, next.BeginAt = "b", consumers.End
	next.Aggregates = logtest.Types(t, "order", "customer")
	next.Wants = map[string][]string{"order": before.Wants["order"], "customer": {"customer.v1.PurchaseRecorded"}}
	received := make(chan event.StreamID, 10)
	next.React = func(e *event.Recorded) ([]reactors.Command, error) {
		received <- e.Stream
		return nil, nil
	}
	r, _ = start(t, next)
	poll.Until(t, "it has the other partition", func() bool { ok, _ := r.Ready(); return ok })
	log.Append(t, "customer", logtest.One("c-2", &customerv1.PurchaseRecorded{Order: "o-2"}))
	if first := <-received; first != "c-2" {
		t.Errorf("the first event is of %s, want c-2, because earlier events must be skipped", first)
	}
}

// The reactor does not skip events of unknown types, because its next version may react to them.
func TestUnknownTypeIsNotSkipped(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", logtest.Raw("o-1", "order.v9.Unheard", []byte("x")), paid("o-2", "c-2"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	awaitReason(t, r, "order.v9.Unheard")
	stop()
	if n := len(commands(t, log)); n != 0 {
		t.Errorf("got %d commands were sent, want none", n)
	}

	order := *cfg.Aggregates["order"]
	order.Events = append(slices.Clone(order.Events), "order.v9.Unheard")
	cfg.Aggregates = map[string]*aggregates.Type{"order": &order}
	cfg.BeginAt = ""
	start(t, cfg)
	poll.Until(t, "the next version continues there", func() bool { return len(commands(t, log)) == 1 })
}

// During a rolling update, the events of a new aggregate type can be recorded before its reactor has started.
func TestNewLogIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paid("o-1", "c-1"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.End
	cfg.NewLogs = []string{"order"}
	start(t, cfg)
	awaitCommand(t, log)
}
