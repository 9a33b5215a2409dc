package processor

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestACopyOfAnAcceptedCommandIsNotDeadLettered(t *testing.T) {
	t.Parallel()
	const partitions = 2
	addHeader := func(key, value string) func(*kgo.Record) {
		return func(rec *kgo.Record) {
			rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
		}
	}

	for name, alter := range map[string]func(*kgo.Record){
		"another partition":    func(rec *kgo.Record) { rec.Partition = (rec.Partition + 1) % partitions },
		"a malformed header":   addHeader("cqrs-reactions", "many"),
		"a malformed key":      func(rec *kgo.Record) { rec.Key = []byte("alice\x00") },
		"an invalid signature": addHeader("cqrs-auth", "invalid"),
	} {
		t.Run(name, func(t *testing.T) {
			e := &causedEnv{testEnv: newTestEnv(t, partitions), t: t, keys: signature.Unkeyed(), sourceTime: time.Now()}
			e.startProcessor(func(c *Config) { c.Principals = e.keys })
			original := signed(t, e.keys, reactorService, time.Now(), e.caused("credit", "deposit"), amount(5))
			requireNewEffect(t, e.do(e.publisher(), original, amount(5)))

			partition := topology.PartitionOf(original.RecordKey(), partitions)
			copied := new(record.Encoder).Command(&original, accountTopics.Commands, partition, record.JSON, amount(5))
			alter(copied)
			manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
			client, err := kgo.NewClient(append(slices.Clip(e.kafka), manual)...)
			require.NoError(t, err)
			defer client.Close()
			require.NoError(t, client.ProduceSync(t.Context(), copied).FirstErr())

			poll.Until(t, "the copy is decided", func() bool {
				return len(e.committedRecords(accountTopics.Outcomes)) == 2
			})
			require.Empty(t, e.deadLetters())
		})
	}
}

// No retry could succeed, so the command is reported like one that its aggregate has rejected.
func TestADifferentCommandOfAReactorIsReportedWithoutADeadLetter(t *testing.T) {
	reported := make(chan string, 1)
	e := newCausedEnv(t, func(c *Config) {
		c.Hooks.CausedRefused = func(_, code string) { reported <- code }
	})
	credit := e.caused("once:credit", "deposit")
	credit.CausationID = "o-1/2"
	requireNewEffect(t, e.sendAs(reactorService, credit, 5))

	credit.ReadAgain = true
	require.Equal(t, wire.CodeCommandIDReused, e.sendAs(reactorService, credit, 6).Code)

	poll.Until(t, "the refusal is reported", func() bool { return len(reported) > 0 })
	require.Equal(t, wire.CodeCommandIDReused, <-reported)
	require.Empty(t, e.deadLetters())
}

func TestACopyInAnotherLogIsUnverified(t *testing.T) {
	e := newCausedEnv(t, nil)
	original := e.caused("credit", "deposit")
	original.Aggregate = "wallet"
	copied := signed(t, e.keys, reactorService, time.Now(), original, amount(5))
	copied.Aggregate = "account"

	outcome := e.do(e.commands, copied, amount(5))
	require.Equal(t, event.Denied, outcome.Kind)
	require.True(t, outcome.Unverified)
}

// The key of such a dead letter could not be parsed, which would hide all dead letters of the reactor.
func TestACauseWithTheSeparatorOfKeysIsMalformed(t *testing.T) {
	e := newCausedEnv(t, nil)
	forged := e.caused("forged", "panic")
	forged.Cause.Event.Aggregate = "a#b"

	require.Equal(t, wire.CodeMalformed, e.do(e.commands, forged, amount(1)).Code)
	require.Empty(t, e.deadLetters())
}
