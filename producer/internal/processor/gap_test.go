package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestAbortedCommandsLeaveNoLag(t *testing.T) {
	const aborted = 5
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.do(p, command("alice", "deposit"), amount(1))
	admin := kadm.NewClient(l.plainKafka())
	committed := func() kadm.Offset {
		offsets, err := admin.FetchOffsets(l.context(time.Minute), topology.ProcessorGroup(topology.DefaultPrefix))
		require.NoError(t, err)
		offset, _ := offsets.Lookup(accountTopics.Commands, 0)
		return offset.Offset
	}
	poll.Until(t, "the command is committed", func() bool { return committed().At == 1 })
	receipt := committed().Metadata
	require.NotEmpty(t, receipt)

	flink := l.plainKafka(kgo.TransactionalID("flink-7"))
	for range aborted {
		l.beginForeign(flink)
		require.NoError(t, flink.EndTransaction(l.context(time.Minute), kgo.TryAbort))
	}

	l.beginForeign(flink)
	poll.Until(t, "the offset is at the open transaction", func() bool {
		return committed().At == 1+2*aborted // each has a command and a marker
	})
	require.Equal(t, receipt, committed().Metadata)

	stop()
	l.startProcessor(func(c *Config) { c.Dir = t.TempDir() })
	require.NoError(t, flink.EndTransaction(l.context(time.Minute), kgo.TryCommit))
	require.EqualValues(t, 3, state(t, l.do(p, command("alice", "deposit"), amount(1))).Balance)
}
