package processor

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// committedOffset returns a function that reads the group's offset in the first partition.
func (l *testEnv) committedOffset() func() kadm.Offset {
	admin := kadm.NewClient(l.plainKafka())
	return func() kadm.Offset {
		offsets, err := admin.FetchOffsets(l.context(time.Minute), topology.ProcessorGroup(topology.DefaultPrefix))
		if !errors.Is(err, kerr.GroupIDNotFound) {
			require.NoError(l.t, err)
		}

		offset, _ := offsets.Lookup(accountTopics.Commands, 0)
		return offset.Offset
	}
}

func TestAbortedCommandsLeaveNoLag(t *testing.T) {
	const aborted = 5
	l := newTestEnv(t, 1)
	_, stop := l.startProcessor()
	p := l.publisher()
	l.do(p, command("alice", "deposit"), amount(1))
	committed := l.committedOffset()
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

// countExpired returns a setting with which a processor adds the expired offsets to count.
func countExpired(count *atomic.Int64) func(*Config) {
	return func(c *Config) {
		c.Logger = quiet
		c.Hooks.Expired = func(_ string, offsets int64) { count.Add(offsets) }
	}
}

func TestExpiredCommandsAreReportedAndLaterOnesDecided(t *testing.T) {
	const expiring = 3
	for name, test := range map[string]struct{ decided, later int64 }{
		"before the group's first commit": {decided: 0, later: 2},
		"before other commands":           {decided: 1, later: 2},
		"at the end of the partition":     {decided: 1, later: 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			committed := l.committedOffset()
			sender := l.plainKafka()
			send := func(count int64) {
				for range count {
					require.NoError(t, sender.ProduceSync(l.context(time.Minute), deposit("alice")).FirstErr())
				}
			}
			if test.decided > 0 {
				send(test.decided)
				_, stop := l.startProcessor()
				poll.Until(t, "the first commands are decided", func() bool { return committed().At == test.decided })
				stop()
			}

			send(expiring + test.later)
			require.NoError(t, l.cluster.DeleteRecords(accountTopics.Commands, 0, test.decided+expiring))
			var expired atomic.Int64
			l.startProcessor(countExpired(&expired))
			poll.Until(t, "there is no lag", func() bool { return committed().At == test.decided+expiring+test.later })

			outcome := l.do(l.publisher(), command("alice", "deposit"), amount(1))
			require.EqualValues(t, test.decided+test.later+1, outcome.Version)
			require.EqualValues(t, expiring, expired.Load())
		})
	}
}

func TestDecidedCommandsAndTheirMarkerExpireWithoutAReport(t *testing.T) {
	const end = 2 // a command and its marker
	for name, losesOffset := range map[string]bool{"the group has its offset": false, "it has lost it": true} {
		t.Run(name, func(t *testing.T) {
			l := newTestEnv(t, 1)
			committed := l.committedOffset()
			_, stop := l.startProcessor()
			sender := l.plainKafka(kgo.TransactionalID("flink-7"))
			l.beginForeign(sender)
			require.NoError(t, sender.EndTransaction(l.context(time.Minute), kgo.TryCommit))
			poll.Until(t, "the offset has passed the marker", func() bool { return committed().At == end })
			stop()

			deleteBefore := int64(end)
			if losesOffset {
				group := topology.ProcessorGroup(topology.DefaultPrefix)
				_, err := kadm.NewClient(l.plainKafka()).DeleteGroup(l.context(time.Minute), group)
				require.NoError(t, err)
				deleteBefore-- // only the group's offset has recorded the marker
			}

			require.NoError(t, l.cluster.DeleteRecords(accountTopics.Commands, 0, deleteBefore))
			var expired atomic.Int64
			l.startProcessor(countExpired(&expired))
			require.EqualValues(t, 2, l.do(l.publisher(), command("alice", "deposit"), amount(1)).Version)
			require.Zero(t, expired.Load())
		})
	}
}
