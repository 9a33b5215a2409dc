package reactors_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) {
	testmode.SetParallelism(4)
	goleak.VerifyTestMain(m)
}

var when = time.Date(1997, 1, 12, 0, 0, 0, 0, time.UTC)

func paid(order, customer string) logtest.Command {
	return logtest.Command{
		Stream: order,
		At:     when,
		Events: []proto.Message{
			&orderv1.OrderPaid{
				Customer: customer,
				Units:    3,
				Total:    &typev1.Money{Amount: "11.77", Currency: "USD"},
				PaidAt:   timestamppb.New(when),
			},
		},
	}
}

// paidOrders returns the events that place and pay the orders with numbers in [from, to).
func paidOrders(from, to int) (out []logtest.Command) {
	for i := from; i < to; i++ {
		out = append(out, logtest.One(fmt.Sprintf("o-%d", i), &orderv1.OrderPlaced{Customer: "c"}),
			paid(fmt.Sprintf("o-%d", i), fmt.Sprintf("c-%d", i%7)))
	}

	return out
}

func config(t *testing.T, log *logtest.Log) reactors.Config {
	t.Helper()
	cfg := reactors.Config{
		Name:    purchases.Reactor.Name,
		Wants:   map[string][]string{"order": {"order.v1.OrderPaid"}},
		Targets: []string{"customer"},
		React: reactors.ReactionOf(purchases.Reactor, map[string]*aggregates.Type{
			"customer.v1.RecordPurchase": {Name: "customer"},
		}),
		Client:                 log.Client(),
		Admin:                  log.Admin,
		Aggregates:             logtest.Types(t, "order", "customer"),
		Instance:               "a",
		DeadLetterPollInterval: 5 * time.Millisecond,
		RetryMin:               5 * time.Millisecond,
		RetryMax:               20 * time.Millisecond,
		Logger:                 slog.New(slog.DiscardHandler),
	}
	return cfg // each test sets where to start
}

func start(t *testing.T, cfg reactors.Config) (*reactors.Reactor, func()) {
	t.Helper()
	r, err := reactors.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	var once sync.Once
	stop := func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("Run: %v", err)
			}
		})
	}
	t.Cleanup(stop)
	return r, stop
}

// seekTo moves a reactor whose group has no members.
func seekTo(t *testing.T, cfg reactors.Config, to seek.Target) operator.SeekPlan {
	t.Helper()
	r, err := reactors.New(cfg)
	require.NoError(t, err)
	plan, err := r.Seek(t.Context(), seek.Request{To: to, Execute: true})
	require.NoError(t, err)
	return plan
}

// requireWaitsForASeek runs a reactor until it reports that it has no position.
func requireWaitsForASeek(t *testing.T, cfg reactors.Config) {
	t.Helper()
	r, stop := start(t, cfg)
	defer stop()
	awaitReason(t, r, "cqrsflow consumer seek "+cfg.Name+" --to")
	require.False(t, r.Status().Joined, "a reactor without a position must not join its group")
}

// commands reads the committed commands to customers. It does not wait for open transactions.
func commands(t *testing.T, log *logtest.Log) []*kgo.Record {
	t.Helper()
	client, err := kgo.NewClient(log.Client()...)
	require.NoError(t, err)
	defer client.Close()

	topic := topology.TopicsOf("", "customer").Commands
	ends, err := kafkaclient.Complete(kadm.NewClient(client).ListCommittedOffsets(t.Context(), topic))
	require.NoError(t, err)
	return readCommitted(t, client, ends[topic])
}

// readCommitted returns the committed records of a topic up to the given offsets, partition by partition.
func readCommitted(t *testing.T, client *kgo.Client, ends map[int32]kadm.ListedOffset) (records []*kgo.Record) {
	t.Helper()
	for _, partition := range slices.Sorted(maps.Keys(ends)) {
		end := ends[partition]
		span := partitionlog.Span{Topic: end.Topic, Partition: partition, To: end.Offset}
		err := partitionlog.Read(t.Context(), client, span, nil, func(rec *kgo.Record) error {
			records = append(records, kafkaclient.CloneRecord(rec))
			return nil
		})
		require.NoError(t, err)
	}

	return records
}

// countByID returns how often each command ID occurs.
func countByID(recs []*kgo.Record) map[string]int {
	out := map[string]int{}
	for _, r := range recs {
		c, _, _ := record.ParseCommand(r, "customer", false, nil)
		out[c.ID]++
	}

	return out
}

func TestAPaidOrderIsRecordedWithItsCustomer(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order", "customer")
	events := log.Append(t, "order", logtest.One("o-1", &orderv1.OrderPlaced{Customer: "c-9"}), paid("o-1", "c-9"))
	log.AppendExternal(t, "order", "o-1")
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "the command is sent", func() bool { return r.Status().Commands == 1 })
	poll.Until(t, "the foreign record was seen", func() bool { return r.Status().Foreign == 1 })
	if ok, why := r.Ready(); !ok {
		t.Errorf("not ready: %s", why)
	}

	stop()
	recs := commands(t, log)
	if len(recs) != 1 {
		t.Fatalf("%d commands, want 1", len(recs))
	}

	got, content, err := record.ParseCommand(recs[0], "customer", false, nil)
	if err != nil {
		t.Fatal(err)
	}

	want := wire.Command{
		ID:          causation.ReactionID("purchases", &events[1], "customer.v1.RecordPurchase"),
		Type:        "customer.v1.RecordPurchase",
		Aggregate:   "customer",
		Stream:      "c-9",
		Time:        when,
		CausationID: "o-1/2",
		Reactions:   1,
		Origin:      "order/o-1/2",
		After:       events[1].RecordedTime,
		Cause: wire.Cause{
			Count:   1,
			Reactor: "purchases",
			Event:   event.Position{Aggregate: "order", Partition: events[1].Partition, Offset: events[1].Offset},
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	if want := topology.PartitionOf("c-9", int32(4)); recs[0].Partition != want {
		t.Errorf("partition %d, want %d", recs[0].Partition, want)
	}

	var body customerv1.RecordPurchase
	if err := proto.Unmarshal(recs[0].Value, &body); err != nil || content != record.Protobuf {
		t.Fatal(content, err)
	}

	if diff := cmp.Diff(&customerv1.RecordPurchase{
		Order:       "o-1",
		Total:       &typev1.Money{Amount: "11.77", Currency: "USD"},
		Units:       3,
		PurchasedAt: timestamppb.New(when),
	}, &body, protocmp.Transform()); diff != "" {
		t.Errorf("mismatch (-want +got):\n%s", diff)
	}

	if !recs[0].Attrs.IsTransactional() {
		t.Error("the command was not produced in a transaction")
	}

	// After a restart, nothing is repeated, and BeginAt is no longer needed.
	cfg.BeginAt = ""
	r, stop = start(t, cfg)
	second := paid("o-2", "c-9")
	second.Outcome = "pay-o-2"
	log.Append(t, "order", second)
	poll.Until(t, "the next command is sent", func() bool { return r.Status().Commands == 1 })
	stop()
	recs = commands(t, log)
	if len(recs) != 2 {
		t.Fatalf("%d commands, want 2", len(recs))
	}

	// Without a correlation ID, the ID of the first command is used.
	if got, _, err = record.ParseCommand(recs[1], "customer", false, nil); err != nil ||
		got.CorrelationID != "pay-o-2" {
		t.Errorf("the correlation ID is %q, %v", got.CorrelationID, err)
	}
}

// A reactor that has a key signs its commands, so that readers can verify the sender.
func TestReactionsAreSigned(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", logtest.One("o-1", &orderv1.OrderPlaced{Customer: "c-9"}), paid("o-1", "c-9"))
	keys, err := signature.ParseKeyring(secret.GenerateText("a"))
	if err != nil {
		t.Fatal(err)
	}

	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Sign = (&signature.Signer{
		Keys: keys,
		As:   principal.Principal{Kind: principal.Service, ID: reactors.ServiceName},
	}).Sign
	r, stop := start(t, cfg)
	poll.Until(t, "the command is sent", func() bool { return r.Status().Commands == 1 })
	stop()
	recs := commands(t, log)
	if len(recs) != 1 {
		t.Fatalf("%d commands, want 1", len(recs))
	}

	c, content, err := record.ParseCommand(recs[0], "customer", false, nil)
	if err != nil {
		t.Fatal(err)
	}

	m := signature.MessageOf(recs[0].Topic, &c, content, recs[0].Value)
	if who, err := keys.Verify([]byte(c.Auth), &m, recs[0].Timestamp); err != nil || who.String() != "service:react" {
		t.Errorf("Verify returned %s, %v, want service:react", who, err)
	}
}

func TestCommandIDsNeverChange(t *testing.T) {
	e := event.Envelope{Aggregate: "order", Stream: "cdnow-1", Version: 2, RecordedTime: time.UnixMicro(5)}
	assert.Equal(t, "once:a8c43971-548d-56bf-b4fb-c3ff2a310a05", causation.ReactionID("purchases", &e, "a.v1.B"))
}

func TestReactorWithoutAStartingPointWaitsForASeek(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", paidOrders(0, 5)...)
	cfg := config(t, log)
	requireWaitsForASeek(t, cfg)

	plan := seekTo(t, cfg, seek.Target{Name: seek.End})
	require.EqualValues(t, 5, plan.Skips, "the skipped events")
	r, stop := start(t, cfg)
	poll.Until(t, "the reactor is ready", func() bool { ok, _ := r.Ready(); return ok })
	log.Append(t, "order", paid("o-new", "c-1"))
	poll.Until(t, "the new event is reacted to", func() bool { return r.Status().Commands >= 1 })
	stop()
	if n := len(commands(t, log)); n != 1 {
		t.Errorf("got %d commands, want 1, because earlier events must be skipped", n)
	}
}

func TestSeekToATime(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidOrders(0, 3)...)
	cfg := config(t, log)

	// As after a restore, the broker's timestamps of all events are later than their recorded times.
	since := time.Now().Add(-time.Minute)
	later := paid("o-later", "c-1")
	later.Recorded = since
	log.Append(t, "order", later)
	seekTo(t, cfg, seek.Target{Time: since})

	r, stop := start(t, cfg)
	poll.Until(t, "the later event is reacted to", func() bool { return r.Status().Commands >= 1 })
	stop()
	if n := len(commands(t, log)); n != 1 {
		t.Errorf("got %d commands, want 1, because earlier events must be skipped", n)
	}
}

func TestOverlappingSeeksLeaveNoRepeatedEventUnmarked(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")

	// One seek has written the last record, but another one has committed the last offset.
	seekTo(t, cfg, seek.Target{Name: seek.End})
	admin := kadm.NewClient(log.Admin)
	group := reactors.Effects{Config: cfg}.Describe().Group(cfg.Prefix)
	committed, err := admin.FetchOffsets(t.Context(), group)
	require.NoError(t, err)
	var starts kadm.Offsets
	committed.Each(func(o kadm.OffsetResponse) { starts.AddOffset(o.Topic, o.Partition, 0, -1) })
	require.NoError(t, admin.CommitAllOffsets(t.Context(), group, starts))

	containsEvent := func(r consumerinfo.ReplayRange) bool { return r.Contains(event.Position{Aggregate: "order"}) }
	assert.True(t, slices.ContainsFunc(pendingAtStart(t, log, cfg).Replays, containsEvent), "the mark in a backup")

	r, stop := start(t, cfg)
	poll.Until(t, "the event is reacted to again", func() bool { return r.Status().Commands >= 1 })
	stop()
	sent := commands(t, log)
	require.Len(t, sent, 2)
	repeated, _, err := record.ParseCommand(sent[1], "customer", false, nil)
	require.NoError(t, err)
	assert.True(t, repeated.ReadAgain, "the mark of the command")
}

func TestTwoMembersSendEachCommandOnce(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 8, "order", "customer")
	cfg := config(t, log)
	cfg.BeginAt, cfg.BatchRecords = consumers.Start, 5
	first, _ := start(t, cfg)
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := range 20 {
			log.Append(t, "order", paidOrders(i*10, i*10+10)...)
		}
	}()
	poll.Until(t, "the first works", func() bool { return first.Status().Commands > 20 })
	cfg.Instance = "b"
	second, stopSecond := start(t, cfg)
	poll.Until(t, "the second works", func() bool {
		return second.Status().Commands > 0 || first.Status().Commands == 200
	})
	stopSecond()
	<-written
	poll.Until(t, "all is done", func() bool { return len(countByID(commands(t, log))) == 200 })
	for id, n := range countByID(commands(t, log)) {
		if n != 1 {
			t.Errorf("command %s was sent %d times", id, n)
		}
	}
}

func TestAFailedRecordAbortsTheBatch(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	var failed atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		p := req.(*kmsg.ProduceRequest)
		if len(p.Topics) != 1 || failed.Load() > 0 {
			return nil, nil, false
		}

		resp := p.ResponseKind().(*kmsg.ProduceResponse)
		hit := false
		for _, topic := range p.Topics {
			rt := kmsg.NewProduceResponseTopic()
			rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
			for _, part := range topic.Partitions {
				rp := kmsg.NewProduceResponseTopicPartition()
				rp.Partition = part.Partition
				rp.ErrorCode = kerr.InvalidRecord.Code
				rt.Partitions = append(rt.Partitions, rp)
				hit = true
			}

			resp.Topics = append(resp.Topics, rt)
		}

		if !hit || p.TransactionID == nil || !strings.Contains(*p.TransactionID, "purchases") {
			return nil, nil, false
		}

		failed.Add(1)
		return resp, nil, true
	})
	log.Append(t, "order", paidOrders(0, 30)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "all is done", func() bool { return r.Status().Commands >= 30 })
	stop()
	if failed.Load() == 0 {
		t.Fatal("no produce request failed, so the test proves nothing")
	}

	got := countByID(commands(t, log))
	if len(got) != 30 {
		t.Errorf("%d commands, want 30", len(got))
	}

	for id, n := range got {
		if n != 1 {
			t.Errorf("command %s was sent %d times", id, n)
		}
	}
}

func TestUnknownTransactionOutcomeStartsANewSession(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	var failed atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		log.Cluster.KeepControl()
		end := req.(*kmsg.EndTxnRequest)
		if !strings.Contains(end.TransactionalID, "purchases") || failed.Add(1) > 2 {
			return nil, nil, false
		}

		resp := end.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = kerr.InvalidProducerEpoch.Code
		return resp, nil, true
	})
	log.Append(t, "order", paidOrders(0, 30)...)
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, stop := start(t, cfg)
	poll.Until(t, "all is done", func() bool { return len(countByID(commands(t, log))) == 30 })
	poll.Until(t, "it has recovered", func() bool { ok, _ := r.Ready(); return ok && r.Status().Failing.IsZero() })
	stop()
	if failed.Load() < 2 {
		t.Fatal("too few EndTxn requests failed, so the test proves nothing")
	}

	for id, n := range countByID(commands(t, log)) {
		if n != 1 {
			t.Errorf("command %s is committed %d times", id, n)
		}
	}
}

// A loop of reactors that trigger each other ends with a dead letter that names the loop.
func TestLoopsEnd(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	last := paid("o-1", "c-1")
	over := paid("o-2", "c-2")
	last.Reactions, over.Reactions = 2, 3
	log.Append(t, "order", last, over)
	cfg := config(t, log)
	cfg.BeginAt, cfg.MaxReactions = consumers.Start, 3
	r, _ := start(t, cfg)
	poll.Until(t, "one has reacted and one is dead-lettered", func() bool {
		s := r.Status()
		return s.Commands == 1 && s.DeadLetteredEvents == 1
	})
	c, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil)
	require.NoError(t, err)
	assert.EqualValues(t, "c-1", c.Stream)
	assert.EqualValues(t, 3, c.Reactions)

	p := listDeadLetters(t, r)
	require.Len(t, p, 1)
	assert.EqualValues(t, "o-2", p[0].Stream)
	assert.Contains(t, p[0].Error, "in a loop")
}

// Events that the reactor does not want are acknowledged without a transaction. A command contains the time at which
// its cause was recorded.
func TestUnwantedEventsNeedNoTransaction(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, _ := start(t, cfg)
	var last event.Envelope
	for i := range 20 {
		last = log.Append(t, "order", logtest.One(fmt.Sprint("o-", i), &orderv1.OrderPlaced{}))[0]
	}

	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	poll.Until(t, "they are acknowledged", func() bool {
		offsets, _ := kadm.NewClient(cl).FetchOffsets(t.Context(), "cqrsflow.purchases.v1")
		o, _ := offsets.Lookup(topology.TopicsOf("", "order").Events, 0)
		return o.At > last.Offset
	})
	if n := r.Status().Transactions; n != 0 {
		t.Errorf("got %d transactions, want none", n)
	}

	cause := log.Append(t, "order", paid("o-1", "ada"))[0]
	poll.Until(t, "it reacts", func() bool { return r.Status().Commands == 1 })
	if c, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil); err != nil ||
		!c.After.Equal(cause.RecordedTime) {
		t.Errorf("the command is to be recorded after %v, its cause was recorded %v; %v",
			c.After, cause.RecordedTime, err)
	}
}

func TestHasSkippedOnlyUnwantedEvents(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order", "customer")
	topic := topology.TopicsOf("", "order").Events
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, _ := start(t, cfg)
	skip := func(stream string) int64 {
		offset := log.Append(t, "order", logtest.One(stream, &orderv1.OrderPlaced{}))[0].Offset
		poll.Until(t, "the event is skipped", func() bool { return r.HasSkipped(topic, 0, offset, offset+1) })
		return offset
	}

	first := skip("o-1")
	second := skip("o-2")
	assert.True(t, r.HasSkipped(topic, 0, first, second+1), "the events of two polls")
	assert.False(t, r.HasSkipped(topic, 0, first, second+100), "records that do not exist yet")
	assert.False(t, r.HasSkipped(topic, 1, first, second+1), "a partition that is not assigned")

	wanted := log.Append(t, "order", paid("o-1", "ada"))[0].Offset
	poll.Until(t, "it reacts", func() bool { return r.Status().Commands == 1 })
	third := skip("o-3")
	assert.False(t, r.HasSkipped(topic, 0, wanted, third+1), "an event that has caused a command")
}
