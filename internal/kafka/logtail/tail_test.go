package logtail_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestAWholeTransactionLacksNothing(t *testing.T) {
	f := newFixture(t)
	f.expect(0, nil)

	f.commit(accepted(0, 1)...)
	f.commit(rejectionOf(2, 1), letterOf(2))
	f.expect(3, nil)
}

// The producer has committed earlier commands, and the aborted records fill several windows of the search.
func TestAnOrdinaryAbortIsNotRepaired(t *testing.T) {
	f := newFixture(t)
	f.commit(accepted(0)...)
	aborted := []*kgo.Record{letterOf(1)}
	for command := range int64(100) {
		aborted = append(aborted, accepted(1+command)...)
	}

	f.abort(aborted...)
	f.expect(1, nil)

	// Another producer decides differently, which is no witness of the aborted event and dead letter.
	f.commit(rejectionOf(1, 0))
	f.expect(2, nil)
}

func TestATransactionThatIsCommittedAnywhereIsFinishedEverywhere(t *testing.T) {
	recordsOf := map[string][]string{
		topics.Events:      {"events 1", "events 3"},
		topics.Outcomes:    {"outcomes 1", "outcomes 2", "outcomes 3"},
		topics.DeadLetters: {kindOf(topics.DeadLetters) + " 2"},
	}
	for _, abortedIn := range tear.Subsets(topics.Events, topics.Outcomes, topics.DeadLetters) {
		t.Run(fmt.Sprint(abortedIn), func(t *testing.T) {
			f := newFixture(t)
			f.commit(accepted(0)...)
			records := slices.Concat(accepted(1), []*kgo.Record{rejectionOf(2, 1), letterOf(2)}, accepted(3))
			producer := f.tear(records, abortedIn...)

			var missing []string
			for _, topic := range abortedIn {
				missing = append(missing, recordsOf[topic]...)
			}

			var further []logtail.Witness
			if len(abortedIn) == len(recordsOf) { // Only the group's offset is committed.
				further = []logtail.Witness{{Producer: producer, Command: 3}}
			}

			f.expect(4, missing, further...)
		})
	}
}

func TestATornRepairIsFinished(t *testing.T) {
	f := newFixture(t)
	f.tear(append(accepted(0), letterOf(0)), topics.Events, topics.Outcomes)
	f.tear(accepted(0), topics.Events)
	f.expect(1, []string{"events 0"})
}

func TestTheRecordsOfAnAbortedRepairAreNotMissingTwice(t *testing.T) {
	f := newFixture(t)
	f.tear(accepted(0, 1), topics.Events)
	f.abort(eventOf(0), eventOf(1))
	f.expect(2, []string{"events 0", "events 1"})

	f.commit(eventOf(0), eventOf(1))
	f.expect(2, nil)
}

func TestARepairedDeadLetterIsNotMissing(t *testing.T) {
	f := newFixture(t)
	f.tear(append(accepted(0, 1), letterOf(0), letterOf(1)), topics.DeadLetters)
	f.commit(letterOf(0))
	f.expect(2, []string{kindOf(topics.DeadLetters) + " 1"})
}

func TestRecordsOfOtherProgramsAreIgnored(t *testing.T) {
	f := newFixture(t)
	f.commit(accepted(0, 1)...)
	f.commit(outcomeOf(0)) // a copy of an earlier record
	require.NoError(t, f.Client.ProduceSync(t.Context(), eventOf(7)).FirstErr())
	f.expect(2, nil)
}

func TestLostRecordsAreReported(t *testing.T) {
	for name, test := range map[string]struct {
		committed, aborted []*kgo.Record
		topic              string
	}{
		"an outcome": {committed: []*kgo.Record{eventOf(1)}, topic: topics.Outcomes},
		"an event":   {committed: []*kgo.Record{outcomeOf(1)}, topic: topics.Events},
		"an event before a rejection": {
			committed: []*kgo.Record{outcomeOf(1), rejectionOf(2, 1)}, topic: topics.Events,
		},
		"one of the aborted events": {
			committed: []*kgo.Record{outcomeOf(1), outcomeOf(2)}, aborted: []*kgo.Record{eventOf(2)},
			topic: topics.Events,
		},
		"the event of another command": {
			committed: []*kgo.Record{outcomeOf(1), rejectionOf(2, 1)}, aborted: []*kgo.Record{eventOf(2)},
			topic: topics.Events,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.commit(accepted(0)...)
			f.commit(test.committed...)
			if test.aborted != nil {
				f.abort(test.aborted...)
			}

			_, err := f.read()
			var loss *logtail.LossError
			require.ErrorAs(t, err, &loss)
			assert.Equal(t, test.topic, loss.Topic)
			assert.Contains(t, loss.Commands, "c-1 (offset 1)")
		})
	}
}

func TestExpiredRecordsAreNoLoss(t *testing.T) {
	for topic, nextCommand := range map[string]int64{topics.Outcomes: 0, topics.Events: 2} {
		t.Run(topic, func(t *testing.T) {
			f := newFixture(t)
			f.commit(accepted(0, 1)...)
			var before kadm.Offsets
			before.Add(kadm.Offset{Topic: topic, At: 2})
			deleted, err := kadm.NewClient(f.Client).DeleteRecords(t.Context(), before)
			require.NoError(t, err)
			require.NoError(t, deleted.Error())
			f.expect(nextCommand, nil)
		})
	}
}

func TestALossBeforeARecoveryIsSettled(t *testing.T) {
	f := newFixture(t)
	f.commit(append(accepted(0), eventOf(1))...)
	_, err := f.read()
	require.Error(t, err)

	begin := topology.Beginning{Events: f.End[topics.Events], Outcomes: f.End[topics.Outcomes]}
	f.Recovery = &topology.Recovery{Begin: begin}
	f.expect(0, nil)
}

func TestOnlyAnOffsetWithAReceiptIsAWitness(t *testing.T) {
	receipt := partitionlog.Receipt{Producer: partitionlog.Producer{ID: 7, Epoch: 2}}
	receipt.Add(partitionlog.Span{Topic: topics.Outcomes, To: 1}, "")
	want := []logtail.Witness{{Producer: receipt.Producer, Command: 4}}
	assert.Equal(t, want, logtail.WitnessesOf(kadm.Offset{At: 5, Metadata: receipt.Metadata()}))
	assert.Empty(t, logtail.WitnessesOf(kadm.Offset{At: 5, Metadata: "set by an operator"}))
}

func TestAwaitRepairReturnsOnlyAfterTheRepair(t *testing.T) {
	f := newFixture(t)
	f.tear(accepted(0), topics.Events)

	// Each read lists offsets, and then fetches records.
	var hasFetched atomic.Bool
	readsAgain := make(chan struct{})
	signal := sync.OnceFunc(func() { close(readsAgain) })
	f.Client = f.newClient(tear.Dialer(func(frame []byte) error {
		switch key, _ := tear.Header(frame); {
		case key == kmsg.Fetch:
			hasFetched.Store(true)
		case key == kmsg.ListOffsets && hasFetched.Load():
			signal()
		}

		return nil
	}))

	result := make(chan error, 1)
	go func() { result <- f.AwaitRepair(t.Context()) }()
	select {
	case err := <-result:
		t.Fatalf("AwaitRepair has returned %v before the repair", err)
	case <-readsAgain:
	}

	f.commit(eventOf(0))
	assert.NoError(t, <-result)
}
