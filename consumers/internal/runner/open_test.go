package runner_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A partition that cannot be opened, for example because it has no leader, does not block the other partitions.
func TestPartitionThatCannotBeOpenedDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 4, "order")
	log.Append(t, "order", orders(0, 50)...)
	var readable int
	for i := range 50 {
		if topology.PartitionOf(event.StreamID(orders(i, i+1)[0].Stream), 4) != 2 {
			readable += 2
		}
	}

	sink := newMemorySink()
	var leader atomic.Bool
	sink.onOpen = func(p readmodel.Partition) error {
		if p.Number == 2 && !leader.Load() {
			return errors.New("no leader")
		}

		return nil
	}
	r, _ := start(t, config(t, log, sink))
	poll.Until(t, "the others are read", func() bool { return sink.count() == readable })
	if ok, _ := r.Ready(); ok {
		t.Error("the runner is ready although a partition is not being read")
	}

	leader.Store(true)
	awaitReady(t, r)
	requireAppliedOnce(t, sink, 0, 50)
}

// A retry drops a dead-lettered outcome that has expired from the log.
func TestDeadLetteredOutcomeExpired(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 1, "order")
	sink := newMemorySink()
	cfg := config(t, log, sink)
	cfg.Sources = []readmodel.Source{readmodel.Events, readmodel.Outcomes}
	c := placed("o-1")
	c.Outcome = "cmd-1"
	log.Append(t, "order", c)
	r, stop := start(t, cfg)
	awaitReady(t, r)
	stop()

	outcomes := topology.TopicsOf("", "order").Outcomes
	cl, err := kgo.NewClient(log.Client()...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	expired := kadm.Offsets{}
	expired.AddOffset(outcomes, 0, 1, -1)
	if _, err := kadm.NewClient(cl).DeleteRecords(t.Context(), expired); err != nil {
		t.Fatal(err)
	}

	place := readmodel.Partition{Aggregate: "order", Source: readmodel.Outcomes}.String()
	sink.mu.Lock()
	if sink.mu.partitions[place] == nil {
		t.Fatalf("the sink has no partition %s", place)
	}

	sink.mu.partitions[place].deadLetters[0] = readmodel.DeadLetter{
		Stream:         "o-1",
		Offset:         0,
		Attempts:       1,
		Retry:          true,
		DeadLetteredAt: time.Now(),
	}
	sink.mu.Unlock()
	r, _ = start(t, cfg)
	poll.Until(t, "the dead letter is dropped", func() bool { return len(sink.deadLetters(place)) == 0 })
	awaitReady(t, r)
}
