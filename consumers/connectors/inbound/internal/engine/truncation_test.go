//go:build integration || full

package engine

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
)

// newLossyFixture returns a fixture whose records have no IDs of their own, so that their positions identify them.
func newLossyFixture(t *testing.T) (*fixture, *topictest.Lossy) {
	topic := topictest.NewLossy(t)
	f := newFixtureWith(t, topic.Topic)
	f.cfg.Handle = func(_ context.Context, record *kgo.Record) (Command, error) {
		return Command{Body: record.Value}, nil
	}
	return f, topic
}

// writeAtOneTime is like write, but the timestamps do not distinguish the records.
func (f *fixture) writeAtOneTime(values ...string) {
	for _, value := range values {
		f.Write(&kgo.Record{Key: []byte(value[:1]), Value: []byte(value), Timestamp: time.UnixMilli(1)})
	}
}

func TestTruncationIsDetectedAfterThePartitionHasGrownAgain(t *testing.T) {
	for name, restart := range map[string]bool{"while running": false, "across a restart": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, topic := newLossyFixture(t)
			f.reject("b1", "forbidden")
			f.reject("b2", "forbidden")
			f.writeAtOneTime("a1")
			topic.Save()
			f.writeAtOneTime("a2", "b1", "a3")
			stop := f.start()
			f.awaitStored(0, 1)
			if restart {
				stop()
			}

			topic.Lose(func() {
				topic.Elect()
				f.writeAtOneTime("a4", "b2", "a5", "a6", "a7")
			})
			if restart {
				f.start()
			}

			f.awaitProblem("theirs/0 has lost the records at the offsets 1 to 3")
			f.awaitEffects("", "a1", "a2", "a3")

			f.seek("committed")
			f.awaitStored(0, 2)
			f.awaitEffects("", "a1", "a2", "a3", "a4", "a5", "a6", "a7")
		})
	}
}

func TestElectionWithoutLossNeedsNoOperator(t *testing.T) {
	t.Parallel()
	f, topic := newLossyFixture(t)
	f.write("a1")
	stop := f.start()
	f.awaitEffects("", "a1")

	topic.Elect()
	f.write("a2")
	f.awaitEffects("", "a1", "a2")
	stop()

	topic.Elect()
	f.write("a3")
	f.start()
	f.awaitEffects("", "a1", "a2", "a3")
}

func TestTruncationWithoutElectionIsRemembered(t *testing.T) {
	t.Parallel()
	f, topic := newLossyFixture(t)
	topic.Save()
	f.writeAtOneTime("a1", "a2")
	stop := f.start()
	f.awaitStored(0, 0)

	topic.Lose(func() {})
	f.awaitProblem("has lost records before the offset 2")
	stop()

	f.write("a3", "a4", "a5")
	f.expectOperator("has lost records before the offset 2")
	f.expectRefusal("committed", "it is not known which records")
	f.seek("0=0")
	f.start()
	f.awaitEffects("", "a1", "a2", "a3", "a4", "a5")
}
