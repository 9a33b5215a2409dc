package processor

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
	"github.com/cqrsflow/cqrsflow/topology"
)

// TestMain runs more tests at a time than there are cores, because they mostly wait for brokers, groups and retries.
// This does not apply with -short, which is meant for the race detector, where the tests mostly compute.
func TestMain(m *testing.M) {
	store.MaxPurgePause = time.Second
	testmode.SetParallelism(8)
	m.Run()
}

// The tests' aggregate is an account. Deposits are always accepted, withdrawals only if the balance suffices.

type accountCommand struct {
	Op     string `json:"op"`
	Amount int64  `json:"amount"`
	For    string `json:"for"`
}

type accountEvent struct {
	Delta int64 `json:"delta"`
}

type accountState struct {
	Balance int64 `json:"balance"`
	Events  int   `json:"events"`
}

func decideAccount(c accountCommand, s accountState) ([]accountEvent, error) {
	switch c.Op {
	case "deposit":
		return []accountEvent{{c.Amount}}, nil
	case "twice":
		return []accountEvent{{c.Amount}, {c.Amount}}, nil
	case "many":
		return make([]accountEvent, c.Amount), nil
	case "slowly":
		<-time.After(time.Duration(c.Amount) * time.Millisecond) // a long computation
		return []accountEvent{{1}}, nil
	case "nothing":
		return nil, nil
	case "panic":
		panic("out of order")
	case "unwritable":
		return []accountEvent{{unwritable}}, nil
	case "withdraw":
		if s.Balance < c.Amount {
			return nil, event.Reject("insufficient_funds", "the balance is %d", s.Balance)
		}

		return []accountEvent{{-c.Amount}}, nil
	}

	return nil, fmt.Errorf("no such operation")
}

func accountVariant(name string, decide func(accountCommand, accountState) ([]accountEvent, error)) aggregates.Variant {
	return aggregates.Variant{Name: name, Decide: func(_ wire.Command, body, state any) (out []any, err error) {
		events, err := decide(body.(accountCommand), state.(accountState))
		for _, e := range events {
			out = append(out, e)
		}

		return out, err
	}}
}

type accountCodec struct{}

func (accountCodec) DecodeCommand(typ, _ string, data []byte) (any, error) {
	op, ok := strings.CutPrefix(typ, "account.v1.")
	if !ok {
		return nil, event.ErrUnknownType
	}

	c := accountCommand{Op: op}
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrMalformed, err)
	}

	return c, nil
}

func (accountCodec) ValidateCommand(body any) []event.FieldError {
	if body.(accountCommand).Amount < 0 {
		return []event.FieldError{{Field: "amount", Message: "must not be negative"}}
	}

	return nil
}

// unwritable is the amount of an event that the codec cannot encode.
const unwritable = math.MinInt64

func (accountCodec) EncodeEvent(buf []byte, body any) (string, string, []byte, error) {
	if body == (accountEvent{unwritable}) {
		return "", "", nil, errors.New("it cannot be written")
	}

	data, err := json.Marshal(body)
	return "account.v1.Changed", record.JSON, append(buf, data...), err
}

func (accountCodec) DecodeEvent(e *event.Envelope) (any, error) {
	if e.Type != "account.v1.Changed" {
		return nil, event.ErrUnknownType
	}

	var out accountEvent
	if err := json.Unmarshal(e.Data, &out); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrUndecodable, err)
	}

	return out, nil
}

func (accountCodec) EncodeState(buf []byte, s any) ([]byte, error) {
	data, err := json.Marshal(s)
	return append(buf, data...), err
}

func (accountCodec) DecodeState(data []byte) (any, error) {
	var s accountState
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrUndecodable, err)
	}

	return s, nil
}

func (accountCodec) JSON(body any) ([]byte, error) { return json.Marshal(body) }

func accountType(more ...aggregates.Variant) *aggregates.Type {
	events := []string{"account.v1.Changed"}
	return &aggregates.Type{
		Name:     "account",
		Plural:   "accounts",
		Version:  1,
		Codec:    accountCodec{},
		Commands: []aggregates.Command{{Type: "account.v1.deposit", Name: "deposit", Public: true}},
		Events:   events,
		Appended: events,
		Funcs: aggregates.Funcs{
			Initial: func() any { return accountState{} },
			Copy:    func(v any) any { return v },
			Apply: func(state, e any) any {
				s := state.(accountState)
				return accountState{Balance: s.Balance + e.(accountEvent).Delta, Events: s.Events + 1}
			},
			Variants:   append([]aggregates.Variant{accountVariant("v1", decideAccount)}, more...),
			Attributes: func(s any) map[string]any { return map[string]any{"balance": s.(accountState).Balance} },
			Assigned: func(c any) aggregates.Members {
				if owner := c.(accountCommand).For; owner != "" {
					return aggregates.Members{"owner": {owner}}
				}

				return nil
			},
		},
	}
}

var accountTopics = topology.TopicsOf("", "account")

// testEnv is a Kafka cluster with the account's topics, and a folder for local stores. Tests that create a testEnv run
// in parallel.
type testEnv struct {
	t          testing.TB
	cluster    *kfake.Cluster
	kafka      []kgo.Opt
	partitions int32
	dir        string
	typ        *aggregates.Type

	// snapshotsOnlyWithCommands prevents separate transactions for snapshots, which depend on timing.
	snapshotsOnlyWithCommands bool
}

func newTestEnv(t testing.TB, partitions int32, opts ...kfake.Opt) *testEnv {
	t.Helper()
	if t, ok := t.(*testing.T); ok { // benchmarks run alone
		t.Parallel()
	}

	opts = append([]kfake.Opt{
		kfake.NumBrokers(1), kfake.SeedTopics(partitions, accountTopics.All()...),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}),
	}, opts...)
	cluster, err := kfake.NewCluster(opts...)
	if err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(cluster)
	t.Cleanup(cluster.Close)
	return &testEnv{
		t:       t,
		cluster: cluster,
		kafka: []kgo.Opt{
			kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics(),
			kgo.MetadataMinAge(10 * time.Millisecond),
		},
		partitions: partitions,
		dir:        t.TempDir(),
		typ:        accountType(),
	}
}

func (l *testEnv) context(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	l.t.Cleanup(cancel)
	return ctx
}

func (l *testEnv) config(change ...func(*Config)) Config {
	cfg := Config{
		Kafka:          l.kafka,
		Types:          []*aggregates.Type{l.typ},
		Dir:            l.dir,
		Workers:        1,
		Instance:       "test",
		SessionTimeout: 6 * time.Second,
		Logger:         slog.New(slog.NewTextHandler(testLog{l.t}, nil)),
	}
	for _, f := range change {
		f(&cfg)
	}

	return cfg
}

type testLog struct{ t testing.TB }

func (w testLog) Write(b []byte) (int, error) {
	w.t.Helper()
	w.t.Log(string(bytes.TrimSpace(b)))
	return len(b), nil
}

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

// startProcessor runs a processor until stop is called, which waits for Run to return.
func (l *testEnv) startProcessor(change ...func(*Config)) (p *Processor, stop func()) {
	l.t.Helper()
	p, err := NewProcessor(l.config(change...))
	if err != nil {
		l.t.Fatal(err)
	}

	l.prepare(p)

	return p, l.run(p)
}

// run is like startProcessor, but runs an existing processor.
func (l *testEnv) run(p *Processor) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := p.Run(ctx); err != nil {
			l.t.Error(err)
		}
	}()
	var once atomic.Bool
	stop = func() {
		cancel()
		<-done
		once.Store(true)
	}
	l.t.Cleanup(func() {
		if !once.Load() {
			stop()
		}
	})
	return stop
}

// publisher runs a publisher until the test ends.
func (l *testEnv) publisher(change ...func(*publisher.Config)) *publisher.KafkaTransport {
	l.t.Helper()
	cfg := publisher.Config{Kafka: l.kafka, Aggregates: []string{"account"}, Logger: quiet}
	for _, f := range change {
		f(&cfg)
	}

	p, err := publisher.New(l.context(10*time.Second), cfg)
	if err != nil {
		l.t.Fatal(err)
	}

	l.t.Cleanup(p.Close)
	return p
}

// produceFailure returns a response that fails every partition of a produce request with the given error.
func produceFailure(r *kmsg.ProduceRequest, why *kerr.Error) *kmsg.ProduceResponse {
	resp := r.ResponseKind().(*kmsg.ProduceResponse)
	for _, topic := range r.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
		for _, p := range topic.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, why.Code
			rt.Partitions = append(rt.Partitions, rp)
		}

		resp.Topics = append(resp.Topics, rt)
	}

	return resp
}

func command(stream, op string) wire.Command {
	return wire.Command{Stream: event.StreamID(stream), Type: "account.v1." + op, ReturnState: true}
}

func amount(n int) []byte { return fmt.Appendf(nil, `{"amount":%d}`, n) }

// do publishes a command and returns its outcome.
func (l *testEnv) do(p *publisher.KafkaTransport, c wire.Command, body []byte) wire.Outcome {
	l.t.Helper()
	o, err := p.Do(l.context(30*time.Second), c, "account", record.JSON, body)
	if err != nil {
		l.t.Fatal(err)
	}

	return o
}

// state returns the state in an outcome.
func state(t testing.TB, o wire.Outcome) accountState {
	t.Helper()
	var s accountState
	if err := json.Unmarshal(o.State, &s); err != nil {
		t.Fatalf("outcome %+v: %v", o, err)
	}

	return s
}

// committedRecords returns a topic's committed records.
func (l *testEnv) committedRecords(topic string) []*kgo.Record {
	l.t.Helper()
	ctx := l.context(30 * time.Second)
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		l.t.Fatal(err)
	}
	defer cl.Close()
	listed, err := kafkaclient.Complete(kadm.NewClient(cl).ListEndOffsets(ctx, topic))
	if err != nil {
		l.t.Fatal(err)
	}

	var out []*kgo.Record
	for n := range l.partitions {
		end, _ := listed.Lookup(topic, n)
		err := partitionlog.Read(ctx, cl, partitionlog.Span{
			Topic:     topic,
			Partition: n,
			To:        end.Offset,
		}, nil, func(r *kgo.Record) error {
			out = append(out, kafkaclient.CloneRecord(r))
			return nil
		})
		if err != nil {
			l.t.Fatal(err)
		}
	}

	return out
}

// events returns the committed events by stream. It fails the test if versions have a gap or a duplicate.
func (l *testEnv) events() map[event.StreamID][]event.Envelope {
	l.t.Helper()
	out := map[event.StreamID][]event.Envelope{}
	for _, r := range l.committedRecords(accountTopics.Events) {
		var e event.Envelope
		if err := record.ParseEvent(r, "account", nil, &e); err != nil {
			l.t.Fatal(err)
		}

		if want := event.Version(len(out[e.Stream]) + 1); e.Version != want {
			l.t.Fatalf("stream %s has version %d, want %d", e.Stream, e.Version, want)
		}

		out[e.Stream] = append(out[e.Stream], e)
	}

	return out
}

// prepare adjusts a processor before it runs.
func (l *testEnv) prepare(p *Processor) {
	if l.snapshotsOnlyWithCommands {
		p.rebuilding <- struct{}{} // see worker.nextRound
	}
}
