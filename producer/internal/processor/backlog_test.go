package processor

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// beginForeign writes a command in a transaction of another program, and leaves the transaction open.
func (l *testEnv) beginForeign(client *kgo.Client) {
	require.NoError(l.t, client.BeginTransaction())
	require.NoError(l.t, client.ProduceSync(l.context(time.Minute), deposit("alice")).FirstErr())
}

func TestTheBacklogShowsWhyCommandsWait(t *testing.T) {
	l := newTestEnv(t, 1)
	var logged bytes.Buffer
	observer, err := NewProcessor(l.config(func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logged, nil)) }))
	require.NoError(t, err)
	defer observer.admin.Close()
	defer observer.stores.Close()
	ageInAnHour := func() time.Duration {
		require.NoError(t, observer.checkBacklog(l.context(time.Minute), time.Now().Add(time.Hour)))
		require.Contains(t, observer.OldestUndecided(), "account")
		return observer.OldestUndecided()["account"]
	}
	require.Zero(t, ageInAnHour(), "the topic is empty")

	require.NoError(t, l.plainKafka().ProduceSync(l.context(time.Minute), deposit("bob")).FirstErr())
	require.GreaterOrEqual(t, ageInAnHour(), time.Hour, "no processor runs")
	l.startProcessor()
	poll.Until(t, "the command is decided", func() bool { return ageInAnHour() == 0 })
	require.NotContains(t, logged.String(), "open transaction")

	flink := l.plainKafka(kgo.TransactionalID("flink-7"), kgo.TransactionTimeout(5*time.Minute))
	l.beginForeign(flink)
	require.GreaterOrEqual(t, ageInAnHour(), time.Hour)
	require.Regexp(t, `wait for an open transaction.*account.commands.*flink-7.* open for 1h0m`, logged.String())

	require.NoError(t, flink.EndTransaction(l.context(time.Minute), kgo.TryAbort))
	require.Zero(t, ageInAnHour(), "an aborted command is never decided")
}
