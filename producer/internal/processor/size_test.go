package processor

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// noisyCodec gives an event as many bytes as its amount, and a state as many as its balance.
type noisyCodec struct{ accountCodec }

func (noisyCodec) EncodeEvent(buf []byte, body any) (string, string, []byte, error) {
	delta := body.(accountEvent).Delta
	return "account.v1.Changed", record.JSON, fmt.Appendf(buf, `{"delta":%d,"pad":%q}`, delta, noise(delta)), nil
}

func (noisyCodec) EncodeState(buf []byte, state any) ([]byte, error) {
	account := state.(accountState)
	data, err := json.Marshal(struct {
		accountState
		Pad string `json:"pad"`
	}{account, noise(account.Balance)})
	return append(buf, data...), err
}

// noise returns a text of about the given size that Kafka's compression cannot shorten.
func noise(size int64) string {
	var text []byte
	for int64(len(text)) < size {
		text = append(text, rand.Text()...)
	}

	return string(text)
}

// plainKafka returns a Kafka client that writes to the partition in a record.
func (l *testEnv) plainKafka(opts ...kgo.Opt) *kgo.Client {
	manual := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	client, err := kgo.NewClient(slices.Concat(l.kafka, manual, opts)...)
	require.NoError(l.t, err)
	l.t.Cleanup(client.Close)
	return client
}

func (l *testEnv) limitSize(bytes int, topics ...string) {
	limit := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new(strconv.Itoa(bytes))}}
	_, err := kadm.NewClient(l.plainKafka()).AlterTopicConfigs(l.context(time.Minute), limit, topics...)
	require.NoError(l.t, err)
}

func TestARecordThatKafkaRefusesAffectsOnlyItsCommand(t *testing.T) {
	for name, hidesSettings := range map[string]bool{"the limit is known": false, "the limit is unknown": true} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			l.typ.Codec = noisyCodec{}
			l.limitSize(256<<10, accountTopics.All()...)
			if hidesSettings {
				respondWithNothing(l.cluster, kmsg.DescribeConfigs)
			}

			l.startProcessor()
			p := l.publisher()

			twice := l.do(p, command("large", "twice"), amount(150_000))
			require.Equal(t, event.Accepted, twice.Kind, "each event fits, although both together do not")
			assert.Nil(t, twice.State, "the state does not fit")
			assert.Equal(t, wire.CodeEventTooLarge, l.do(p, command("large", "deposit"), amount(400_000)).Code)
			assert.EqualValues(t, 1, state(t, l.do(p, command("small", "deposit"), amount(1))).Balance)
			assert.Len(t, l.events()["large"], 2)
		})
	}
}

func respondWithNothing(cluster *kfake.Cluster, key kmsg.Key) {
	cluster.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return req.ResponseKind(), nil, true
	})
}

func TestSnapshotsAndPagesObserveTheSizeLimit(t *testing.T) {
	const commands = 2000
	l := newTestEnv(t, 1)
	l.typ.Codec = noisyCodec{}
	l.limitSize(32<<10, accountTopics.Snapshots)
	backlog := make([]*kgo.Record, commands)
	for i := range backlog {
		backlog[i] = deposit("s" + strconv.Itoa(i))
	}

	require.NoError(t, l.plainKafka().ProduceSync(l.context(time.Minute), backlog...).FirstErr())
	l.startProcessor(func(c *Config) { c.RoundEvents = commands })

	poll.Until(t, "a round is complete", func() bool {
		return slices.ContainsFunc(l.committedRecords(accountTopics.Snapshots), func(rec *kgo.Record) bool {
			return string(rec.Key) == record.MarkerKey && rec.Value != nil
		})
	})
}

func TestACommandThatIsTooLargeForItsTopicFailsAlone(t *testing.T) {
	l := newTestEnv(t, 1)
	l.limitSize(256<<10, accountTopics.Commands)
	l.startProcessor()
	p := l.publisher()

	var sending sync.WaitGroup
	for i := range 20 {
		size, wantErr := int64(100_000), error(nil)
		if i%5 == 0 {
			size, wantErr = 400_000, event.ErrInvalid
		}

		body := fmt.Appendf(nil, `{"amount":1,"pad":%q}`, noise(size))
		sending.Go(func() {
			_, err := p.Do(l.context(time.Minute), command("a", "deposit"), "account", record.JSON, body)
			assert.ErrorIs(t, err, wantErr)
		})
	}

	sending.Wait()
}

func TestTheSizeOfEventsRaisesThatOfCommands(t *testing.T) {
	const eventBytes = 3 << 20
	l := newTestEnv(t, 1)
	l.limitSize(2*eventBytes, accountTopics.Commands)
	l.startProcessor(func(c *Config) { c.EventBytes = eventBytes })
	body := fmt.Appendf(nil, `{"amount":1,"pad":%q}`, noise(2<<20))

	_, err := l.publisher().Do(l.context(time.Minute), command("a", "deposit"), "account", record.JSON, body)
	require.ErrorIs(t, err, event.ErrInvalid)

	raised := l.publisher(func(c *publisher.Config) { c.EventBytes = eventBytes })
	outcome, err := raised.Do(l.context(time.Minute), command("a", "deposit"), "account", record.JSON, body)
	require.NoError(t, err)
	assert.Equal(t, event.Accepted, outcome.Kind)
}
