package partitionlog

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// dropping is a decompressor that makes the client lose records: after a retriable error, the client drops what it has
// decoded from the response, but does not fetch it again.
type dropping struct{ calls atomic.Int64 }

func (d *dropping) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.calls.Add(1)%4 == 0 {
		return nil, kerr.ThrottlingQuotaExceeded
	}

	return kgo.DefaultDecompressor().Decompress(src, codec)
}

func TestPollerReturnsTheRecordsThatTheClientDrops(t *testing.T) {
	const count = 10
	l := newCommandsLog(t)
	l.writeKeys(0, slices.Repeat([]string{"k"}, count)...)
	poller := l.newPoller(kgo.WithDecompressor(new(dropping)))
	require.Equal(t, fromOffset(0, slices.Repeat([]string{small}, count)...), l.poll(poller, count))
	require.Positive(t, l.warnings.Load())

	l.writeKeys(0, "last")
	require.Equal(t, fromOffset(count, "last 2 id"), l.poll(poller, 1), "no record is returned twice")
}

// transact writes a transaction with one record to partition 0. With its marker, it takes two offsets.
func (l *commandsLog) transact(sender *kgo.Client, key string, commit kgo.TransactionEndTry) {
	l.t.Helper()
	require.NoError(l.t, sender.BeginTransaction())
	require.NoError(l.t, sender.ProduceSync(l.ctx, &kgo.Record{Topic: commandsTopic, Key: []byte(key)}).FirstErr())
	require.NoError(l.t, sender.EndTransaction(l.ctx, commit))
}

func TestAbortedRecordsExplainAGap(t *testing.T) {
	l := newCommandsLog(t)
	sender := newClient(t, append(l.kafka, kgo.TransactionalID("s"), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	l.transact(sender, "aborted", kgo.TryAbort)
	l.transact(sender, "a", kgo.TryCommit)
	l.transact(sender, "aborted", kgo.TryAbort)
	l.transact(sender, "b", kgo.TryCommit)
	poller := l.newPoller()
	require.Equal(t, []string{"2 a 0", "6 b 0"}, l.poll(poller, 2))

	poller.closeUnusedClient()
	l.transact(sender, "aborted", kgo.TryAbort)
	l.writeKeys(0, "k")
	require.Equal(t, fromOffset(10, small), l.poll(poller, 1))
	require.Zero(t, l.warnings.Load())
}

// The client returns only the first of several records with the same offset.
func TestPollerFindsRecordsThatAreMissingAtTheEnd(t *testing.T) {
	t.Parallel()
	l := newCommandsLog(t)
	k := command("k", 2)
	l.write(0, newBatch(codecs["none"], k, k, k))
	poller := l.newPoller()
	require.Equal(t, fromOffset(0, small, unreadable, unreadable), l.poll(poller, 3))
	require.EqualValues(t, 1, l.warnings.Load())
}

// hasDetour reports whether two checks of idle partitions request a detour.
func hasDetour(ctx context.Context, poller *Poller) bool {
	poller.checkIdle(ctx)
	poller.checkIdle(ctx)
	poller.mu.Lock()
	defer poller.mu.Unlock()
	return len(poller.queue) > 0
}

func TestPausedPartitionIsNotMissingRecords(t *testing.T) {
	l := newCommandsLog(t)
	l.writeKeys(0, "k")
	poller := l.newPoller()
	l.poll(poller, 1)
	require.False(t, hasDetour(l.ctx, poller))

	poller.Client().PauseFetchPartitions(map[string][]int32{commandsTopic: {0}})
	l.writeKeys(0, "k")
	l.writeKeys(1, "k")
	l.poll(poller, 1)
	require.False(t, hasDetour(l.ctx, poller))
}

// pollError returns the next error of a poll. No record may come before it.
func (l *commandsLog) pollError(poller *Poller) error {
	l.t.Helper()
	for {
		fetches := poller.Poll(l.ctx, 0)
		require.Zero(l.t, fetches.NumRecords())
		if err := fetches.Err(); err != nil {
			return err
		}
	}
}

func TestPollerReportsExpiredRecordsAndContinues(t *testing.T) {
	t.Parallel()
	for name, written := range map[string]int{"before other records": 4, "at the end": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newCommandsLog(t)
			l.writeKeys(0, slices.Repeat([]string{"k"}, written)...)
			require.NoError(t, l.cluster.DeleteRecords(commandsTopic, 0, 3))
			poller := l.newPoller()
			require.Equal(t, &ExpiredError{Span{Topic: commandsTopic, From: 0, To: 3}}, l.pollError(poller))

			l.writeKeys(0, "k")
			require.Equal(t, fromOffset(3, small), l.poll(poller, 1))
		})
	}
}

func TestStartOfTheLogHasNoExpiredRecords(t *testing.T) {
	l := newCommandsLog(t)
	l.writeKeys(0, "k", "k")
	require.NoError(t, l.cluster.DeleteRecords(commandsTopic, 0, 1))
	poller := l.newPoller()
	poller.Start(map[string]map[int32]kgo.Offset{commandsTopic: {0: kgo.NewOffset().AtStart()}})
	require.Equal(t, fromOffset(1, small), l.poll(poller, 1))
}

// largeBatch is the number of records that beginDetour writes.
const largeBatch = 200_000

// beginDetour returns a poller that has returned the first ten records of a large batch in partition 0.
func (l *commandsLog) beginDetour() *Poller {
	l.t.Helper()
	l.write(0, newBatch(codecs["zstd"], numbered(slices.Repeat([]kmsg.Record{command("k", 2)}, largeBatch)...)...))
	poller := l.newPoller()
	l.poll(poller, 10)
	return poller
}

func TestSeekWithinALargeBatch(t *testing.T) {
	l := newCommandsLog(t)
	poller := l.beginDetour()
	poller.Seek(map[string]map[int32]kgo.EpochOffset{commandsTopic: {0: {Epoch: unknownEpoch, Offset: 5}}})
	require.Equal(t, fromOffset(5, small, small), l.poll(poller, 2))
}

func TestDetourReturnsNothingOfAPausedOrForgottenPartition(t *testing.T) {
	first := map[string][]int32{commandsTopic: {0}}
	other := fromOffset(0, "other 2 id", "other 2 id")

	l := newCommandsLog(t)
	poller := l.beginDetour()
	poller.Client().PauseFetchPartitions(first)
	l.writeKeys(1, "other", "other")
	require.Equal(t, other, l.poll(poller, 2))
	poller.Client().ResumeFetchPartitions(first)
	require.Equal(t, fromOffset(10, small), l.poll(poller, 1))

	l = newCommandsLog(t)
	poller = l.beginDetour()
	poller.Forget(first)
	l.writeKeys(1, "other", "other")
	require.Equal(t, other, l.poll(poller, 2))
}

func TestLargeBatchDoesNotHoldUpOtherPartitions(t *testing.T) {
	l := newCommandsLog(t)
	poller := l.beginDetour()
	l.writeKeys(1, "other")
	for read := 0; l.poll(poller, 1)[0] != "0 other 2 id"; read++ {
		require.Less(t, read, largeBatch-20, "the other partition has waited for the whole batch")
	}
}

func TestDetourWithoutAResponseDoesNotHoldUpOtherPartitions(t *testing.T) {
	l := newCommandsLog(t)
	k := command("k", 2)
	l.write(0, newBatch(codecs["none"], k, k))
	l.writeKeys(0, "k")
	isWaiting := make(chan struct{})
	mayRespond := make(chan struct{})
	l.cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if isDirect := req.(*kmsg.FetchRequest).MaxWaitMillis == 0; isDirect {
			l.cluster.DropControl()
			close(isWaiting)
			l.cluster.SleepControl(func() { <-mayRespond })
		}

		return nil, nil, false
	})

	poller := l.newPoller()
	require.Equal(t, 1, poller.Poll(l.ctx, 0).NumRecords(), "the records before the gap")
	<-isWaiting
	l.writeKeys(0, "k")
	l.writeKeys(1, "other")
	require.Equal(t, fromOffset(0, "other 2 id"), l.poll(poller, 1))

	close(mayRespond)
	require.Equal(t, fromOffset(1, unreadable, small, small), l.poll(poller, 3))
}

func TestDetourReadsNoOtherLog(t *testing.T) {
	l := newCommandsLog(t)
	l.writeKeys(0, "k")
	poller := l.newPoller()
	l.poll(poller, 1)
	pos := *poller.positions[topicPartition{commandsTopic, 0}]
	read := func() *portion { return poller.readDirectly(l.ctx, l.client, &pos, nil) }

	// The embedded Kafka does not compare the epochs itself.
	pos.next.Epoch = 7
	l.cluster.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
		req := request.(*kmsg.FetchRequest)
		if req.MaxWaitMillis > 0 || req.Topics[0].Partitions[0].LastFetchedEpoch != 7 {
			return nil, nil, false
		}

		truncated := kmsg.NewFetchResponseTopicPartition()
		truncated.DivergingEpoch.EndOffset = 0
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{truncated}}}
		return resp, nil, true
	})
	require.ErrorContains(t, read().err, "has lost the records from offset 0 on")

	admin := kadm.NewClient(l.client)
	_, err := admin.DeleteTopic(l.ctx, commandsTopic)
	require.NoError(t, err)
	_, err = admin.CreateTopic(l.ctx, 2, 1, nil, commandsTopic)
	require.NoError(t, err)
	l.writeKeys(0, slices.Repeat([]string{"new"}, 9)...)
	require.ErrorIs(t, read().err, errOtherTopic)
}

func TestPollerReportsRecordsThatCompactionHasRemoved(t *testing.T) {
	l := newCommandsLog(t)
	compact := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}
	_, err := kadm.NewClient(l.client).AlterTopicConfigs(l.ctx, compact, commandsTopic)
	require.NoError(t, err)
	l.writeKeys(0, "first", "k", "k", "last")
	l.cluster.Compact()

	require.Equal(t, []string{"0 first 2 id", "2 k 2 id", "3 last 2 id"}, l.poll(l.newPoller(), 3))
	require.EqualValues(t, 1, l.warnings.Load())
}
