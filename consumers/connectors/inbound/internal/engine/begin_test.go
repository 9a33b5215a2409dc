//go:build integration || full

package engine

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/event"
)

func TestFirstEndReadsAllOfATopicThatIsCreatedLater(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.FromEnd = true
	f.Delete()
	stop := f.start()
	f.awaitProblem("does not exist")
	stop()

	f.Create(1)
	f.writeAtOneTime("a1", "a2") // The timestamps are older than the start.
	f.start()
	f.write("a3")
	f.awaitEffects("", "a1", "a2", "a3")
}

func TestFirstEndAfterACorrectedTopic(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.FromEnd = true
	f.write("a1")
	f.cfg.Topic = "misspelled"
	if err := New(f.cfg).Begin(t.Context()); !errors.Is(err, event.ErrConfig) {
		t.Fatalf("got %v, want event.ErrConfig", err)
	}

	f.cfg.Topic = topictest.Name
	f.must(New(f.cfg).Begin(t.Context()))
	f.write("a2")
	f.start()
	f.awaitEffects("", "a2")
}

func TestFirstEndAfterAFailedStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.cfg.FromEnd = true
	f.Write(&kgo.Record{Key: []byte("a"), Value: []byte("a1"), Timestamp: time.Now().Add(-time.Hour)})
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if err := New(f.cfg).Begin(expired); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want context.Canceled", err)
	}

	f.write("a2")
	f.start()
	f.awaitEffects("", "a2")
}
