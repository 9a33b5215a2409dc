package runner_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// states waits until the partitions are in these states.
func states(t *testing.T, r *runner.Runner, want ...runner.State) {
	t.Helper()
	logtest.Until(t, "the partitions are in their states", func() bool {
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

func plain(t *testing.T, log *logtest.Log) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// After a recovery from the loss of records of a topic, the partition's old checkpoint is void, however far the log has
// grown since. Other partitions are not affected.
func TestRecoveryNeedsARebuild(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order")
	sink := newMemory()
	log.Append(t, "order", orders(0, 20)...)
	r, stop := start(t, config(t, log, sink))
	ready(t, r)
	stop()
	before := sink.count()
	top := topology.New(plain(t, log), topology.Config{Partitions: 2, Replication: 1}, []string{"order"})
	if lost, err := top.Recover(t.Context(), "cqrsflow.order.events/1"); err != nil || len(lost) != 1 {
		t.Fatalf("%v, %v", lost, err)
	}

	log.Append(t, "order", orders(20, 40)...)
	r, stop = start(t, config(t, log, sink))
	states(t, r, runner.Live, runner.Stopped)
	_, why := r.Ready()
	if !strings.Contains(why, "was recovered at") || !strings.Contains(why, "cqrsflow projection rebuild test") {
		t.Errorf("the reason is %q", why)
	}

	stop()
	sink.mu.Lock()
	for id := range sink.mu.applied {
		if topology.PartitionOf(id, int32(2)) == 1 {
			delete(sink.mu.applied, id)
		}
	}
	sink.mu.Unlock()
	// as a rebuild does
	sink.edit("order.events/1", func(s *stored) { *s = stored{pointers: map[int64]runner.DeadLetter{}} })
	r, _ = start(t, config(t, log, sink))
	states(t, r, runner.Live, runner.Live)
	logtest.Until(t, "everything is applied", func() bool { return sink.count() == 80 })
	if before != 40 {
		t.Errorf("%d events before", before)
	}

	each(t, sink, 0, 40)
}

// If the brokers do not know a topic for a while, its partitions are not lost.
func TestUnknownTopicForAWhile(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemory()
	r, _ := start(t, config(t, log, sink))
	ready(t, r)
	var refused atomic.Int32
	log.Cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if refused.Add(1) > 5 {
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
	logtest.Until(t, "everything is applied", func() bool { return sink.count() == 40 })
	if refused.Load() <= 5 {
		t.Error("no fetch was refused")
	}
}
