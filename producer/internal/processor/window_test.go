package processor

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// Two bodies have the same digest if and only if they decode to the same message, however they are encoded.
func TestDigestIgnoresTheEncoding(t *testing.T) {
	var s scratch
	of := func(m proto.Message, contentType, data string) store.Digest {
		t.Helper()
		if err := codec.Unmarshal(contentType, []byte(data), m); err != nil {
			t.Fatal(err)
		}

		return s.digestOf(&wire.Command{Type: "t"}, m, []byte(data))
	}
	deposit := func(contentType, data string) store.Digest { return of(&benchv1.Deposit{}, contentType, data) }
	const json, protobuf = codec.ContentTypeJSON, codec.ContentTypeProtobuf
	for name, same := range map[string][]store.Digest{
		"nothing": {
			deposit(json, ""),
			deposit(json, "{}"),
			deposit(json, ` { "amount": 0 }`),
			deposit(protobuf, ""),
			deposit(protobuf, "\x08\x00"),
		},
		"seven": {
			deposit(json, `{"amount":7}`),
			deposit(json, `{"amount": "7"}`),
			deposit(protobuf, "\x08\x07"),
			deposit(protobuf, "\x08\x01\x08\x07"),
		},
		"a map": {
			of(&structpb.Struct{}, json, `{"a":1,"b":[true],"c":null}`),
			of(&structpb.Struct{}, json, `{"c":null, "b":[true], "a":1.0}`),
		},
		"a field that is not known here": {
			deposit(protobuf, "\x08\x07\x78\x01"),
			deposit(protobuf, "\x78\x01\x08\x07"),
		},
	} {
		for i, d := range same {
			if d != same[0] {
				t.Errorf("%s: body %d has a different digest than the first body", name, i)
			}
		}
	}

	seen := map[store.Digest]int{}
	for i, d := range []store.Digest{
		deposit(json, ""),
		deposit(json, `{"amount":7}`),
		deposit(protobuf, "\x08\x07\x78\x01"),
		deposit(protobuf, "\x08\x07\x78\x02"),
		s.digestOf(&wire.Command{Type: "u"}, &benchv1.Deposit{}, nil),
		s.digestOf(&wire.Command{Type: "t"}, 1, []byte("1")),
		s.digestOf(&wire.Command{Type: "t"}, 1, []byte("1 ")),
	} {
		if other, ok := seen[d]; ok {
			t.Errorf("%d and %d have the same digest", other, i)
		}

		seen[d] = i
	}
}

func TestTheWindowOutlastsEverySignature(t *testing.T) {
	key := ":" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))
	keys := keyring(t, "app"+key)
	services, err := signature.ParseServices("billing"+strings.ReplaceAll(key, "a", "b")+";service=billing", keys)
	require.NoError(t, err)

	for want, cfg := range map[time.Duration]Config{
		5 * time.Minute: {Principals: keys},
		time.Hour:       {Principals: keys, Services: services},
		24 * time.Hour:  {Principals: keys, Services: services, SignatureValid: 24 * time.Hour},
	} {
		assert.Equal(t, want, cfg.limits().window)
	}
}

func TestTheWindowLastsADayUnderAnyLoad(t *testing.T) {
	cfg, err := Config{
		Kafka: []kgo.Opt{kgo.SeedBrokers("unused")}, Types: []*aggregates.Type{accountType()},
		Dir: t.TempDir(), Instance: "test",
	}.withDefaults()
	require.NoError(t, err)
	pool := store.NewPool(1<<20, cfg.limits().window, quiet)
	defer pool.Close()
	s, err := pool.Open(cfg.Dir)
	require.NoError(t, err)
	defer func() { assert.NoError(t, s.Close()) }()

	const perMinute = 60 * 10_000
	begin := time.Now()
	var cp store.Checkpoint
	for elapsed := time.Duration(0); elapsed <= 24*time.Hour; elapsed += time.Minute {
		batch := s.NewBatch(cp)
		accepted := store.Accepted{Recorded: begin.Add(elapsed).UnixNano()}
		batch.Remember(commandKeyOf("s", "", elapsed.String()), &accepted)
		batch.Checkpoint.EpochCount += perMinute // stands for the other commands of that minute
		require.NoError(t, errors.Join(batch.Commit(), batch.Close()))
		cp = batch.Checkpoint

		_, isRemembered, err := s.Accepted(cp.Epoch, commandKeyOf("s", "", "0s"))
		require.NoError(t, err)
		require.True(t, isRemembered, "the first command is forgotten after %v", elapsed)
	}
}

// A flood must not delay a copy of a record until the original has left the window.
func TestTheAgeOfACommandCountsFromItsArrival(t *testing.T) {
	arrival := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	attrs := kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: logAppendTime})
	outcome := wire.Outcome{RecordedTime: arrival.Add(3 * time.Hour)}
	outcome.Received = delayedSince(clock.Clock{}, &kgo.Record{Timestamp: arrival, Attrs: attrs}, outcome.RecordedTime)

	assert.Equal(t, arrival.UnixNano(), windowTimeOf(&outcome))
}

func TestAnIDInQuotesIsTheSameID(t *testing.T) {
	e := newCausedEnv(t, nil)
	send := func(id string, n int) wire.Outcome {
		c := command("alice", "deposit")
		c.ID = id
		return e.sendAs(ada, c, n)
	}

	retries := map[string]string{`a`: `"a"`, `"b"`: `b`, `c"\`: `"c\"\\"`, `"d\\"`: `d\`}
	for first := range retries {
		requireNewEffect(t, send(first, 5))
	}

	for range 2 { // The second processor has only the log.
		for _, retry := range retries {
			outcome := send(retry, 5)
			requireRepetition(t, outcome)
			assert.Equal(t, retry, outcome.CommandID, "the sender waits for the ID that it has sent")
			assert.Equal(t, wire.CodeCommandIDReused, send(retry, 6).Code)
		}

		e.failOver()
	}

	for _, id := range []string{`once:e`, `"once:e"`, `"once:f"`, `once:f`} {
		requireNewEffect(t, send(id, 5))
	}
}

func TestBothSpellingsInOneTransactionTakeEffectOnce(t *testing.T) {
	l := newTestEnv(t, 1)
	pub := l.publisher()
	for _, id := range []string{`a`, `"a"`, `"b"`, `b`} {
		c := command("alice", "deposit")
		c.ID = id
		_, err := pub.Publish(t.Context(), c, l.typ.Name, record.JSON, amount(1))
		require.NoError(t, err)
	}

	l.startProcessor(func(c *Config) { c.Dir = t.TempDir() })
	assert.EqualValues(t, 3, l.do(pub, command("alice", "deposit"), amount(1)).Version)
}

// BenchmarkOtherSpelling measures the hash that the second spelling costs each new command.
func BenchmarkOtherSpelling(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		var buf [wire.MaxCommandID + 2]byte
		other, _ := wire.AppendOtherSpelling(buf[:0], "0198c1de-7b2a-7c3e-9f10-5a6b7c8d9e0f")
		commandKeyOf("order-123456", "user:0198c1de-7b2a-7c3e-9f10-5a6b7c8d9e0f", other)
	}
}
