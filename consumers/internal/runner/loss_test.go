package runner_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// awaitStates waits until the runner's partitions have the given states.
func awaitStates(t *testing.T, r *runner.Runner, want ...runner.State) {
	t.Helper()
	poll.Until(t, "the partitions are in their states", func() bool {
		s := r.Status()
		if len(s.Partitions) != len(want) {
			return false
		}

		for i, p := range s.Partitions {
			if p.State != want[i] {
				return false
			}
		}

		return true
	})
}

func newClient(t *testing.T, log *logtest.Log) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// After a recovery from lost records, the old checkpoint of the partition is invalid, however far the log has grown
// since then. Other partitions are not affected.
func TestRecoveryNeedsARebuild(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	sink := newMemorySink()
	log.Append(t, "order", orders(0, 20)...)
	r, stop := start(t, config(t, log, sink))
	awaitReady(t, r)
	stop()
	before := sink.count()
	top := topology.New(newClient(t, log), topology.Config{Partitions: 2, Replication: 1}, []string{"order"})
	if lost, err := top.Recover(t.Context(), "cqrsflow.order.events/1"); err != nil || len(lost) != 1 {
		t.Fatalf("Recover returned %v, %v, want one loss", lost, err)
	}

	log.Append(t, "order", orders(20, 40)...)
	r, stop = start(t, config(t, log, sink))
	awaitStates(t, r, runner.Live, runner.Stopped)
	_, why := r.Ready()
	if !strings.Contains(why, "was recovered at") || !strings.Contains(why, "cqrsflow projection rebuild test") {
		t.Errorf("the reason is %q, want the time of the recovery and the rebuild command", why)
	}

	stop()
	sink.mu.Lock()
	for id := range sink.mu.applied {
		if topology.PartitionOf(id, int32(2)) == 1 {
			delete(sink.mu.applied, id)
		}
	}
	sink.mu.Unlock()
	// Reset the partition, as a rebuild does.
	sink.edit("order.events/1", func(s *partitionState) {
		*s = partitionState{deadLetters: map[int64]readmodel.DeadLetter{}}
	})
	r, _ = start(t, config(t, log, sink))
	awaitStates(t, r, runner.Live, runner.Live)
	poll.Until(t, "everything is applied", func() bool { return sink.count() == 80 })
	if before != 40 {
		t.Errorf("%d events were applied before the recovery, want 40", before)
	}

	requireAppliedOnce(t, sink, 0, 40)
}

// After a power cut, the broker has a new leader epoch, and the log can grow beyond the checkpoint again.
func TestALogThatHasGrownAgainIsNotResumed(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	log.Append(t, "order", orders(0, 2)...)
	r, stop := start(t, config(t, log, sink))
	awaitReady(t, r)
	stop()

	const lostRecords = 3
	sink.edit("order.events/0", func(s *partitionState) { s.checkpoint.Next += lostRecords })
	log.Cluster.ShufflePartitionLeaders()
	log.Append(t, "order", orders(2, 10)...)

	r, _ = start(t, config(t, log, sink))
	awaitStates(t, r, runner.Stopped)
	require.Contains(t, r.Status().Partitions[0].Reason, "it was cut off at")
	require.Equal(t, 4, sink.count(), "no event after the loss is applied")
}

// A new version of a read model is not built from a log whose first events were deleted, unless an operator has
// accepted their loss.
func TestDeletedEventsStopARebuild(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	log.Append(t, "order", placed("o-1"), placed("o-2"))
	require.NoError(t, log.Cluster.DeleteRecords("cqrsflow.order.events", 0, 1))

	sink := newMemorySink()
	r, stop := start(t, config(t, log, sink))
	awaitStates(t, r, runner.Stopped)
	_, why := r.Ready()
	require.Contains(t, why, "cqrsflow recover --lost cqrsflow.order.events/0")
	stop()
	require.Zero(t, sink.count())

	top := topology.New(newClient(t, log), topology.Config{Partitions: 1, Replication: 1}, []string{"order"})
	_, err := top.Recover(t.Context(), "cqrsflow.order.events/0")
	require.NoError(t, err)

	r, _ = start(t, config(t, log, sink))
	awaitReady(t, r)
	require.Equal(t, 1, sink.count())
}

// If the brokers temporarily report a topic as unknown, its partitions do not count as lost.
func TestUnknownTopicForAWhile(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	r, _ := start(t, config(t, log, sink))
	awaitReady(t, r)
	var rejected atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if rejected.Add(1) > 5 {
			return nil, nil, false
		}

		log.Cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			rt := kmsg.NewFetchResponseTopic()
			rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
			for _, p := range topic.Partitions {
				rp := kmsg.NewFetchResponseTopicPartition()
				rp.Partition = p.Partition
				rp.ErrorCode = kerr.UnknownTopicOrPartition.Code
				rt.Partitions = append(rt.Partitions, rp)
			}

			resp.Topics = append(resp.Topics, rt)
		}

		return resp, nil, true
	})
	log.Append(t, "order", orders(0, 20)...)
	poll.Until(t, "everything is applied", func() bool { return sink.count() == 40 })
	if rejected.Load() <= 5 {
		t.Error("the brokers did not reject the first five fetches")
	}
}
